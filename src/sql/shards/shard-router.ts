import { DureError } from '../../foundation/errors.ts'
import type { LogEventName } from '../../foundation/log-events.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { DatabaseDependencies } from '../replicas/replica-options.ts'
import { discoverMap, newestVersion, type ShardState, type ShardStates } from './discover-map.ts'
import { adoptingMap, refuseUnverified } from './existing-rows.ts'
import { refuseMisspelling, rulesOutMisspelling, type SpelledType } from './id-spelling.ts'
import { Rebalancer } from './rebalancer.ts'
import type { ShardDialect, WarnOnce } from './shard-dialect.ts'
import { type ShardMap, ShardMaps, type StoredMap } from './shard-map.ts'
import type { ShardRebalanceOptions, ShardTables } from './shard-options.ts'

const RETRY_DELAY_MS = 20
/**
 * How long a statement waits for rows that are moving between shards. They are normally unavailable only briefly, but
 * stay unavailable if the process that was moving them has crashed.
 */
const MOVING_MS_MAX = 10_000
const FOUND_MS = 2_000

/** The additional dependencies of a sharded database. */
export interface ShardDependencies extends DatabaseDependencies {
  readonly store: KeyValueStore
  readonly warnOnce: (
    fields: { readonly event: LogEventName; readonly where: string },
    message: string,
  ) => void
  readonly info: (fields: { readonly event: LogEventName; readonly where: string }, message: string) => void
  /** Calls `run` under a lock that one process holds at a time. */
  readonly exclusively: (name: string, run: () => Promise<void>) => Promise<void>
}

/** Tracks which shard owns one hash slot, for one connection. */
export interface SlotRoute {
  readonly shard: () => string
  /** The version of the shard map according to which this shard owns the slot. */
  readonly version: () => number
  /** Records in the read-your-writes session which shard map version routed its write. */
  readonly recordWrite: () => void
  /** Reloads the shard map after the shard has rejected a statement because it no longer owns the slot. */
  readonly refresh: () => Promise<void>
}

/** Holds this process's copy of the shard map, and routes by it. Shared by all SQL dialects. */
export class ShardRouter {
  readonly warn: WarnOnce
  readonly #dialect: ShardDialect
  readonly #maps: ShardMaps
  readonly #rebalancer: Rebalancer
  readonly #name: string
  readonly #exclusively: ShardDependencies['exclusively']
  readonly #sessions: ShardDependencies['sessions']
  readonly #prepared = new Map<string, Promise<void>>()
  readonly #shardsByIdentity = new Map<string, string>()
  #hasDiscovered = false
  #map: Promise<StoredMap> | undefined
  #discovery: Promise<StoredMap> | undefined

  constructor(
    name: string,
    { store, exclusively, sessions, warnOnce, info }: ShardDependencies,
    engine: ShardDialect,
  ) {
    this.#dialect = engine
    this.#maps = new ShardMaps(store, name, engine.shards)
    this.#name = name
    this.#exclusively = exclusively
    this.#sessions = sessions
    const where = `shards ${name}`
    this.warn = (event, message) => warnOnce({ event, where }, `${where}: ${message}`)
    this.#rebalancer = new Rebalancer({
      dialect: engine,
      maps: this.#maps,
      warn: this.warn,
      onProgress: (fields, message) =>
        info({ event: 'shard-rows-moved', where, ...fields }, `${where}: ${message}`),
      prepareAll: () => this.#discoverAndPrepare(),
      inspect: () => this.#inspect(),
      correctMap: () => this.#discover({ isExclusive: true }),
    })
  }

  /** Returns the map by which to route a slot. It waits only for that slot's shard, so the others may be down. */
  async mapFor(slot: number): Promise<ShardMap> {
    let map = await this.#currentMap()
    if (map.unverified && !map.tables) map = await this.#reload({ discovers: false })
    if (map.unverified && !map.tables) refuseUnverified(map.unverified)
    await this.#prepare(map, map.slots[slot]!)
    return map
  }

  /** Throws if no shard key can hold `id`, which a column of this `type` would print differently. */
  async checkSpelling(id: string, type: SpelledType): Promise<void> {
    if (!rulesOutMisspelling((await this.#currentMap()).keyTypes, type)) return
    // Another process may have declared other types, which does not make the shards reject this map.
    const { keyTypes } = await this.#reload({ discovers: false })
    if (rulesOutMisspelling(keyTypes, type)) refuseMisspelling(id, type)
  }

  follow(slot: number, first: ShardMap): SlotRoute {
    let map = first
    let [untilMs, sentAtMs] = [0, Number.NEGATIVE_INFINITY]
    return {
      shard: () => map.slots[slot]!,
      version: () => map.version,
      recordWrite: () => {
        // Shard map version 1 need not be recorded in the session, because every process has at least that version.
        if (map.version > 1)
          this.#sessions.current?.recordWrite(this.#maps.system, { epoch: 1, at: BigInt(map.version) })
      },
      refresh: async () => {
        const nowMs = performance.now()
        // Reloads in quick succession are retries for the same move of rows, and share one deadline. After a long gap,
        // start a new deadline.
        if (nowMs - sentAtMs > FOUND_MS) untilMs = nowMs + MOVING_MS_MAX
        sentAtMs = nowMs
        map = await this.#refresh(map, untilMs)
        await this.#prepare(map, map.slots[slot]!)
      },
    }
  }

  /**
   * Queries all shards under one version of the shard map. `query` returns undefined if its shard has gained or lost
   * hash slots since that version.
   */
  async queryAll<Result>(
    query: (map: ShardMap, shard: string) => Promise<Result | undefined>,
  ): Promise<{ readonly asked: Result[]; readonly tables: ShardTables | undefined }> {
    for (let [version, untilMs] = [0, 0]; ;) {
      const map = await this.#currentMap()
      // An added shard may have no tables yet. If it has received rows since this map, their source reports the move.
      const shards = this.#dialect.shards.filter((shard) => map.changedAt[shard] || map.slots.includes(shard))
      const asked = await Promise.all(
        shards.map((shard) => this.#prepare(map, shard).then(() => query(map, shard))),
      )
      if (asked.every((result) => result !== undefined))
        return { asked: asked as Result[], tables: map.tables ?? map.copies }
      // Each map version has its own deadline, so that a series of moves is not taken for one that is stuck.
      if (map.version > version) [version, untilMs] = [map.version, performance.now() + MOVING_MS_MAX]
      await this.#refresh(map, untilMs)
    }
  }

  /** Reads the declared tables from the store, because declaring one does not make the shards reject an older map. */
  readonly reloadTables = async (): Promise<ShardTables | undefined> => {
    const map = await this.#reload({ discovers: false })
    return map.tables ?? map.copies
  }

  async rebalance(tables: ShardTables, options: ShardRebalanceOptions): Promise<void> {
    const { without = [] } = options
    const shards = this.#dialect.shards.filter((shard) => !without.includes(shard))
    if (shards.length === 0)
      refuseArgument('no shard is left for the rows', 'remove one of them from without')
    await this.#exclusively(`databases/${this.#name}`, async () => {
      this.#map = Promise.resolve(this.#use(await this.#rebalancer.run(tables, shards, options)))
    })
  }

  /**
   * Returns a shard map at least as recent as the one that routed the session's last write. An older map could route a
   * read to the shard that the rows have left, where a lagging replica would return them without that write.
   */
  async #currentMap(): Promise<ShardMap> {
    this.#map ??= this.#read({ discovers: false }).catch((error: unknown) => {
      this.#map = undefined
      throw error
    })
    const written = this.#sessions.current?.position(this.#maps.system)
    const { map } = await this.#map
    return written === undefined || map.version >= written.at ? map : this.#reload({ discovers: false })
  }

  /** Other statements keep the present map meanwhile, because a discovery may wait for a shard that is down. */
  async #reload(options: { readonly discovers: boolean }): Promise<ShardMap> {
    const stored = await this.#read(options)
    this.#map = Promise.resolve(stored)
    return stored.map
  }

  async #read({ discovers }: { readonly discovers: boolean }): Promise<StoredMap> {
    const stored = discovers ? undefined : await this.#maps.read()
    if (stored?.map.slots.every((shard) => this.#dialect.shards.includes(shard))) return this.#use(stored)
    this.#discovery ??= this.#discoverAndPrepare().finally(() => {
      this.#discovery = undefined
    })
    return this.#discovery
  }

  async #discoverAndPrepare(): Promise<StoredMap> {
    this.#hasDiscovered = true
    const stored = this.#use(await this.#discover({ isExclusive: false }))
    await Promise.all(this.#dialect.shards.map((shard) => this.#prepare(stored.map, shard)))
    return stored
  }

  #use(stored: StoredMap): StoredMap {
    this.#maps.checkNamed(stored.map)
    for (const [shard, [epoch, at]] of Object.entries(stored.map.places)) {
      // Skip a shard that is no longer configured, as can happen after all its rows were moved away.
      if (this.#dialect.shards.includes(shard))
        this.#dialect.requirePosition(shard, { epoch, at: BigInt(at) })
    }
    return stored
  }

  /**
   * Reads the shard map from the store. If the map is missing or older than the shards' own records, rebuilds it from
   * those records and stores it with compare-and-set. This cannot overwrite a concurrent move of rows, because a move
   * changes the stored map before it changes any shard.
   *
   * With `isExclusive`, the caller holds the rebalance lock and no move is in flight, so the stored map is corrected
   * whenever it differs from the shards' records.
   */
  async #discover({ isExclusive }: { readonly isExclusive: boolean }): Promise<StoredMap> {
    const { shards } = this.#dialect
    for (;;) {
      const stored = await this.#maps.read()
      const states = await this.#inspect()
      if (stored !== undefined && !isExclusive && newestVersion(states) <= stored.map.version) return stored
      const found = stored || states.size > 0 ? discoverMap(stored?.map, shards, states) : await this.#adopt()
      if (typeof found === 'string') {
        // Using the stored map is safe even if it is wrong, because the shards reject any misrouted statement.
        if (stored !== undefined && !isExclusive) return stored
        // If a map has been stored meanwhile, the shards disagreed only because another process was initializing them.
        // Retry.
        if (stored === undefined && (await this.#maps.read()) !== undefined) continue
        throw new DureError('invalid', `the shards do not agree on a map: ${found}`)
      }
      if (stored !== undefined && routingOf(stored.map, shards) === routingOf(found, shards)) return stored
      const replaced = await this.#maps.replace(stored, found)
      if (replaced !== undefined) return replaced
    }
  }

  async #adopt(): Promise<ShardMap> {
    const map = await adoptingMap(this.#dialect)
    if (this.#dialect.shards.some((shard) => !map.slots.includes(shard)))
      this.warn(
        'shard-adopted',
        `${map.slots[0]} already has rows, so it owns every id until you call rebalance`,
      )
    return map
  }

  async #stateOf(shard: string): Promise<ShardState | undefined> {
    const { identity, state } = await this.#dialect.inspect(shard)
    const other = this.#shardsByIdentity.get(identity) ?? shard
    if (other !== shard)
      refuseArgument(`the shards ${other} and ${shard} are the same database`, 'give each shard its own')
    this.#shardsByIdentity.set(identity, shard)
    return state
  }

  async #inspect(): Promise<ShardStates> {
    const { shards } = this.#dialect
    const states = await Promise.all(shards.map((shard) => this.#stateOf(shard)))
    return new Map(states.flatMap((state, i) => (state === undefined ? [] : [[shards[i]!, state] as const])))
  }

  /** Reloads the shard map after a shard has rejected a statement that was routed by the map `used`. */
  async #refresh(used: ShardMap, untilMs: number): Promise<ShardMap> {
    await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS))
    let map = await this.#reload({ discovers: false })
    const isLate = performance.now() >= untilMs
    // A shard rejected our map, but the store has no newer one. The store may have been restored from a backup, so
    // rebuild the map from the shards. If rows are moving, do that only after the deadline, because the move should
    // soon store a new map. A new process looks once at the start too, because the mover may have crashed long ago.
    if (map.version <= used.version && (map.move === undefined || isLate || !this.#hasDiscovered))
      map = await this.#reload({ discovers: true })
    if (!isLate || map.version > used.version) return map
    const { from, to } = map.move ?? { from: 'one shard', to: 'another one' }
    const advice = 'if no rebalance is running, call rebalance again'
    throw new DureError('unavailable', `the rows are moving from ${from} to ${to}: ${advice}`, {
      retryable: true,
    })
  }

  #prepare(map: ShardMap, shard: string): Promise<void> {
    let prepared = this.#prepared.get(shard)
    if (prepared === undefined) {
      prepared = this.#stateOf(shard).then(async (state) => {
        // The stored map may predate a move, and a replica that lacks the move would not reject its statements.
        if (state !== undefined && state.version > map.version)
          this.#dialect.requirePosition(shard, state.position)
        const position = await this.#dialect.prepare(map, shard)
        if (position !== undefined) this.#dialect.requirePosition(shard, position)
      })
      this.#prepared.set(shard, prepared)
      prepared.catch(() => this.#prepared.delete(shard))
    }
    return prepared
  }
}

/**
 * Serializes the parts of a shard map that decide how statements are routed and rejected, so that two maps can be
 * compared.
 */
const routingOf = ({ version, slots, changedAt, move }: ShardMap, shards: readonly string[]): string =>
  JSON.stringify([version, slots, shards.map((shard) => changedAt[shard] ?? 0), move?.to])
