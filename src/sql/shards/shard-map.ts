import { text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { hashText } from '../../protocols/placement/hash.ts'
import { ring } from '../../protocols/placement/ring.ts'
import type { ShardTables } from './shard-options.ts'

export const SLOTS = 1_024

/**
 * Hashes an ID to its slot, the unit in which rows are assigned to shards. An ID's slot never changes, but the slot may
 * move to another shard.
 */
export const slotOf = (id: string): number => hashText(id) % SLOTS

/** Validates an ID from the application and returns its hash slot. */
export function checkedSlotOf(id: string | number | bigint): number {
  if (!['string', 'number', 'bigint'].includes(typeof id))
    refuseArgument(`the id is ${described(id)}`, 'pass a string or a number')
  return slotOf(String(id))
}

/** The key under which a read-your-writes session stores its log position for one shard's database. */
export const systemOfShard = (system: string, shard: string): string =>
  hashText(`${system}/${shard}`).toString(36)

/** Hash slots whose rows are moving from one shard to another. */
export interface SlotMove {
  readonly from: string
  readonly to: string
  readonly slots: readonly number[]
}

/** For each sharded table, the types of its shard key. The shards have several only during a migration. */
export type KeyTypes = Readonly<Record<string, readonly string[]>>

export interface ShardMap {
  /** The shard map's version, which increases with each move of rows between shards. */
  readonly version: number
  /** The name of the shard that owns each hash slot, indexed by slot number. */
  readonly slots: readonly string[]
  /** For each shard, the map version at which it last gained or lost hash slots. */
  readonly changedAt: Readonly<Record<string, number>>
  /**
   * For each shard, its primary's log position after it last gained or lost hash slots: the epoch, and the offset as a
   * string.
   */
  readonly places: Readonly<Record<string, readonly [epoch: number, at: string]>>
  readonly move?: SlotMove
  /** The shard key column of each table that `rebalance` has declared. */
  readonly tables?: ShardTables
  readonly keyTypes?: KeyTypes
  /** The shard keys by which a scan has found no misplaced row, while the shards were refusing new ones. */
  readonly scanned?: ShardTables
  /** The tables that had the same rows on every shard at first use. Searches take them for reference tables. */
  readonly copies?: ShardTables
  /** The shards that had rows before their first use, if several did. It applies until `rebalance` sets `tables`. */
  readonly unverified?: readonly string[]
}

export interface StoredMap {
  readonly map: ShardMap
  readonly version: Version
}

/**
 * Assigns hash slots to shards by consistent hashing. A new shard takes its share from all others, and few other slots
 * move.
 */
function placeSlots(shards: readonly string[]): readonly string[] {
  const placed = ring(shards)
  return Array.from({ length: SLOTS }, (_, slot) => placed.nodeFor(`slot-${slot}`))
}

/** The initial map, for shards that have never been used. */
export const firstMap = (shards: readonly string[]): ShardMap => ({
  version: 1,
  slots: placeSlots(shards),
  changedAt: Object.fromEntries(shards.map((shard) => [shard, 1])),
  places: {},
})

/** Computes the moves that turn `map` into the consistent-hashing assignment of slots to `shards`. */
export function movesTo(map: ShardMap, shards: readonly string[]): readonly SlotMove[] {
  const moves = new Map<string, { from: string; to: string; slots: number[] }>()
  for (const [slot, to] of placeSlots(shards).entries()) {
    const from = map.slots[slot]!
    if (from === to) continue
    const name = JSON.stringify([from, to])
    if (!moves.has(name)) moves.set(name, { from, to, slots: [] })
    moves.get(name)!.slots.push(slot)
  }
  return [...moves.values()]
}

/** The shard map in the store. It is only a routing hint: each shard records which slots it owns. */
export class ShardMaps {
  /** The key under which a read-your-writes session stores the shard map version that routed its latest write. */
  readonly system: string
  readonly #store: KeyValueStore
  readonly #key: Uint8Array
  readonly #shards: readonly string[]

  constructor(store: KeyValueStore, name: string, shards: readonly string[]) {
    this.system = `m${hashText(name).toString(36)}`
    this.#store = store
    this.#key = utf8(`+shards\0${name}`)
    this.#shards = shards
  }

  async read(): Promise<StoredMap | undefined> {
    const { value, version } = await this.#store.get(this.#key)
    return value && { map: JSON.parse(text(value)), version }
  }

  /**
   * Replaces the `stored` shard map with compare-and-set. Returns undefined if another process has changed it
   * meanwhile.
   */
  async replace(stored: StoredMap | undefined, map: ShardMap): Promise<StoredMap | undefined> {
    try {
      const ifVersion = stored?.version ?? absent
      const { version } = await this.#store.put(this.#key, utf8(JSON.stringify(map)), { ifVersion })
      return { map, version }
    } catch (error) {
      if (error instanceof DureError && error.code === 'comparison-failed') return undefined
      throw error
    }
  }

  checkNamed(map: ShardMap): void {
    const missing = map.slots.find((shard) => !this.#shards.includes(shard))
    if (missing === undefined) return
    throw new DureError(
      'invalid',
      `the shard ${JSON.stringify(missing)} has rows and is not among ${this.#shards.join(', ')}: add it to shards`,
    )
  }
}
