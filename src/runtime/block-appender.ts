import type { DiskCallback, DiskError } from './disk.ts'

/** The block size of the page cache. Any disk can write an aligned block of this size without reading it first. */
export const BLOCK_BYTES = 4_096

/**
 * The result of a direct write. Some file systems accept `O_DIRECT` but reject its writes (`refused`), and a nearly full
 * disk writes only a part (`short`).
 */
export type BlockWriteOutcome = 'written' | 'refused' | 'short' | DiskError

/** A file that takes synced writes of whole blocks: an `O_DIRECT` descriptor, or its simulation. */
export interface BlockDevice {
  /** Allocates the buffer for all writes. Its size, a multiple of `BLOCK_BYTES`, limits the size of a write. */
  allocate(): Uint8Array
  /** Writes and syncs the first `lengthBytes` of the buffer. The length and the offset are multiples of `BLOCK_BYTES`. */
  write(
    blocks: Uint8Array,
    lengthBytes: number,
    offsetBytes: number,
    done: (outcome: BlockWriteOutcome) => void,
  ): void
}

/**
 * Turns synced appends into the whole-block writes that direct I/O requires. Each write consists of the existing bytes
 * of the file's last block, the new bytes, and zero padding. This class makes no system calls, so that the Node runtime
 * and the simulator can share it.
 *
 * The file must be written sequentially, one write at a time, and must hold only zeros beyond the end of the last
 * write.
 */
export class BlockAppender {
  readonly #device: BlockDevice
  /** The write buffer. It begins with the bytes of the file's last, partly filled block, up to `#endBytes`. */
  #blocks: Uint8Array | undefined
  /** The file offset at which the last write ended. Undefined if the content of the last block is not cached. */
  #endBytes: number | undefined
  #isRefused = false

  constructor(device: BlockDevice) {
    this.#device = device
  }

  /**
   * Writes and syncs the bytes as whole blocks, padded with zeros. Calls `fallBack` to do an ordinary write if that is
   * not possible, for example if the padding would extend past the file's size, `fileBytes`. A disk error is passed to
   * `done` and is not retried.
   */
  write(
    offsetBytes: number,
    bytes: Uint8Array,
    fileBytes: number,
    done: DiskCallback,
    fallBack: () => void,
  ): void {
    if (this.#isRefused || bytes.length === 0) return fallBack()
    this.#blocks ??= this.#device.allocate()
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
      return fallBack()
    }
    blocks.set(bytes, head)
    blocks.fill(0, used, length)
    this.#endBytes = undefined
    this.#device.write(blocks, length, offsetBytes - head, (outcome) => {
      this.#isRefused = outcome === 'refused'
      if (outcome === 'refused' || outcome === 'short') return fallBack()
      if (outcome !== 'written') return done(outcome)
      blocks.copyWithin(0, used - tail, used)
      this.#endBytes = endBytes
      done(undefined)
    })
  }

  /** Discards the cached last block, after the file was changed by other means. */
  forget(): void {
    this.#endBytes = undefined
  }
}
