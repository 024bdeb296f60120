// biome-ignore lint/suspicious/noTsIgnore: where the types of pg are there, nothing is wrong
/** @ts-ignore: without the types of pg it is `any`; only users of databases need them */

import type { FieldDef, Pool, PoolClient } from 'pg'
import type { Driver } from '../../../../drivers/postgres/url-pool.ts'
import { checkNames, type Names } from '../../../../foundation/check-names.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { internal } from '../../../../foundation/internal.ts'
import type { DatabaseServer } from '../../../../ports/sql/database-server.ts'
import type { Position } from '../../../replicas/position.ts'
import { mergeRows, onlyStatement } from '../../../shards/merge-rows.ts'
import { checkMergeable } from '../../../shards/mergeable.ts'
import { withColumnNames } from '../../../shards/renamed-columns.ts'
import type { MoveContext } from '../../../shards/shard-dialect.ts'
import type { ShardMap } from '../../../shards/shard-map.ts'
import {
  checkMergeOptions,
  checkRebalanceOptions,
  checkShards,
  type MergeOptions,
  type ShardRebalanceOptions,
  type ShardTables,
} from '../../../shards/shard-options.ts'
import type { ShardResult } from '../../../shards/shard-result.ts'
import { type ShardDependencies, ShardRouter } from '../../../shards/shard-router.ts'
import { type LockingRoute, SlotLocks } from '../../../shards/slot-locks.ts'
import { type PoolIds, SlotPools } from '../../../shards/slot-pools.ts'
import { SourceCheck } from '../../../shards/source-check.ts'
import { markOf } from '../../../shards/write-checks.ts'
import { delegatingPool, searchPool } from '../replicas/open-servers.ts'
import type { OwnershipCheck } from '../replicas/ownership-check.ts'
import type { PostgresServers } from '../replicas/postgres-servers.ts'
import { ReportQuery, readReport } from '../replicas/probe-queries.ts'
import { ReplicatedDatabase, type ReplicatedDatabaseOptions } from '../replicas/replicated-database.ts'
import { RoutedClient } from '../replicas/routed-client.ts'
import { countKeysIn, countNullKeys } from './count-keys.ts'
import { useGenerated } from './generated-columns.ts'
import { postgresGrammar } from './grammar.ts'
import { checkGroupedTypes } from './grouped-types.ts'
import { checkJsonGroups } from './json-groups.ts'
import { explainMissedLock, readSlots } from './lock-slot.ts'
import { keepingMicroseconds } from './microseconds.ts'
import { readStatements, sqlRunner } from './move-session.ts'
import { checkMove, moveSlots, recoverMove } from './move-slots.ts'
import { postgresValues } from './order-values.ts'
import { readCatalog } from './read-catalog.ts'
import { refuseShadowedColumns } from './shadowed-columns.ts'
import {
  createShardSql,
  explainDenied,
  hasSlotSql,
  isUnchangedSql,
  lockSlotSql,
  readIdentity,
  readState,
  SCHEMA_EXISTS_SQL,
} from './shard-schema.ts'
import { checksumReference, checksumRows, countRows, readKeyTypes } from './sharded-tables.ts'
import { postgresWriteChecks } from './write-checks.ts'

export interface ShardedDatabaseOptions extends Omit<ReplicatedDatabaseOptions, 'primary' | 'replicas'> {
  /** The shards by name, each a URL or a primary with replicas. Names must not change. */
  readonly shards: Readonly<Record<string, string | Pick<ReplicatedDatabaseOptions, 'primary' | 'replicas'>>>
  /** The name of the shard map in the store, for applications that have several (default `default`). */
  readonly name?: string
}

/**
 * Rows sharded by ID across several PostgreSQL databases.
 *
 * ```ts
 * const shop = dure.databases({ shards: { a: 'postgres://app@db1/shop', b: 'postgres://app@db2/shop' } })
 * await shop.on(userId).pool.query('insert into orders values ($1, $2)', [userId, 'tea'])
 * await shop.search((pool) => pool.query('select * from orders order by id desc limit 20'), { orderBy: 'id desc', limit: 20 })
 * ```
 */
export class ShardedDatabase implements AsyncDisposable {
  readonly #databases: ReadonlyMap<string, ReplicatedDatabase>
  readonly #router: ShardRouter
  readonly #locks: SlotLocks
  readonly #sources: SourceCheck
  readonly #driver: Driver
  readonly #pools = new SlotPools((ids) => this.#createPool(ids))

  constructor(options: ShardedDatabaseOptions, dependencies: ShardDependencies) {
    checkNames('the options of databases', options, names, {
      ssl: 'move it into pool',
      primary: 'set it for each shard: { shards: { a: { primary, replicas } } }',
    })
    const { shards, name = 'default', ...common } = options
    checkShards(shards, 'postgres')
    this.#driver = (options.pg ?? dependencies.loadDriver()) as Driver
    const pool = { ...common.pool, types: keepingMicroseconds(common.pool?.types ?? this.#driver.types) }
    const open = (shard: string | Pick<ReplicatedDatabaseOptions, 'primary' | 'replicas'>) =>
      new ReplicatedDatabase(
        { ...common, pool, ...(typeof shard === 'string' ? { primary: shard } : shard) },
        dependencies,
      )
    this.#databases = new Map(Object.entries(shards).map(([shard, given]) => [shard, open(given)]))
    this.#router = new ShardRouter(name, dependencies, {
      shards: [...this.#databases.keys()],
      prepare: (map, shard) => this.#prepare(map, shard),
      requirePosition: (shard, position) => this.#serversOf(shard).requirePosition(position),
      inspect: (shard) =>
        this.#onPrimary(shard, async (client) => {
          const runSql = sqlRunner(client)
          const state = await readState(runSql).catch((error: Error) => explainDenied(shard, error))
          return {
            identity: await readIdentity(runSql),
            state: state && { ...state, position: await positionOf(client) },
          }
        }),
      countRows: (shard) => this.#onPrimary(shard, (client) => countRows(sqlRunner(client))),
      checksumRows: (shard, table) =>
        this.#onPrimary(shard, (client) => checksumRows(sqlRunner(client), table)),
      checksumReference: (shard, table) =>
        this.#onPrimary(shard, (client) => checksumReference(sqlRunner(client), table)),
      countKeysIn: (shard, ...asked) =>
        this.#onPrimary(shard, (client) => countKeysIn(sqlRunner(client), ...asked)),
      countNullKeys: (shard, tables) =>
        this.#onPrimary(shard, (client) => countNullKeys(sqlRunner(client), tables)),
      readKeyTypes: (shard, tables) =>
        this.#onPrimary(shard, (client) => readKeyTypes(sqlRunner(client), tables)),
      writeChecks: postgresWriteChecks((shard, run) =>
        this.#onPrimary(shard, (client) => run(sqlRunner(client))),
      ),
      check: (moving) => this.#onBoth(moving, checkMove),
      useGenerated: (shard, tables, use) =>
        this.#onPrimary(shard, (client) => useGenerated(sqlRunner(client), shard, tables, use)),
      runningStatements: (shard) => this.#onPrimary(shard, (client) => readStatements(sqlRunner(client))),
      move: (moving) =>
        this.#onBoth(moving, async (leaving, arriving) => {
          await moveSlots(leaving, arriving, moving)
          return [await positionOf(leaving), await positionOf(arriving)] as const
        }),
      recover: (moving) => this.#onBoth(moving, recoverMove),
    })
    this.#locks = new SlotLocks(this.#router, (shard, slots) =>
      this.#onPrimary(shard, (client) => readSlots(client, slots)),
    )
    this.#sources = new SourceCheck(
      postgresGrammar,
      (shard) => this.#onPrimary(shard, (client) => readCatalog(sqlRunner(client))),
      this.#router.reloadTables,
    )
  }

  /**
   * A pg pool for the shard that owns this ID. It routes statements like `ReplicatedDatabase.pool`.
   *
   * Guarantee: a statement runs on the shard that holds the ID's rows, even while they move. A transaction covers one
   * ID.
   */
  on(id: string | number | bigint): { readonly pool: Pool } {
    return { pool: this.#pools.poolFor(id) }
  }

  /**
   * Queries all shards and merges the results (scatter-gather). `run` is called once per shard, and again if rows move
   * between shards meanwhile.
   *
   * Guarantee: the result equals that of one database holding all rows. Each row is seen once, even during a move. A
   * query that cannot be merged exactly is rejected as `invalid`, with the reason. Joins and subqueries are checked
   * against the shard keys that `rebalance` was given, and a table that it has not declared is rejected.
   */
  async search<Row extends object>(
    run: (pool: Pool, shard: string) => PromiseLike<readonly Row[] | { readonly rows: readonly Row[] }>,
    given: MergeOptions = {},
  ): Promise<Row[]> {
    checkMergeOptions(given)
    const found = await this.#router.queryAll((map, shard) => this.#queryShard(map, shard, run))
    const { tables } = found
    const { asked, options, restore } = withColumnNames(found.asked, given)
    const { aggregates, tableReaders } = this.#serversOf(asked[0]!.shard).classifier
    const plans = checkMergeable(asked, options, aggregates, postgresGrammar)
    const { combine } = options
    await this.#sources.check({ asked, plans, combine, tables, aggregates, tableReaders })
    for (const plan of new Set(plans)) {
      const { shard, fields } = asked[plans.indexOf(plan)]!
      const { pool } = this.#databases.get(shard)!
      if (plan.grouped !== undefined) await refuseShadowedColumns(pool, plan.grouped)
      if (combine !== undefined)
        await checkGroupedTypes(
          pool,
          plan,
          fields.filter(({ name }) => !Object.hasOwn(combine, name)),
          asked,
        )
    }
    if (combine !== undefined)
      await checkJsonGroups(asked, combine, (shard) => this.#databases.get(shard)!.pool)
    return mergeRows(asked, options, plans[0]!, postgresValues).map(restore) as Row[]
  }

  /** Calls `run` for each shard in sequence, for example to migrate its schema. */
  async each(run: (database: ReplicatedDatabase, shard: string) => unknown): Promise<void> {
    try {
      for (const [shard, database] of this.#databases) await run(database, shard)
    } finally {
      this.#sources.forget()
    }
  }

  /**
   * Moves rows so that the hash slots are evenly distributed over the shards; call it after adding a shard. `tables`
   * names the shard key column of each table. A table that it omits keeps its earlier declaration.
   *
   * ```ts
   * await shop.rebalance({ customers: 'id', orders: 'customer_id', countries: null })
   * ```
   *
   * `without`: shards to drain. If the call succeeds, they have no rows of sharded tables, and can be removed from
   * `databases`. `misplaced: 'move'`: moves rows that are on the wrong shard to the shard that owns their id.
   *
   * Guarantee: each row is on one shard, whatever fails. Rows leave a shard only after the target holds the same count
   * and checksum. Writes to rows that are being moved wait. After a failure, call `rebalance` again: with the same
   * `without` list to retry, or with the earlier list to undo the change.
   *
   * Errors: `invalid` for a schema that can't be moved exactly, before anything moves, and for rows that the target
   * rejects. Also for misplaced rows, an unknown name in `without`, and rows with a null shard key on a shard to drain.
   */
  async rebalance(tables: ShardTables, options: ShardRebalanceOptions = {}): Promise<void> {
    checkRebalanceOptions(options)
    await this.#router.rebalance(tables, options)
  }

  /** Returns the status of each shard's database servers. */
  async status(): Promise<Readonly<Record<string, readonly DatabaseServer[]>>> {
    const all = [...this.#databases].map(
      async ([shard, database]) => [shard, await database.status()] as const,
    )
    return Object.fromEntries(await Promise.all(all))
  }

  async close(): Promise<void> {
    await Promise.all([...this.#databases.values()].map((database) => database.close()))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  get #servers(): readonly PostgresServers[] {
    return [...this.#databases.values()].map((database) => database[internal] as PostgresServers)
  }

  #serversOf(shard: string): PostgresServers {
    return this.#databases.get(shard)![internal] as PostgresServers
  }

  #prepare(map: ShardMap, shard: string): Promise<Position | undefined> {
    return this.#onPrimary(shard, async (client) => {
      const hasTables = (await client.query(SCHEMA_EXISTS_SQL)).rowCount !== 0
      // A schema-only dump of another shard has the tables, but no state.
      if (hasTables && (await readState(sqlRunner(client))) !== undefined) return undefined
      await client.query(createShardSql(map, shard))
      return positionOf(client)
    })
  }

  #createPool(ids: PoolIds): Pool {
    return delegatingPool(this.#driver, this.#servers, async () => {
      const route = await this.#locks.follow(ids)
      return new RoutedClient(
        this.#serversOf(route.shard()),
        'by-statement',
        this.#ownershipCheckOf(ids, route),
      )
    })
  }

  #ownershipCheckOf(ids: PoolIds, route: LockingRoute): OwnershipCheck {
    const { slot } = ids
    return {
      get afterRead() {
        return hasSlotSql(slot, route.version())
      },
      beforeWrite: {
        acquire: route.lock,
        servers: () => this.#serversOf(route.shard()),
        sql: (waits) => lockSlotSql(slot, route.version(), waits, markOf(ids.latest)),
        explainMiss: (client) => explainMissedLock(this.#driver, client, slot, route.version()),
      },
      moved: async () => {
        await route.refresh()
        return this.#serversOf(route.shard())
      },
    }
  }

  /** Runs a cross-shard query on one shard. Returns undefined if rows have moved to or from it since `map` was read. */
  async #queryShard<Row extends object>(
    map: ShardMap,
    shard: string,
    run: (pool: Pool, shard: string) => PromiseLike<readonly Row[] | { readonly rows: readonly Row[] }>,
  ): Promise<ShardResult<FieldDef> | undefined> {
    let hasMoved = false
    const asked: Omit<ShardResult<FieldDef>, 'rows' | 'shard'>[] = []
    const ownership: OwnershipCheck = {
      afterRead: isUnchangedSql(map.changedAt[shard] ?? 0),
      beforeWrite: undefined,
      onRead: ({ text, config, values }, { fields }) => {
        const own = typeof config === 'string' ? undefined : config.values
        asked.push({ text, values: values ?? own ?? [], fields })
      },
      moved: async () => {
        hasMoved = true
        throw new DureError('unavailable', 'rows have moved to another shard', { retryable: true })
      },
    }
    const pool = searchPool(this.#databases.get(shard)!.pool, this.#serversOf(shard), ownership)
    try {
      const result = await run(pool, shard)
      const only = onlyStatement(asked)
      return { shard, rows: ('rows' in result ? result.rows : result) as ShardResult['rows'], ...only }
    } catch (error) {
      // Use the `hasMoved` flag to tell whether the query failed because rows moved to another shard. The error's type
      // is unreliable, because ORMs wrap the errors that a pool throws.
      if (hasMoved) return undefined
      throw error
    }
  }

  #onBoth<Result>(
    moving: MoveContext,
    run: (leaving: PoolClient, arriving: PoolClient, moving: MoveContext) => Promise<Result>,
  ): Promise<Result> {
    return this.#onPrimary(moving.from, (leaving) =>
      this.#onPrimary(moving.to, (arriving) => run(leaving, arriving, moving)),
    )
  }

  async #onPrimary<Result>(shard: string, run: (client: PoolClient) => Promise<Result>): Promise<Result> {
    const { client } = await this.#serversOf(shard).connectPrimary()
    let isToEnd = true
    try {
      const result = await run(client)
      isToEnd = false
      return result
    } finally {
      client.release(isToEnd)
    }
  }
}

const names: Names<ShardedDatabaseOptions> = {
  shards: "give each shard a name: { a: 'postgres://…', b: 'postgres://…' }",
  name: true,
  pool: 'object',
  lagMs: 'number',
  waitMs: 'number',
  pg: 'object',
}

/**
 * Returns the primary's current WAL position. After rows move between shards, a replica must reach this position before
 * it serves reads.
 */
async function positionOf(client: PoolClient): Promise<Position> {
  return readReport((await new ReportQuery().rows(client))[0]!).position
}
