import { assert } from '../../foundation/assert.ts'
import { mark } from '../../foundation/marks.ts'
import { BLOCK_BYTES, BlockAppender } from '../block-appender.ts'
import type { DiskCallback } from '../disk.ts'
import type { SeededRandom } from '../seeded-random.ts'
import { SECTOR_BYTES } from './sectors.ts'

/** The share of disks whose file system supports `O_DIRECT`. */
const SUPPORTED_PROBABILITY = 0.8
/** The probability that a file can be opened with `O_DIRECT`, but then rejects its direct writes. */
const REFUSED_PROBABILITY = 0.1
/** The probability that a direct write is short, that is, writes only a part of its bytes. */
const SHORT_PROBABILITY = 0.01
/**
 * The maximum size of the direct write buffer, in blocks. It is much smaller than on Node, so that the small write
 * batches of a simulation also overflow it.
 */
const BUFFER_BLOCKS_MAX = 8

/** The write methods of a simulated file on which the `O_DIRECT` simulation is built. */
interface DirectTarget {
  /** Writes without a sync or a callback. */
  put(offsetBytes: number, bytes: Uint8Array): void
  writeSynced(offsetBytes: number, bytes: Uint8Array, done: DiskCallback): void
}

/**
 * Simulates `O_DIRECT` on one disk. The seed decides whether the disk supports it, and which writes are rejected or
 * only partly written. This happens even with faults off, because `BlockAppender` must handle these cases without its
 * caller noticing.
 */
export class SimulatedDirectIo {
  readonly #random: SeededRandom
  readonly #isSupported: boolean
  #writesInFlight = 0

  constructor(random: SeededRandom) {
    this.#random = random
    this.#isSupported = random.chance(SUPPORTED_PROBABILITY)
  }

  /** Opens a file for direct appends. Returns undefined if this disk does not support direct writes. */
  open(target: DirectTarget): BlockAppender | undefined {
    if (!this.#isSupported) return undefined
    const random = this.#random
    const isRefused = random.chance(REFUSED_PROBABILITY)
    return new BlockAppender({
      allocate: () => new Uint8Array(BLOCK_BYTES * random.integer(1, BUFFER_BLOCKS_MAX)),
      write: (blocks, lengthBytes, offsetBytes, done) => {
        assert(offsetBytes % BLOCK_BYTES === 0, 'a direct write starts on a block boundary')
        assert(lengthBytes % BLOCK_BYTES === 0, 'a direct write covers whole blocks')
        if (isRefused) {
          mark('runtime/direct-write-refused')
          return done('refused')
        }
        if (random.chance(SHORT_PROBABILITY)) {
          mark('runtime/direct-write-short')
          const sectors = random.integer(0, lengthBytes / SECTOR_BYTES - 1)
          target.put(offsetBytes, blocks.subarray(0, sectors * SECTOR_BYTES))
          return done('short')
        }
        mark('runtime/direct-write')
        this.#writesInFlight++
        target.writeSynced(offsetBytes, blocks.subarray(0, lengthBytes), (error) => {
          this.#writesInFlight--
          done(error ?? 'written')
        })
      },
    })
  }

  crash(): void {
    if (this.#writesInFlight > 0) mark('runtime/direct-write-interrupted')
    this.#writesInFlight = 0
  }
}
