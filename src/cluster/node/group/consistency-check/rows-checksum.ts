import { checksum } from '../../../../foundation/checksum.ts'
import type { FrozenTable } from '../../../storage/table/table.ts'
import { space } from '../../state-machine/row.ts'

/**
 * Whose rows are the same on every node at the same place of the log, by the space of a row. The others are kept in memory
 * and become rows at a flush, which every node does in its own time.
 */
const isCompared: Readonly<Record<keyof typeof space, boolean>> = {
  time: false,
  session: false,
  idempotency: true,
  idempotencyExpiry: true,
  lease: false,
  leaseKey: true,
  endedLease: true,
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

/** The checksum of some rows of one moment. */
export interface RowsSum {
  readonly sum: number
  /** The key of the table from which on rows were left out; empty when none were. */
  readonly next: Uint8Array
}

/** Takes the checksum of a view in steps, so that nobody waits for long. */
export class RowsChecksum {
  readonly #table: FrozenTable
  #from: Uint8Array
  #bytesLeft: number
  #sum = 0

  /** Of the rows from a key on, until they have so many bytes. */
  constructor(table: FrozenTable, from: Uint8Array, bytesMax: number) {
    this.#table = table
    this.#from = from
    this.#bytesLeft = bytesMax
  }

  /** Reads about so many bytes. Answers the sum when it is complete. */
  step(bytes: number): RowsSum | undefined {
    let left = Math.min(bytes, this.#bytesLeft)
    for (const number of comparedSpaces) {
      const start = Uint8Array.of(number)
      if ((this.#from[0] ?? 0) > number) continue
      const from = this.#from[0] === number ? this.#from : start
      for (const { key, value } of this.#table.scan(from, Uint8Array.of(number + 1))) {
        if (left <= 0) return this.#stopBefore(key)
        // Lengths too: bytes that moved from a key to its value are another row.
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
