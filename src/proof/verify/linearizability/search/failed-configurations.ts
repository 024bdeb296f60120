import { mix } from './mix.ts'

/**
 * Memoizes the configurations of the linearizability search from which no valid order was found (Lowe 2017). A
 * configuration consists of the earliest return whose operation is not yet linearized, the operations in flight at that
 * return that are already linearized, the model's state, and the linearized operations with an unknown outcome.
 * Configurations are stored in integer arrays, so millions of them add no garbage collection cost.
 *
 * A configuration that failed also fails if more operations with an unknown outcome are already linearized, because
 * that leaves fewer choices. So one entry covers many configurations.
 */
export class FailedConfigurations {
  readonly #requiredWords: number
  readonly #words: number
  readonly #entryLength: number
  /** The hash buckets. Each holds the number of its newest entry plus one, or 0 if it is empty. */
  #heads = new Int32Array(1 << 6)
  /**
   * The memoized dead ends, packed into blocks of integers. Each entry holds its hash, a link to the previous entry in
   * its hash bucket, and the search state: the next return event, the model's state and the bit set of linearized
   * operations. The table grows without copying full blocks, so `memoryBytes` is also its peak memory use.
   */
  readonly #blocks: Int32Array[] = []
  #count = 0
  #entryBytes = 0

  /**
   * The arguments are the sizes, in 32-bit words, of the two halves of a configuration's bit set. The first half marks
   * linearized operations that have a return, and must match exactly in a lookup. The second marks linearized
   * operations with an unknown outcome, and also matches any superset.
   */
  constructor(requiredWords: number, optionalWords: number) {
    this.#requiredWords = requiredWords
    this.#words = requiredWords + optionalWords
    this.#entryLength = BITS + this.#words
  }

  get memoryBytes(): number {
    return this.#heads.byteLength + this.#entryBytes
  }

  add(nextReturn: number, state: number, bits: Int32Array, bitsHash: number): void {
    if (this.#count === this.#heads.length) this.#grow()
    const entries = this.#blockWithRoom()
    const at = (this.#count & BLOCK_MASK) * this.#entryLength
    const hash = hashOf(nextReturn, state, bitsHash)
    const bucket = hash & (this.#heads.length - 1)
    entries[at] = hash
    entries[at + PREVIOUS] = this.#heads[bucket]!
    entries[at + RETURN] = nextReturn
    entries[at + STATE] = state
    for (let i = 0; i < this.#words; i++) entries[at + BITS + i] = bits[i]!
    this.#heads[bucket] = ++this.#count
  }

  has(nextReturn: number, state: number, bits: Int32Array, bitsHash: number): boolean {
    if (this.#count === 0) return false
    const hash = hashOf(nextReturn, state, bitsHash)
    let looks = 0
    for (let entry = this.#heads[hash & (this.#heads.length - 1)]!; entry !== 0;) {
      const entries = this.#blocks[(entry - 1) >> BLOCK_SHIFT]!
      const at = ((entry - 1) & BLOCK_MASK) * this.#entryLength
      if (
        entries[at] === hash &&
        entries[at + RETURN] === nextReturn &&
        entries[at + STATE] === state &&
        this.#covers(entries, at + BITS, bits)
      )
        return true
      // Stop after `LOOKS_MAX` entries of the hash bucket. A false miss is safe: the search only explores a dead end
      // again.
      if (++looks === LOOKS_MAX) return false
      entry = entries[at + PREVIOUS]!
    }
    return false
  }

  #covers(entries: Int32Array, at: number, bits: Int32Array): boolean {
    let i = 0
    for (; i < this.#requiredWords; i++) if (entries[at + i] !== bits[i]) return false
    for (; i < this.#words; i++) if ((entries[at + i]! & ~bits[i]!) !== 0) return false
    return true
  }

  #blockWithRoom(): Int32Array {
    const place = this.#count >> BLOCK_SHIFT
    const block = this.#blocks[place]
    const used = (this.#count & BLOCK_MASK) * this.#entryLength
    if (block !== undefined && used < block.length) return block
    // The first block starts small, because most parts of a history have few failed configurations.
    const capacity = place === 0 ? Math.max(64, (this.#count & BLOCK_MASK) * 2) : BLOCK_MASK + 1
    const grown = new Int32Array(capacity * this.#entryLength)
    if (block !== undefined) grown.set(block)
    this.#entryBytes += grown.byteLength - (block?.byteLength ?? 0)
    this.#blocks[place] = grown
    return grown
  }

  #grow(): void {
    const heads = new Int32Array(this.#heads.length * 2)
    for (let entry = 1; entry <= this.#count; entry++) {
      const entries = this.#blocks[(entry - 1) >> BLOCK_SHIFT]!
      const at = ((entry - 1) & BLOCK_MASK) * this.#entryLength
      const bucket = entries[at]! & (heads.length - 1)
      entries[at + PREVIOUS] = heads[bucket]!
      heads[bucket] = entry
    }
    this.#heads = heads
  }
}

const PREVIOUS = 1
const RETURN = 2
const STATE = 3
const BITS = 4
const LOOKS_MAX = 64
const BLOCK_SHIFT = 14
const BLOCK_MASK = (1 << BLOCK_SHIFT) - 1

const hashOf = (nextReturn: number, state: number, bitsHash: number): number =>
  mix(bitsHash ^ Math.imul(nextReturn, 0x9e3779b1) ^ mix(state + 1))
