import { close, constants, open, write } from 'node:fs'

/** The page cache writes the same unit. Every disk takes it, and none has to read before it writes. */
const BLOCK_BYTES = 4_096
const BLOCKS_BYTES_MAX = 1 << 20

/** `O_DIRECT` wants memory that begins with a page. V8 takes that of a resizable buffer from the operating system, so it does. */
const PagedBuffer = ArrayBuffer as new (bytes: number, options: { maxByteLength: number }) => ArrayBuffer

/**
 * Synced appends that go past the page cache, which costs less processor time. They are whole blocks: what the block held before, the new bytes, and zeros.
 *
 * For files that are written from front to back, one write at a time, and have only zeros behind the last one.
 */
export class DirectAppends {
  readonly #descriptor: number
  /** Begins with the part of the last block that lies before `#endBytes`. */
  #blocks: Uint8Array | undefined
  /** Where the last write ended, if what its last block holds is known. */
  #endBytes: number | undefined
  #isRefused = false

  /** Undefined where the file system has no such writes. */
  static open(fullPath: string, done: (appends: DirectAppends | undefined) => void): void {
    open(fullPath, constants.O_WRONLY | constants.O_DSYNC | constants.O_DIRECT, (error, descriptor) =>
      done(error ? undefined : new DirectAppends(descriptor)),
    )
  }

  constructor(descriptor: number) {
    this.#descriptor = descriptor
  }

  /**
   * Writes and syncs, or calls `otherwise`, which has to do that. An error of the disk goes to `done`: nothing is tried again after it.
   * The file grows only by writes that end with a block.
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
      // Some file systems take the flag and refuse the write. A disk that is nearly full takes a part.
      this.#isRefused = error?.code === 'EINVAL'
      if (this.#isRefused || (!error && count < length)) return otherwise()
      if (error) return done(error)
      blocks.copyWithin(0, used - tail, used)
      this.#endBytes = endBytes
      done()
    })
  }

  /** The file was changed in another way. */
  forget(): void {
    this.#endBytes = undefined
  }

  close(done: () => void): void {
    // All that went through it is synced, so an error here loses nothing.
    close(this.#descriptor, () => done())
  }
}
