// biome-ignore lint/suspicious/noTsIgnore: where the types of mysql2 are there, nothing is wrong
/** @ts-ignore: without the types of mysql2 it is `any`; only users of MariaDB need them */

import type { FieldPacket, Pool, PoolConnection, RowDataPacket } from 'mysql2'
import { checkNames, type Names } from '../../../../foundation/check-names.ts'
import { internal } from '../../../../foundation/internal.ts'
import type { DatabaseServer } from '../../../../ports/sql/database-server.ts'
import type { Position } from '../../../replicas/position.ts'
import { mergeRows, onlyStatement } from '../../../shards/merge-rows.ts'
import { checkMergeable, type GroupAliases } from '../../../shards/mergeable.ts'
import { withColumnNames } from '../../../shards/renamed-columns.ts'
import { refuseShadowed } from '../../../shards/shadowed-aliases.ts'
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
import { type ShardDependencies, ShardRouter } from '../../../shards/shard-router.ts'
import { SlotLocks } from '../../../shards/slot-locks.ts'
import { type PoolIds, SlotPools } from '../../../shards/slot-pools.ts'
import { SourceCheck } from '../../../shards/source-check.ts'
import { markOf } from '../../../shards/write-checks.ts'
import { FLAVORS, type Flavor } from '../flavor.ts'
import type { Driver } from '../replicas/driver.ts'
import type { MariadbServers } from '../replicas/mariadb-servers.ts'
import { delegateConnections, idlePool } from '../replicas/open-servers.ts'
import { ReplicatedMariadb, type ReplicatedMariadbOptions } from '../replicas/replicated-mariadb.ts'
import { PLAIN_ROWS, rowsOf } from '../replicas/statement.ts'
import { countKeysIn, countNullKeys } from './count-keys.ts'
import { useGenerated } from './generated-columns.ts'
import { AGGREGATES, mariadbGrammar } from './grammar.ts'
import { readSlots } from './lock-slot.ts'
import { checkMove, moveSlots, readStatements, recoverMove, sqlRunner } from './move-slots.ts'
import { checkValues, type MariadbShardResult, mariadbValues } from './order-values.ts'
import { readCatalog } from './read-catalog.ts'
import { runInSearch, type Search, SearchConnection } from './search-connection.ts'
import { createShard, readIdentity, readState } from './shard-schema.ts'
import { checksumReference, checksumRows, countRows, readKeyTypes } from './sharded-tables.ts'
import { SlotConnection } from './slot-connection.ts'
import { mariadbWriteChecks } from './write-checks.ts'

export interface ShardedMariadbOptions<Kind extends 'mariadb' | 'mysql' = 'mariadb'>
  extends Omit<ReplicatedMariadbOptions, 'kind' | 'primary' | 'replicas'> {
  /** Selects MariaDB or MySQL instead of PostgreSQL. */
  readonly kind: 'mariadb' | Kind
  /** The shards by name, each a URL or a primary with replicas. Names must not change. */
  readonly shards: Readonly<Record<string, string | Pick<ReplicatedMariadbOptions, 'primary' | 'replicas'>>>
  /** The name of the shard map in the store, for applications that have several (default `default`). */
  readonly name?: string
}

type Run = (pool: Pool, shard: string) => PromiseLike<object>

/**
 * Rows sharded by ID across several MariaDB or MySQL databases.
 *
 * ```ts
 * const shop = dure.databases({ kind: 'mariadb', shards: { a: 'mariadb://app@db1/shop', b: 'mariadb://app@db2/shop' } })
 * await shop.on(userId).pool.promise().query('insert into orders values (?, ?)', [userId, 'tea'])
 * await shop.search((pool) => pool.promise().query('select * from orders order by id desc limit 20'), { orderBy: 'id desc', limit: 20 })
 * ```
 */
export class ShardedMariadb implements AsyncDisposable {
  readonly #databases: ReadonlyMap<string, ReplicatedMariadb>
  readonly #router: ShardRouter
  readonly #locks: SlotLocks
  readonly #sources: SourceCheck
  readonly #flavor: Flavor
  readonly #driver: Driver
  /** The prototype of the pools created for `on` and `search`. */
  readonly #pool: Pool
  readonly #pools = new SlotPools((ids) => this.#createPool(ids))

  constructor(options: ShardedMariadbOptions<'mariadb' | 'mysql'>, dependencies: ShardDependencies) {
    checkNames('the options of databases', options, names, {
      ssl: 'move it into pool',
      primary: 'set it for each shard: { shards: { a: { primary, replicas } } }',
    })
    const { shards, name = 'default', ...common } = options
    checkShards(shards, options.kind)
    this.#flavor = FLAVORS[options.kind]
    this.#driver = (options.mysql2 ?? dependencies.loadDriver()) as Driver
    this.#databases = new Map(
      Object.entries(shards).map(([shard, given]) => {
        const own = { ...common, ...(typeof given === 'string' ? { primary: given } : given) }
        return [shard, new ReplicatedMariadb(own, { ...dependencies, shard: `${name}/${shard}` })]
      }),
    )
    const all = [...this.#databases.keys()]
    this.#pool = idlePool(this.#driver, all.map(this.#serversOf), options.pool ?? {})
    this.#router = new ShardRouter(name, dependencies, {
      shards: all,
      prepare: (map, shard) =>
        this.#onPrimary(shard, async (connection) => {
          await createShard(connection, map, shard)
          return this.#positionOf(shard, connection)
        }),
      requirePosition: (shard, position) => this.#serversOf(shard).requirePosition(position),
      inspect: (shard) =>
        this.#onPrimary(shard, async (connection) => {
          const runSql = await sqlRunner(connection)
          const state = await readState(runSql)
          return {
            identity: await readIdentity(runSql),
            state: state && { ...state, position: await this.#positionOf(shard, connection) },
          }
        }),
      countRows: (shard) =>
        this.#onPrimary(shard, async (connection) => countRows(await sqlRunner(connection))),
      checksumRows: (shard, table) =>
        this.#onPrimary(shard, async (connection) => checksumRows(await sqlRunner(connection), table)),
      checksumReference: (shard, table) =>
        this.#onPrimary(shard, async (connection) => checksumReference(await sqlRunner(connection), table)),
      countKeysIn: (shard, ...asked) =>
        this.#onPrimary(shard, async (connection) => countKeysIn(await sqlRunner(connection), ...asked)),
      countNullKeys: (shard, tables) =>
        this.#onPrimary(shard, async (connection) => countNullKeys(await sqlRunner(connection), tables)),
      readKeyTypes: (shard, tables) =>
        this.#onPrimary(shard, async (connection) => readKeyTypes(await sqlRunner(connection), tables)),
      writeChecks: mariadbWriteChecks((shard, run) =>
        this.#onPrimary(shard, async (connection) => run(await sqlRunner(connection))),
      ),
      check: (moving) => this.#onBoth(moving, checkMove),
      useGenerated: (shard, tables, use) =>
        this.#onPrimary(shard, async (connection) =>
          useGenerated(await sqlRunner(connection), shard, tables, use),
        ),
      runningStatements: (shard) =>
        this.#onPrimary(shard, async (connection) => readStatements(await sqlRunner(connection))),
      move: (moving) =>
        this.#onBoth(moving, async (leaving, arriving) => {
          await moveSlots(leaving, arriving, moving)
          return [
            await this.#positionOf(moving.from, leaving),
            await this.#positionOf(moving.to, arriving),
          ] as const
        }),
      recover: (moving) => this.#onBoth(moving, recoverMove),
    })
    this.#locks = new SlotLocks(this.#router, (shard, slots) =>
      readSlots(this.#serversOf(shard), this.#flavor, slots),
    )
    this.#sources = new SourceCheck(
      mariadbGrammar,
      (shard) => this.#onPrimary(shard, async (connection) => readCatalog(await sqlRunner(connection))),
      this.#router.reloadTables,
    )
  }

  /**
   * A mysql2 pool for the shard that owns this ID. It accepts row statements and transactions; DDL, `call` and `set`
   * are rejected as `invalid`.
   *
   * Guarantee: a statement runs on the shard that holds the ID's rows, even while they move. A transaction covers one
   * ID.
   */
  on(id: string | number | bigint): { readonly pool: Pool } {
    return { pool: this.#pools.poolFor(id) }
  }

  /**
   * Queries all shards and merges the results (scatter-gather). `run` is called once per shard, and again if rows move
   * between shards meanwhile. It must return mysql2's result, or the rows.
   *
   * Guarantee: the same as for `ShardedDatabase.search`.
   */
  search<Row extends object = RowDataPacket>(
    run: (pool: Pool, shard: string) => PromiseLike<readonly [unknown, readonly FieldPacket[]]>,
    options?: MergeOptions,
  ): Promise<Row[]>
  search<Row extends object>(
    run: (pool: Pool, shard: string) => PromiseLike<readonly Row[] | { readonly rows: readonly Row[] }>,
    options?: MergeOptions,
  ): Promise<Row[]>
  async search(
    run: (pool: Pool, shard: string) => PromiseLike<object>,
    given: MergeOptions = {},
  ): Promise<object[]> {
    checkMergeOptions(given)
    const found = await this.#router.queryAll((map, shard) => this.#queryShard(map, shard, run))
    const { tables } = found
    const { asked, options, restore } = withColumnNames(found.asked, given)
    const plans = checkMergeable(asked, options, AGGREGATES, mariadbGrammar)
    await this.#sources.check({ asked, plans, combine: options.combine, tables, aggregates: AGGREGATES })
    for (let i = 0; i < plans.length; i++) {
      const { grouped } = plans[i]!
      if (grouped !== undefined && plans.indexOf(plans[i]!) === i)
        await this.#refuseShadowed(asked[i]!.shard, grouped)
    }
    checkValues(asked, options, plans, this.#flavor)
    return mergeRows(asked, options, plans[0]!, mariadbValues).map(restore)
  }

  /** Calls `run` for each shard in sequence, for example to migrate its schema. */
  async each(run: (database: ReplicatedMariadb, shard: string) => unknown): Promise<void> {
    try {
      for (const [shard, database] of this.#databases) await run(database, shard)
    } finally {
      this.#sources.forget()
    }
  }

  /**
   * Moves rows so that the hash slots are evenly distributed over the shards; call it after adding a shard. `tables`
   * names the shard key column of each table, and the options are those of `ShardedDatabase.rebalance`.
   *
   * Guarantee: the same as for `ShardedDatabase.rebalance`. The tables must be InnoDB.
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

  readonly #serversOf = (shard: string): MariadbServers =>
    this.#databases.get(shard)![internal] as MariadbServers

  #createPool(ids: PoolIds): Pool {
    const of = {
      slot: ids.slot,
      flavor: this.#flavor,
      follow: () => this.#locks.follow(ids),
      mark: () => markOf(ids.latest),
      serversOf: this.#serversOf,
    }
    return delegateConnections(
      Object.create(this.#pool),
      (config) => new SlotConnection(of, this.#driver, config),
    )
  }

  /** Runs a cross-shard query on one shard. Returns undefined if rows have moved to or from it since `map` was read. */
  async #queryShard(map: ShardMap, shard: string, run: Run): Promise<MariadbShardResult | undefined> {
    const search: Search = {
      servers: this.#serversOf(shard),
      version: map.changedAt[shard] ?? 0,
      statements: [],
      hasMoved: false,
    }
    const pool = delegateConnections(
      Object.create(this.#pool),
      (config) => new SearchConnection(search, this.#driver, config),
      (statement) => runInSearch(search, statement),
    )
    try {
      const result = await run(pool, shard)
      const { text, values, fields, serverZone, isLocalTime } = onlyStatement(search.statements)
      const isPair = Array.isArray(result) && result[1] === fields
      const rows = isPair ? result[0] : 'rows' in result ? result.rows : result
      return { shard, rows, text, values, fields, serverZone, isLocalTime }
    } catch (error) {
      // Use the `hasMoved` flag to tell whether the query failed because rows moved to another shard. The error's type
      // is unreliable, because ORMs wrap the errors that a pool throws.
      if (search.hasMoved) return undefined
      throw error
    }
  }

  /**
   * Rejects a `group by` on an alias that has the same name as a table column, because the server would group by the
   * column.
   */
  async #refuseShadowed(shard: string, grouped: GroupAliases): Promise<void> {
    const text =
      'select lower(column_name) as name from information_schema.columns where lower(table_name) in (?)'
    // Leave out string literals. They are never table names, and a literal with an emoji would make the catalog query
    // fail.
    const words = grouped.sources.filter((word) => !word.startsWith("'"))
    const [rows] = await this.#databases
      .get(shard)!
      .pool.promise()
      .query<RowDataPacket[]>({ sql: text, ...PLAIN_ROWS }, [['', ...words]])
    refuseShadowed(
      grouped,
      rows.map(({ name }) => String(name)),
    )
  }

  #onBoth<Result>(
    moving: MoveContext,
    run: (leaving: PoolConnection, arriving: PoolConnection, moving: MoveContext) => Promise<Result>,
  ): Promise<Result> {
    return this.#onPrimary(moving.from, (leaving) =>
      this.#onPrimary(moving.to, (arriving) => run(leaving, arriving, moving)),
    )
  }

  async #positionOf(shard: string, connection: PoolConnection): Promise<Position> {
    const { dialect } = this.#serversOf(shard)
    return dialect.readReport((await rowsOf(connection, dialect.report))[0]!).position
  }

  /**
   * Runs a function on a connection to the shard's primary. Closes the connection afterwards, which discards its
   * settings and any open transaction.
   */
  async #onPrimary<Result>(
    shard: string,
    run: (connection: PoolConnection) => Promise<Result>,
  ): Promise<Result> {
    const { client, server } = await this.#serversOf(shard).connectPrimary()
    try {
      return await run(client)
    } finally {
      server.release(client, true)
    }
  }
}

const names: Names<ShardedMariadbOptions> = {
  kind: true,
  shards: "give each shard a name: { a: 'mariadb://…', b: 'mariadb://…' }",
  name: true,
  pool: 'object',
  lagMs: 'number',
  waitMs: 'number',
  mysql2: true,
}
