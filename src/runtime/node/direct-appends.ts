import { close, constants, open, write } from 'node:fs'

/** The block size of the page cache. Every disk writes such a block without a read-modify-write. */
const BLOCK_BYTES = 4_096
const BLOCKS_BYTES_MAX = 1 << 20

/**
 * `O_DIRECT` needs page-aligned memory. A resizable buffer is aligned, because V8 allocates it directly from the
 * operating system.
 */
const PagedBuffer = ArrayBuffer as new (bytes: number, options: { maxByteLength: number }) => ArrayBuffer

/**
 * Synced appends that bypass the page cache, which costs less CPU time. Each write covers whole blocks: the block's
 * previous content, the new bytes, and zeros.
 *
 * Only for files that are written sequentially, one write at a time, with only zeros after the last write.
 */
export class DirectAppends {
  readonly #descriptor: number
  /** Starts with the part of the last block before `#endBytes`. */
  #blocks: Uint8Array | undefined
  /** The end of the last write, if the content of its last block is known. */
  #endBytes: number | undefined
  #isRefused = false

  /** Yields undefined if the file system does not support direct writes. */
  static open(fullPath: string, done: (appends: DirectAppends | undefined) => void): void {
    open(fullPath, constants.O_WRONLY | constants.O_DSYNC | constants.O_DIRECT, (error, descriptor) =>
      done(error ? undefined : new DirectAppends(descriptor)),
    )
  }

  constructor(descriptor: number) {
    this.#descriptor = descriptor
  }

  /**
   * Writes and syncs, or calls `otherwise` to do so. A disk error goes to `done` and is not retried. Only writes that
   * end on a block boundary may grow the file.
   */
  write(
    offsetBytes: number,
    bytes: Uint8Array,
    fileBytes: number,
    done: (error?: NodeJS.ErrnoException) => void,
    otherwise: () => void,
  ): void {
    if (this.#isRefused) return otherwise()
    this.#blocks ??= new Uint8Array(
      new PagedBuffer(BLOCKS_BYTES_MAX, { maxByteLength: BLOCKS_BYTES_MAX }),
      0,
      BLOCKS_BYTES_MAX,
    )
    const blocks = this.#blocks
    const head = offsetBytes % BLOCK_BYTES
    const isHeadKnown = head === 0 || offsetBytes === this.#endBytes
    const used = head + bytes.length
    const tail = used % BLOCK_BYTES
    const length = tail === 0 ? used : used - tail + BLOCK_BYTES
    const endBytes = offsetBytes + bytes.length
    if (!isHeadKnown || length > blocks.length || (tail > 0 && offsetBytes - head + length > fileBytes)) {
      this.#endBytes = tail <= bytes.length ? endBytes : undefined
      if (tail <= bytes.length) blocks.set(bytes.subarray(bytes.length - tail))
      return otherwise()
    }
    blocks.set(bytes, head)
    blocks.fill(0, used, length)
    this.#endBytes = undefined
    write(this.#descriptor, blocks, 0, length, offsetBytes - head, (error, count) => {
      // Some file systems accept the flag but reject the write. A nearly full disk writes only a part.
      this.#isRefused = error?.code === 'EINVAL'
      if (this.#isRefused || (!error && count < length)) return otherwise()
      if (error) return done(error)
      blocks.copyWithin(0, used - tail, used)
      this.#endBytes = endBytes
      done()
    })
  }

  /** Discards the cached last block, after the file was changed by other means. */
  forget(): void {
    this.#endBytes = undefined
  }

  close(done: () => void): void {
    // Every write on this descriptor was synced, so an error here loses nothing.
    close(this.#descriptor, () => done())
  }
}
