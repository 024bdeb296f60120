/** A block of memory that holds several rows, or one large row. */
export interface Chunk {
  readonly memory: SharedArrayBuffer
  readonly bytes: Buffer
  readonly words: Int32Array
  usedBytes: number
}

export const CHUNK_BYTES: number = 128 << 10
/**
 * Maximum size of a row that shares a memory chunk with others. A larger row gets its own chunk, so that little space
 * is wasted at the end of shared chunks.
 */
export const SHARED_ROW_BYTES_MAX: number = 32 << 10
/** Single-row chunks are a multiple of this size, so that there are few size classes. */
const OWN_CHUNK_STEP_BYTES = 16 << 10

export const ownChunkBytes = (rowBytes: number): number =>
  Math.ceil(rowBytes / OWN_CHUNK_STEP_BYTES) * OWN_CHUNK_STEP_BYTES

/**
 * A pool that reuses shared-memory chunks. Allocating a chunk costs more than filling it, and discarded chunks are
 * freed late because the garbage collector does not count shared memory.
 */
export class ChunkPool {
  readonly #free = new Map<number, Chunk[]>()

  take(sizeBytes: number): Chunk {
    const chunk = this.#free.get(sizeBytes)?.pop()
    if (chunk === undefined) return makeChunk(sizeBytes)
    chunk.usedBytes = 0
    return chunk
  }

  /**
   * Adds chunks to the pool once nothing reads them. The pool first drops the chunks that it already has, so it never
   * holds more than one overlay's memory.
   */
  give(chunks: readonly Chunk[]): void {
    this.clear()
    for (const chunk of chunks) {
      const { byteLength } = chunk.memory
      this.#free.getOrInsert(byteLength, []).push(chunk)
    }
  }

  clear(): void {
    this.#free.clear()
  }
}

function makeChunk(sizeBytes: number): Chunk {
  const memory = new SharedArrayBuffer(sizeBytes)
  return { memory, bytes: Buffer.from(memory), words: new Int32Array(memory), usedBytes: 0 }
}
