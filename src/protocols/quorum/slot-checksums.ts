import { checksum } from '../../foundation/checksum.ts'
import { mix } from '../placement/hash.ts'
import { SLOTS } from '../placement/place-slots.ts'
import type { ReplicaValue } from './replica-value.ts'

/** Slots that are compared by one sum before each is looked at. */
export const SLOTS_PER_GROUP = 256

/** A number for what a read would see. Deleted keys have none: a node that never had the key agrees with one that has deleted it. */
export function checksumOf(key: Uint8Array, copy: ReplicaValue | undefined): number {
  if (copy?.value === undefined) return 0
  const { stamp, writer, sum = 0 } = copy
  return mix(checksum(key) ^ sum ^ mix((stamp | 0) ^ mix(Math.floor(stamp / 2 ** 32) ^ (writer << 21)))) | 0
}

function total(numbers: Int32Array): number {
  let sum = 0
  for (let i = 0; i < numbers.length; i++) sum += numbers[i]!
  return sum
}

/**
 * What a node has of a keyspace, in one number for each slot of the ring: two nodes with the same keys and versions have the same sums.
 * It is a hash tree of three levels: groups of slots, slots, and keys.
 */
export class SlotChecksums {
  readonly #sums: Int32Array
  /** Keys of each slot, deleted ones included. */
  readonly #counts: Int32Array
  /** Of the keys and values in each slot. */
  readonly #bytes: Int32Array
  /** For each group, 0 only if the sums of all its slots are 0. */
  readonly #isUsed = new Uint8Array(SLOTS / SLOTS_PER_GROUP)
  #size: { readonly keys: number; readonly bytes: number }

  /** Goes on from `encoded`. */
  constructor(encoded?: Uint8Array) {
    const all = new Int32Array(3 * SLOTS)
    if (encoded !== undefined) new Uint8Array(all.buffer).set(encoded)
    this.#sums = all.subarray(0, SLOTS)
    this.#counts = all.subarray(SLOTS, 2 * SLOTS)
    this.#bytes = all.subarray(2 * SLOTS)
    for (let slot = 0; slot < SLOTS; slot++)
      if (all[slot] !== 0) this.#isUsed[(slot / SLOTS_PER_GROUP) | 0] = 1
    this.#size = { keys: total(this.#counts), bytes: total(this.#bytes) }
  }

  /** To be stored on this machine. */
  encode(): Uint8Array {
    return new Uint8Array(this.#sums.buffer)
  }

  /** A key of the slot had one sum and has another one now. */
  changed(slot: number, before: number, after: number): void {
    this.#sums[slot]! ^= before ^ after
    this.#isUsed[(slot / SLOTS_PER_GROUP) | 0] = 1
  }

  /** Keys came to the slot, or went, or have other values. */
  counted(slot: number, keys: number, bytes: number): void {
    this.#counts[slot]! += keys
    this.#bytes[slot]! += bytes
    this.#size = { keys: this.#size.keys + keys, bytes: this.#size.bytes + bytes }
  }

  /** Of all slots. */
  get size(): { readonly keys: number; readonly bytes: number } {
    return this.#size
  }

  countOf(slot: number): number {
    return this.#counts[slot]!
  }

  /** One sum for each group, of those slots that both sides keep. */
  groups(isShared: (slot: number) => boolean): Int32Array {
    const groups = new Int32Array(SLOTS / SLOTS_PER_GROUP)
    const sums = this.#sums
    for (let group = 0; group < groups.length; group++) {
      if (this.#isUsed[group] === 0) continue
      for (let slot = group * SLOTS_PER_GROUP; slot < (group + 1) * SLOTS_PER_GROUP; slot++) {
        // An empty slot adds nothing, and `isShared` costs far more than this test.
        if (sums[slot] !== 0 && isShared(slot)) groups[group]! ^= sums[slot]!
      }
    }
    return groups
  }

  /** The sums of the slots of one group. */
  ofGroup(group: number): Int32Array {
    return this.#sums.subarray(group * SLOTS_PER_GROUP, (group + 1) * SLOTS_PER_GROUP)
  }
}
