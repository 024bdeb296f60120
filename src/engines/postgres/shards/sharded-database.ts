// biome-ignore lint/suspicious/noTsIgnore: where the types of pg are there, nothing is wrong
/** @ts-ignore: without the types of pg it is `any`; only users of databases need them */
import type { Pool, PoolClient } from 'pg'
import { checkNames, type Names } from '../../../foundation/check-names.ts'
import { described } from '../../../foundation/described.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { DatabaseServer } from '../../../ports/sql/database-server.ts'
import type { Surroundings } from '../../outside/servers/replica-options.ts'
import {
  movesTo,
  type ShardMap,
  ShardMaps,
  type SlotMove,
  type StoredMap,
  slotOf,
} from '../../outside/shards/shard-map.ts'
import { type Driver, guardedPool, lendingPool } from '../servers/open-servers.ts'
import type { PostgresServers } from '../servers/postgres-servers.ts'
import { REPORT, readReport } from '../servers/questions.ts'
import {
  ReplicatedDatabase,
  type ReplicatedDatabaseOptions,
  serversOf,
} from '../servers/replicated-database.ts'
import { type Guard, RoutedClient } from '../servers/routed-client.ts'
import { mergeRows, type ShardAnswer } from './merge-rows.ts'
import { checkMergeable } from './mergeable.ts'
import { moveSlots, readTables } from './move-slots.ts'
import { refuseShadowedColumns } from './shadowed-columns.ts'
import { checkMergeOptions, type MergeOptions, type ShardTables } from './shard-options.ts'
import { createShardSql, hasSlotSql, isUnchangedSql, keepSlotSql } from './shard-schema.ts'

const AGAIN_MS = 20
/** A move keeps its rows from everybody for a moment, and for as long as whoever moves them is dead. */
const MOVING_MS_MAX = 10_000
const FOUND_MS = 2_000

export interface ShardedDatabaseOptions extends Omit<ReplicatedDatabaseOptions, 'primary' | 'replicas'> {
  /** By names that stay: an address, or a primary with replicas. */
  readonly shards: Readonly<Record<string, string | Pick<ReplicatedDatabaseOptions, 'primary' | 'replicas'>>>
  /** Of the map in the store, for programs that have several; `default` by default. */
  readonly name?: string
}

/** What is needed to open a sharded database besides what one needs. */
export interface ShardSurroundings extends Surroundings {
  readonly store: KeyValueStore
  /** Runs on one process at a time. */
  readonly alone: (name: string, run: () => Promise<void>) => Promise<void>
}

/**
 * Rows spread over several databases by an id.
 *
 * ```ts
 * const shop = dure.databases({ shards: { a: 'postgres://app@db1/shop', b: 'postgres://app@db2/shop' } })
 * await shop.on(userId).pool.query('insert into orders values ($1, $2)', [userId, 'tea'])
 * await shop.search((pool) => pool.query('select * from orders order by id desc limit 20'), { orderBy: 'id desc', limit: 20 })
 * ```
 */
export class ShardedDatabase implements AsyncDisposable {
  readonly #databases: ReadonlyMap<string, ReplicatedDatabase>
  readonly #maps: ShardMaps
  readonly #driver: Driver
  readonly #name: string
  readonly #alone: ShardSurroundings['alone']
  readonly #sessions: ShardSurroundings['sessions']
  readonly #pools = new Map<number, Pool>()
  readonly #prepared = new Map<string, Promise<void>>()
  #map: Promise<StoredMap> | undefined

  constructor(options: ShardedDatabaseOptions, surroundings: ShardSurroundings) {
    checkNames('the options of databases', options, names, {
      primary: 'a shard has it: { shards: { a: { primary, replicas } } }',
    })
    const { shards, name = 'default', ...common } = options
    if (typeof shards !== 'object' || shards === null || Object.keys(shards).length === 0) {
      refuseArgument(
        `shards is ${described(shards)}`,
        "give each a name: { a: 'postgres://…', b: 'postgres://…' }",
      )
    }
    this.#driver = (options.pg ?? surroundings.loadDriver()) as Driver
    const open = (shard: string | Pick<ReplicatedDatabaseOptions, 'primary' | 'replicas'>) =>
      new ReplicatedDatabase(
        { ...common, ...(typeof shard === 'string' ? { primary: shard } : shard) },
        surroundings,
      )
    this.#databases = new Map(Object.entries(shards).map(([shard, given]) => [shard, open(given)]))
    this.#maps = new ShardMaps(surroundings.store, name, [...this.#databases.keys()])
    this.#name = name
    this.#alone = surroundings.alone
    this.#sessions = surroundings.sessions
  }

  /**
   * The shard that has this id: a pool of pg, as that of `ReplicatedDatabase`.
   *
   * Guarantee: a statement is answered where the rows of the id are, also while they move to another shard. A transaction is about one id.
   */
  on(id: string | number | bigint): { readonly pool: Pool } {
    if (!['string', 'number', 'bigint'].includes(typeof id))
      refuseArgument(`the id is ${described(id)}`, 'give a text or a number')
    const slot = slotOf(String(id))
    let pool = this.#pools.get(slot)
    if (pool === undefined) {
      pool = lendingPool(this.#driver, this.#servers, async () => {
        const { map } = await this.#known()
        return new RoutedClient(this.#serversOf(map.slots[slot]!), 'by-statement', this.#guardOf(slot, map))
      })
      this.#pools.set(slot, pool)
    }
    return { pool }
  }

  /**
   * Asks all shards, and merges what they say. The function is called for each of them, and may run again.
   *
   * Guarantee: the result is that of one database with all rows, each seen once, also while some move. What can't be merged for certain is refused as `invalid`, with the
   * reason. Each shard answers from its own rows: a join finds what lies on the same shard.
   */
  async search<Row extends object>(
    run: (pool: Pool, shard: string) => PromiseLike<readonly Row[] | { readonly rows: readonly Row[] }>,
    options: MergeOptions = {},
  ): Promise<Row[]> {
    checkMergeOptions(options)
    for (const untilMs = performance.now() + MOVING_MS_MAX; ; ) {
      const { map } = await this.#known()
      const asked = await Promise.all([...this.#databases.keys()].map((shard) => this.#ask(map, shard, run)))
      if (asked.every((answer) => answer !== undefined)) {
        const plans = checkMergeable(asked, options, this.#serversOf(asked[0]!.shard).readings.gathering)
        for (const [i, { grouped }] of plans.entries()) {
          if (grouped !== undefined && plans.indexOf(plans[i]!) === i)
            await refuseShadowedColumns(this.#databases.get(asked[i]!.shard)!.pool, grouped)
        }
        return mergeRows(asked, options, plans[0]!) as Row[]
      }
      await this.#look(untilMs)
    }
  }

  /** Runs a function for each shard, one after another: for their tables, and all else that each needs. */
  async each(run: (database: ReplicatedDatabase, shard: string) => unknown): Promise<void> {
    for (const [shard, database] of this.#databases) await run(database, shard)
  }

  /**
   * Gives each shard its share: call it after a new one was named. `tables` says by which column each table is spread.
   *
   * ```ts
   * await shop.rebalance({ customers: 'id', orders: 'customer_id', countries: null }) // those that others refer to first
   * ```
   *
   * `without`: shards that are to be empty, and can be left out of `databases` afterwards.
   *
   * Guarantee: each row is on one shard, whatever dies. Who writes to a part that moves waits for it. When it is interrupted, call it again: what was on its way can't be reached until then.
   */
  async rebalance(
    tables: ShardTables,
    { without = [] }: { readonly without?: readonly string[] } = {},
  ): Promise<void> {
    const shards = [...this.#databases.keys()].filter((shard) => !without.includes(shard))
    if (shards.length === 0)
      refuseArgument('no shard is left for the rows', 'leave one of them out of without')
    await this.#alone(`databases/${this.#name}`, async () => {
      // It also makes our tables on a shard that is new.
      let stored = await this.#read()
      const moves = [...(stored.map.move === undefined ? [] : [stored.map.move]), undefined]
      for (const unfinished of moves) {
        for (const move of unfinished === undefined ? movesTo(stored.map, shards) : [unfinished]) {
          stored = await this.#move(stored, move, tables)
        }
      }
    })
  }

  /** The servers of each shard. */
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
    return [...this.#databases.values()].map((database) => serversOf(database) as PostgresServers)
  }

  #serversOf(shard: string): PostgresServers {
    return serversOf(this.#databases.get(shard)!) as PostgresServers
  }

  /** A map that is no older than the one that the session wrote by: a late replica of the former shard would still answer, without that write. */
  #known(): Promise<StoredMap> {
    this.#map ??= this.#read()
    const written = this.#sessions.current?.position(this.#maps.system)
    if (written === undefined) return this.#map
    return this.#map.then((stored) =>
      stored.map.version >= written.at ? stored : (this.#map = this.#read()),
    )
  }

  async #read(): Promise<StoredMap> {
    try {
      const stored = await this.#maps.read()
      await Promise.all([...this.#databases.keys()].map((shard) => this.#prepare(stored.map, shard)))
      for (const [shard, [epoch, at]] of Object.entries(stored.map.places)) {
        // One that was emptied may not be named any more.
        if (this.#databases.has(shard)) this.#serversOf(shard).requirePosition({ epoch, at: BigInt(at) })
      }
      return stored
    } catch (error) {
      this.#map = undefined
      throw error
    }
  }

  /** Reads the map anew, for whoever found that it is old. */
  async #look(untilMs: number): Promise<ShardMap> {
    await new Promise((resolve) => setTimeout(resolve, AGAIN_MS))
    this.#map = this.#read()
    const { map } = await this.#map
    if (performance.now() < untilMs) return map
    const { from, to } = map.move ?? { from: 'one shard', to: 'another one' }
    const advice = 'if no process does that any more, call rebalance again'
    throw new DureError('unavailable', `the rows are on their way from ${from} to ${to}: ${advice}`, {
      retryable: true,
    })
  }

  /** Makes the tables of ours on a shard that has none. */
  #prepare(map: ShardMap, shard: string): Promise<void> {
    let prepared = this.#prepared.get(shard)
    if (prepared === undefined) {
      prepared = this.#onPrimary(shard, async (client) => {
        const { rows } = await client.query(`select to_regclass('dure_shards.staged') is null as is_new`)
        if (!rows[0].is_new) return
        await client.query(createShardSql(map, shard))
        const [epoch, at] = await placeOf(client)
        this.#serversOf(shard).requirePosition({ epoch, at: BigInt(at) })
      })
      this.#prepared.set(shard, prepared)
      prepared.catch(() => this.#prepared.delete(shard))
    }
    return prepared
  }

  #guardOf(slot: number, first: ShardMap): Guard {
    let map = first
    let [untilMs, askedAtMs] = [0, Number.NEGATIVE_INFINITY]
    return {
      afterRead: hasSlotSql(slot),
      beforeWrite: keepSlotSql(slot),
      onEnter: () => {
        // Every process has the first version.
        if (map.version > 1)
          this.#sessions.current?.note(this.#maps.system, { epoch: 1, at: BigInt(map.version) })
      },
      moved: async () => {
        const nowMs = performance.now()
        // It has found its rows since, and looks for them again.
        if (nowMs - askedAtMs > FOUND_MS) untilMs = nowMs + MOVING_MS_MAX
        askedAtMs = nowMs
        map = await this.#look(untilMs)
        return this.#serversOf(map.slots[slot]!)
      },
    }
  }

  /** Undefined when slots of the shard have moved since the map was read. */
  async #ask<Row extends object>(
    map: ShardMap,
    shard: string,
    run: (pool: Pool, shard: string) => PromiseLike<readonly Row[] | { readonly rows: readonly Row[] }>,
  ): Promise<ShardAnswer | undefined> {
    let hasMoved = false
    const asked: Omit<ShardAnswer, 'rows' | 'shard'>[] = []
    const guard: Guard = {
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
    const pool = guardedPool(this.#databases.get(shard)!.pool, this.#serversOf(shard), guard)
    try {
      const result = await run(pool, shard)
      const [only, ...others] = asked
      if (only === undefined || others.length > 0) {
        throw new DureError(
          'invalid',
          `search can merge one statement of each shard, and there were ${asked.length}`,
        )
      }
      return { shard, rows: ('rows' in result ? result.rows : result) as ShardAnswer['rows'], ...only }
    } catch (error) {
      // Libraries wrap what a pool throws.
      if (hasMoved) return undefined
      throw error
    }
  }

  async #move(stored: StoredMap, move: SlotMove, tables: ShardTables): Promise<StoredMap> {
    const { from, to, slots } = move
    const { map } = stored
    const version = map.version + 1
    return this.#onPrimary(from, (leaving) =>
      this.#onPrimary(to, async (arriving) => {
        const spread = await readTables([leaving, arriving], tables)
        const begun = await this.#maps.replace(stored, { ...map, move })
        await moveSlots(leaving, arriving, slots, { tables: spread, version })
        const moving = new Set(slots)
        const { move: _, ...done } = begun.map
        return this.#maps.replace(begun, {
          ...done,
          version,
          slots: map.slots.map((owner, slot) => (moving.has(slot) ? to : owner)),
          changedAt: { ...map.changedAt, [from]: version, [to]: version },
          places: { ...map.places, [from]: await placeOf(leaving), [to]: await placeOf(arriving) },
        })
      }),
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
  pool: true,
  lagMs: true,
  waitMs: true,
  pg: true,
}

/** Replicas that are earlier know nothing of the move. */
async function placeOf(client: PoolClient): Promise<readonly [number, string]> {
  const { epoch, at } = readReport((await client.query(REPORT)).rows[0]).position
  return [epoch, String(at)]
}
