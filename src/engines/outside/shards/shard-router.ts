import { DureError } from '../../../foundation/errors.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { Position } from '../servers/position.ts'
import type { Surroundings } from '../servers/replica-options.ts'
import { movesTo, type ShardMap, ShardMaps, type SlotMove, type StoredMap } from './shard-map.ts'
import type { ShardTables } from './shard-options.ts'

const AGAIN_MS = 20
/** A move keeps its rows from everybody for a moment, and for as long as whoever moves them is dead. */
const MOVING_MS_MAX = 10_000
const FOUND_MS = 2_000

/** What is needed to open a sharded database besides what one needs. */
export interface ShardSurroundings extends Surroundings {
  readonly store: KeyValueStore
  /** Runs on one process at a time. */
  readonly alone: (name: string, run: () => Promise<void>) => Promise<void>
}

export interface Moving extends SlotMove {
  readonly tables: ShardTables
  /** The version that the map has after the move. */
  readonly version: number
  /** Writes the move into the map. Call it after the tables were checked, and before anything changes. */
  readonly plan: () => Promise<void>
}

/** What a kind of database does for the router. */
export interface ShardEngine {
  readonly shards: readonly string[]
  /** Makes our tables on a shard that has none, and returns from where on replicas have them. */
  readonly prepare: (map: ShardMap, shard: string) => Promise<Position | undefined>
  readonly requirePosition: (shard: string, position: Position) => void
  /** Returns where both databases are afterwards. */
  readonly move: (moving: Moving) => Promise<readonly [from: Position, to: Position]>
}

/** Follows one slot for one connection. */
export interface SlotRoute {
  readonly shard: () => string
  /** The version of the map that names this shard. */
  readonly version: () => number
  /** Tells the session by which map it writes. */
  readonly noteWrite: () => void
  /** Reads the map anew, after the shard has turned a statement away. */
  readonly look: () => Promise<void>
}

/** The map as this process knows it, and the order of moves: the same for every kind of database. */
export class ShardRouter {
  readonly #engine: ShardEngine
  readonly #maps: ShardMaps
  readonly #name: string
  readonly #alone: ShardSurroundings['alone']
  readonly #sessions: ShardSurroundings['sessions']
  readonly #prepared = new Map<string, Promise<void>>()
  #map: Promise<StoredMap> | undefined

  constructor(name: string, { store, alone, sessions }: ShardSurroundings, engine: ShardEngine) {
    this.#engine = engine
    this.#maps = new ShardMaps(store, name, engine.shards)
    this.#name = name
    this.#alone = alone
    this.#sessions = sessions
  }

  follow(slot: number, first: ShardMap): SlotRoute {
    let map = first
    let [untilMs, askedAtMs] = [0, Number.NEGATIVE_INFINITY]
    return {
      shard: () => map.slots[slot]!,
      version: () => map.version,
      noteWrite: () => {
        // Every process has the first version.
        if (map.version > 1)
          this.#sessions.current?.note(this.#maps.system, { epoch: 1, at: BigInt(map.version) })
      },
      look: async () => {
        const nowMs = performance.now()
        // It has found its rows since, and looks for them again.
        if (nowMs - askedAtMs > FOUND_MS) untilMs = nowMs + MOVING_MS_MAX
        askedAtMs = nowMs
        map = await this.#look(untilMs)
      },
    }
  }

  /** The answers of all shards by one map. `ask` gives undefined when slots of its shard have moved since. */
  async askAll<Answer>(
    ask: (map: ShardMap, shard: string) => Promise<Answer | undefined>,
  ): Promise<Answer[]> {
    for (const untilMs = performance.now() + MOVING_MS_MAX; ; ) {
      const { map } = await this.known()
      const asked = await Promise.all(this.#engine.shards.map((shard) => ask(map, shard)))
      if (asked.every((answer) => answer !== undefined)) return asked as Answer[]
      await this.#look(untilMs)
    }
  }

  async rebalance(tables: ShardTables, without: readonly string[]): Promise<void> {
    const shards = this.#engine.shards.filter((shard) => !without.includes(shard))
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

  /** A map that is no older than the one that the session wrote by: a late replica of the former shard would still answer, without that write. */
  known(): Promise<StoredMap> {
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
      await Promise.all(this.#engine.shards.map((shard) => this.#prepare(stored.map, shard)))
      for (const [shard, [epoch, at]] of Object.entries(stored.map.places)) {
        // One that was emptied may not be named any more.
        if (this.#engine.shards.includes(shard))
          this.#engine.requirePosition(shard, { epoch, at: BigInt(at) })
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

  #prepare(map: ShardMap, shard: string): Promise<void> {
    let prepared = this.#prepared.get(shard)
    if (prepared === undefined) {
      prepared = this.#engine.prepare(map, shard).then((position) => {
        if (position !== undefined) this.#engine.requirePosition(shard, position)
      })
      this.#prepared.set(shard, prepared)
      prepared.catch(() => this.#prepared.delete(shard))
    }
    return prepared
  }

  async #move(stored: StoredMap, move: SlotMove, tables: ShardTables): Promise<StoredMap> {
    const { from, to, slots } = move
    const { map } = stored
    const version = map.version + 1
    let begun = stored
    const plan = async () => {
      begun = await this.#maps.replace(stored, { ...map, move })
    }
    const [left, arrived] = await this.#engine.move({ ...move, tables, version, plan })
    const moving = new Set(slots)
    const { move: _, ...done } = begun.map
    return this.#maps.replace(begun, {
      ...done,
      version,
      slots: map.slots.map((owner, slot) => (moving.has(slot) ? to : owner)),
      changedAt: { ...map.changedAt, [from]: version, [to]: version },
      places: {
        ...map.places,
        [from]: [left.epoch, String(left.at)],
        [to]: [arrived.epoch, String(arrived.at)],
      },
    })
  }
}
