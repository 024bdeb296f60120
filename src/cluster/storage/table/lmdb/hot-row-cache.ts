import { equalBytes, IN_HEAP_BYTES_MAX, smallCopy } from '../../../../foundation/bytes.ts'

/** The number of cache slots, which must be a power of two. */
const SLOTS = 64

interface CachedRow {
  readonly key: Uint8Array
  /** Undefined if there is no such row. */
  readonly value: Uint8Array | undefined
}

/**
 * Caches small LMDB rows that are read often and do not change, such as the per-client row that every lock operation
 * checks. This avoids an expensive step: the first LMDB read in each event-loop iteration renews a transaction and sets
 * a timer, which costs more than applying a log entry.
 *
 * A row is cached only after two consecutive reads of its cache slot ask for it, so reads scattered over a large table
 * copy nothing into the cache.
 */
export class HotRowCache {
  readonly #read: (key: Uint8Array) => Uint8Array | undefined
  readonly #lastHashes = new Int32Array(SLOTS)
  readonly #cached = new Array<CachedRow | undefined>(SLOTS).fill(undefined)

  constructor(read: (key: Uint8Array) => Uint8Array | undefined) {
    this.#read = read
  }

  /** Reads the value of `key`, from the cache if possible. The returned bytes are not shared with the cache. */
  get(key: Uint8Array, hash: number): Uint8Array | undefined {
    const slot = hash & (SLOTS - 1)
    const cached = this.#cached[slot]
    if (cached !== undefined && equalBytes(cached.key, key)) return cached.value && copyOf(cached.value)
    const value = this.#read(key)
    const isSmall = Math.max(key.length, value?.length ?? 0) <= IN_HEAP_BYTES_MAX
    if (isSmall && this.#lastHashes[slot] === hash)
      this.#cached[slot] = { key: copyOf(key), value: value && copyOf(value) }
    this.#lastHashes[slot] = hash
    return value
  }

  clear(): void {
    this.#cached.fill(undefined)
  }
}

const copyOf = (bytes: Uint8Array): Uint8Array => smallCopy(bytes, 0, bytes.length)
