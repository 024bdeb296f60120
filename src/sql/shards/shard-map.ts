import { text, utf8 } from '../../foundation/bytes.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { hashText } from '../../protocols/placement/hash.ts'
import { ring } from '../../protocols/placement/ring.ts'
import type { ShardTables } from './shard-options.ts'

export const SLOTS = 1_024

/** Where an id lies never changes; where its slot lies may. */
export const slotOf = (id: string): number => hashText(id) % SLOTS

/** The slot of an id that a program gave. */
export function checkedSlotOf(id: string | number | bigint): number {
  if (!['string', 'number', 'bigint'].includes(typeof id))
    refuseArgument(`the id is ${described(id)}`, 'give a text or a number')
  return slotOf(String(id))
}

/** The name under which a session carries its place in the database of a shard. */
export const systemOfShard = (system: string, shard: string): string =>
  hashText(`${system}/${shard}`).toString(36)

/** Slots on their way from one shard to another. */
export interface SlotMove {
  readonly from: string
  readonly to: string
  readonly slots: readonly number[]
}

export interface ShardMap {
  /** Grows with each move. */
  readonly version: number
  /** The shard of each slot. */
  readonly slots: readonly string[]
  /** At which version a shard last got or lost slots. */
  readonly changedAt: Readonly<Record<string, number>>
  /** Where the database of a shard was then: the epoch, and the place as a text. */
  readonly places: Readonly<Record<string, readonly [epoch: number, at: string]>>
  readonly move?: SlotMove
  /** As given to the last `rebalance`. */
  readonly tables?: ShardTables
}

export interface StoredMap {
  readonly map: ShardMap
  readonly version: Version
}

/** Slots as the ring gives them to these shards. A new one takes its share from all others, and nothing else moves. */
function placeSlots(shards: readonly string[]): readonly string[] {
  const placed = ring(shards)
  return Array.from({ length: SLOTS }, (_, slot) => placed.nodeFor(`slot-${slot}`))
}

/** The map of shards that were never used. */
export const firstMap = (shards: readonly string[]): ShardMap => ({
  version: 1,
  slots: placeSlots(shards),
  changedAt: Object.fromEntries(shards.map((shard) => [shard, 1])),
  places: {},
})

/** What has to move so that the slots lie as the ring gives them. */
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

/** The map in the store. Databases do not trust it: each knows which slots it has. */
export class ShardMaps {
  /** Under this name a session carries the version of the map that it wrote by. */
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

  /** Replaces the map that was read. Undefined if another process has changed it since. */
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
      `the shard ${JSON.stringify(missing)} has rows and is not among ${this.#shards.join(', ')}: name it, too`,
    )
  }
}
