import { checksum } from '../../../../foundation/checksum.ts'
import type { FrozenTable } from '../../../storage/table/table.ts'
import { space } from '../../state-machine/row.ts'

/**
 * Which kinds of table row the replica checksum covers: those that are identical on every node at the same log index.
 * The other kinds are kept in memory and written at a flush, whose timing differs between nodes.
 */
const isCompared: Readonly<Record<keyof typeof space, boolean>> = {
  time: false,
  session: false,
  idempotency: true,
  idempotencyExpiry: true,
  lease: false,
  leaseKey: true,
  endedLease: true,
  wallClock: true,
  expiry: true,
  change: false,
  changeStart: false,
  member: true,
  protocol: true,
  refusal: true,
  refusalExpiry: true,
  sequence: true,
  user: true,
}

const comparedSpaces: readonly number[] = Object.entries(space)
  .filter(([name]) => isCompared[name as keyof typeof space])
  .map(([, number]) => number)
  .sort((a, b) => a - b)

/** The checksum of a range of rows in one snapshot. */
export interface RowsSum {
  readonly sum: number
  /** The first table key that was not covered; empty if the checksum reached the end. */
  readonly next: Uint8Array
}

/** Computes the checksum of the rows of a table snapshot in steps, to avoid blocking the event loop. */
export class RowsChecksum {
  readonly #table: FrozenTable
  #from: Uint8Array
  #bytesLeft: number
  #sum = 0

  /** Covers up to `bytesMax` bytes of rows, starting at `from`. */
  constructor(table: FrozenTable, from: Uint8Array, bytesMax: number) {
    this.#table = table
    this.#from = from
    this.#bytesLeft = bytesMax
  }

  /** Reads about `bytes` bytes. Returns the checksum once it is complete. */
  step(bytes: number): RowsSum | undefined {
    let left = Math.min(bytes, this.#bytesLeft)
    for (const number of comparedSpaces) {
      const start = Uint8Array.of(number)
      if ((this.#from[0] ?? 0) > number) continue
      const from = this.#from[0] === number ? this.#from : start
      for (const { key, value } of this.#table.scan(from, Uint8Array.of(number + 1))) {
        if (left <= 0) return this.#stopBefore(key)
        // Include the lengths, so that moving bytes from a key to its value changes the checksum.
        this.#sum = (checksum(value, checksum(key, this.#sum)) ^ (key.length << 20) ^ value.length) >>> 0
        const size = key.length + value.length
        left -= size
        this.#bytesLeft -= size
      }
    }
    return { sum: this.#sum, next: new Uint8Array(0) }
  }

  #stopBefore(key: Uint8Array): RowsSum | undefined {
    this.#from = key.slice()
    return this.#bytesLeft <= 0 ? { sum: this.#sum, next: this.#from } : undefined
  }
}
