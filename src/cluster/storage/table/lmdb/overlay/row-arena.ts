import { assert } from '../../../../../foundation/assert.ts'
import { IN_HEAP_BYTES_MAX, smallCopy } from '../../../../../foundation/bytes.ts'
import { rowName } from '../key.ts'
import { HEADER_BYTES, HEADER_WORDS, type PackedRows, REMOVED, WORD_BYTES } from './packed-rows.ts'
import { CHUNK_BYTES, type Chunk, type ChunkPool, ownChunkBytes, SHARED_ROW_BYTES_MAX } from './row-chunks.ts'

/**
 * A row's location in the arena: chunk index × `CHUNK_WORDS` + the row's offset in that chunk, in four-byte words.
 * Addresses stay below 2^31, which covers 8 GiB.
 */
export type RowAddress = number

const CHUNK_WORDS = CHUNK_BYTES / WORD_BYTES
const CHUNKS_MAX = 2 ** 31 / CHUNK_WORDS
const WORD_BITS = Math.log2(CHUNK_WORDS)
const WORD_MASK = CHUNK_WORDS - 1

/**
 * Row changes in a few large memory blocks, in insertion order (see `PackedRows`). The garbage collector sees only the
 * blocks, not the rows; the tables' DESIGN.md has the measurements.
 *
 * Returned bytes are copies.
 */
export class RowArena {
  readonly #pool: ChunkPool
  readonly #chunks: Chunk[] = []
  /** The index of the memory chunk to which small rows are currently appended. Large rows get their own chunks. */
  #shared = -1
  #sizeBytes = 0

  constructor(pool: ChunkPool) {
    this.#pool = pool
  }

  /** The size of the stored rows in bytes, including row headers, padding and superseded rows. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  append(key: Uint8Array, value: Uint8Array | undefined): RowAddress {
    const room = roomFor(key, value)
    const number =
      room > SHARED_ROW_BYTES_MAX ? this.#addChunk(ownChunkBytes(room)) : this.#sharedChunkFor(room)
    const chunk = this.#chunks[number]!
    const { bytes, words, usedBytes } = chunk
    // A large row has a memory chunk to itself, so allocate all of it to the row, which can then grow in place.
    const taken = room > SHARED_ROW_BYTES_MAX ? chunk.memory.byteLength : room
    const word = usedBytes / WORD_BYTES
    words[word] = taken
    words[word + 1] = key.length
    bytes.set(key, usedBytes + HEADER_BYTES)
    putValue(chunk, word, key.length, value)
    chunk.usedBytes += taken
    this.#sizeBytes += taken
    return number * CHUNK_WORDS + word
  }

  /** Overwrites a row's value in place. Returns false if it does not fit. */
  overwrite(address: RowAddress, key: Uint8Array, value: Uint8Array | undefined): boolean {
    const chunk = this.#chunkOf(address)
    const word = address & WORD_MASK
    if (roomFor(key, value) > chunk.words[word]!) return false
    putValue(chunk, word, key.length, value)
    return true
  }

  /** Marks a row as replaced by a later one, so it is not written to LMDB. It stays readable by its address. */
  supersede(address: RowAddress): void {
    const { words } = this.#chunkOf(address)
    const word = address & WORD_MASK
    words[word] = -Math.abs(words[word]!)
  }

  /** False for a row that was removed or superseded. */
  isLive(address: RowAddress): boolean {
    const { words } = this.#chunkOf(address)
    const word = address & WORD_MASK
    return words[word]! > 0 && words[word + 2] !== REMOVED
  }

  hasKey(address: RowAddress, key: Uint8Array): boolean {
    const { bytes, words } = this.#chunkOf(address)
    const word = address & WORD_MASK
    if (words[word + 1] !== key.length) return false
    const keyAt = word * WORD_BYTES + HEADER_BYTES
    for (let i = 0; i < key.length; i++) if (bytes[keyAt + i] !== key[i]) return false
    return true
  }

  /** Compares the keys of two rows bytewise. Negative if `left` sorts first. */
  compare(left: RowAddress, right: RowAddress): number {
    const leftChunk = this.#chunkOf(left)
    const rightChunk = this.#chunkOf(right)
    const leftWord = left & WORD_MASK
    const rightWord = right & WORD_MASK
    const leftLength = leftChunk.words[leftWord + 1]!
    const rightLength = rightChunk.words[rightWord + 1]!
    const leftAt = leftWord * WORD_BYTES + HEADER_BYTES
    const rightAt = rightWord * WORD_BYTES + HEADER_BYTES
    const { bytes: leftBytes } = leftChunk
    const { bytes: rightBytes } = rightChunk
    const shorter = Math.min(leftLength, rightLength)
    for (let i = 0; i < shorter; i++) {
      const difference = leftBytes[leftAt + i]! - rightBytes[rightAt + i]!
      if (difference !== 0) return difference
    }
    return leftLength - rightLength
  }

  /** Negative if the row's key sorts before `key`. */
  compareKey(address: RowAddress, key: Uint8Array): number {
    const { bytes, words } = this.#chunkOf(address)
    const word = address & WORD_MASK
    const length = words[word + 1]!
    const keyAt = word * WORD_BYTES + HEADER_BYTES
    const shorter = Math.min(length, key.length)
    for (let i = 0; i < shorter; i++) {
      const difference = bytes[keyAt + i]! - key[i]!
      if (difference !== 0) return difference
    }
    return length - key.length
  }

  keyBytes(address: RowAddress): number {
    return this.#chunkOf(address).words[(address & WORD_MASK) + 1]!
  }

  /** The byte of the row's key at `at`, or -1 past the end. */
  keyByte(address: RowAddress, at: number): number {
    const { bytes, words } = this.#chunkOf(address)
    const word = address & WORD_MASK
    return at < words[word + 1]! ? bytes[word * WORD_BYTES + HEADER_BYTES + at]! : -1
  }

  /**
   * Returns the length of the common prefix of two rows' keys, up to `most`. The first `known` bytes are assumed equal.
   */
  commonBytes(left: RowAddress, right: RowAddress, known: number, most: number): number {
    const leftChunk = this.#chunkOf(left)
    const rightChunk = this.#chunkOf(right)
    const rightWord = right & WORD_MASK
    const leftAt = (left & WORD_MASK) * WORD_BYTES + HEADER_BYTES
    const rightAt = rightWord * WORD_BYTES + HEADER_BYTES
    const end = Math.min(most, rightChunk.words[rightWord + 1]!)
    let common = known
    while (common < end && leftChunk.bytes[leftAt + common] === rightChunk.bytes[rightAt + common]) common++
    return Math.min(common, end)
  }

  keyAt(address: RowAddress): Uint8Array {
    const { bytes, words } = this.#chunkOf(address)
    const word = address & WORD_MASK
    const keyAt = word * WORD_BYTES + HEADER_BYTES
    return copy(bytes, keyAt, words[word + 1]!)
  }

  /** The row's key as a Latin-1 string, in the same form as `rowName` returns. */
  nameAt(address: RowAddress): string {
    const { bytes, words } = this.#chunkOf(address)
    const word = address & WORD_MASK
    const keyAt = word * WORD_BYTES + HEADER_BYTES
    return rowName(bytes.subarray(keyAt, keyAt + words[word + 1]!))
  }

  /** The first `bytesMax` bytes of the value; undefined if the row was removed. */
  valueAt(address: RowAddress, bytesMax: number): Uint8Array | undefined {
    const { bytes, words } = this.#chunkOf(address)
    const word = address & WORD_MASK
    const valueBytes = words[word + 2]!
    if (valueBytes === REMOVED) return undefined
    return copy(bytes, word * WORD_BYTES + HEADER_BYTES + words[word + 1]!, Math.min(valueBytes, bytesMax))
  }

  /** All rows, for another thread to read. The arena must not be changed meanwhile. */
  packed(): PackedRows[] {
    return this.#chunks.map(({ memory, usedBytes }) => ({ memory, sizeBytes: usedBytes }))
  }

  /** Returns the memory to the pool. The arena must not be used afterwards. */
  release(): void {
    this.#pool.give(this.#chunks)
  }

  #chunkOf(address: RowAddress): Chunk {
    return this.#chunks[address >>> WORD_BITS]!
  }

  /** Returns the index of a shared memory chunk with `room` free bytes for a small row, adding a chunk if necessary. */
  #sharedChunkFor(room: number): number {
    const shared = this.#chunks[this.#shared]
    if (shared === undefined || shared.usedBytes + room > CHUNK_BYTES)
      this.#shared = this.#addChunk(CHUNK_BYTES)
    return this.#shared
  }

  #addChunk(sizeBytes: number): number {
    assert(this.#chunks.length < CHUNKS_MAX, 'the rows in memory have addresses of 31 bits')
    return this.#chunks.push(this.#pool.take(sizeBytes)) - 1
  }
}

function roomFor(key: Uint8Array, value: Uint8Array | undefined): number {
  const bytes = key.length + (value?.length ?? 0)
  return (HEADER_WORDS + Math.ceil(bytes / WORD_BYTES)) * WORD_BYTES
}

function putValue(
  { bytes, words }: Chunk,
  word: number,
  keyBytes: number,
  value: Uint8Array | undefined,
): void {
  words[word + 2] = value === undefined ? REMOVED : value.length
  if (value !== undefined) bytes.set(value, word * WORD_BYTES + HEADER_BYTES + keyBytes)
}

/** Copies bytes into a plain `Uint8Array`. A `Buffer` would be unsafe to return, because its `slice` does not copy. */
function copy(bytes: Buffer, from: number, length: number): Uint8Array {
  if (length <= IN_HEAP_BYTES_MAX) return smallCopy(bytes, from, length)
  const own = pooled(length)
  bytes.copy(own, 0, from, from + length)
  return own
}

function pooled(length: number): Uint8Array {
  const { buffer, byteOffset } = Buffer.allocUnsafe(length)
  return new Uint8Array(buffer, byteOffset, length)
}
