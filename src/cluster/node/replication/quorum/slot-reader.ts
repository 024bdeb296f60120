import type { StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { MESSAGE_BYTES_MAX, MESSAGE_ROWS_MAX } from './replica-request.ts'
import { nameOf } from './replica-rows.ts'
import type { ReplicaTable } from './replica-table.ts'

/** These bound the memory for the keys of one run, and the time that their sort blocks the event loop. */
const RUN_KEYS_MAX = 131_072
const RUN_BYTES_MAX = 8 << 20
/** The keys that one call collects from the slot index. */
const STEP_KEYS_MAX = 2_048

/**
 * Reads the rows of some slots, a message at a time. The keys of a slot are scattered over the table, so it returns them in
 * sorted runs: reading, writing or deleting those touches fewer pages of a table for each flush.
 */
export class SlotReader {
  readonly #table: ReplicaTable
  readonly #keyspace: string
  readonly #slots: readonly number[]
  readonly #total: number
  #nextSlot = 0
  #readCount = 0
  #collected: string[] = []
  #collectedBytes = 0
  /** The next key is last. */
  #run: string[] = []

  constructor(table: ReplicaTable, keyspace: string, slots: readonly number[]) {
    this.#table = table
    this.#keyspace = keyspace
    this.#slots = slots
    const sums = table.sumsOf(keyspace)
    this.#total = slots.reduce((sum, slot) => sum + sums.countOf(slot), 0)
  }

  get fraction(): number {
    return Math.min(1, this.#readCount / Math.max(1, this.#total))
  }

  /** Returns no rows while it collects the keys of a run, and undefined at the end. */
  next(): StoredRow[] | undefined {
    if (this.#run.length === 0) {
      if (this.#nextSlot === this.#slots.length) return undefined
      this.#collect()
    }
    const rows: StoredRow[] = []
    for (
      let sizeBytes = 0;
      this.#run.length > 0 && rows.length < MESSAGE_ROWS_MAX && sizeBytes < MESSAGE_BYTES_MAX;
    ) {
      const row = this.#table.rowOf(Buffer.from(this.#run.pop()!, 'latin1'))
      this.#readCount++
      if (row === undefined) continue
      rows.push(row)
      sizeBytes += row.key.length + row.value.length
    }
    return rows
  }

  #collect(): void {
    const sums = this.#table.sumsOf(this.#keyspace)
    const first = this.#nextSlot
    for (let count = 0; count < STEP_KEYS_MAX && this.#nextSlot < this.#slots.length;)
      count += sums.countOf(this.#slots[this.#nextSlot++]!)
    // Each step sorts its own keys, so the last one only has to merge them.
    for (const name of this.#table
      .keysIn(this.#keyspace, this.#slots.slice(first, this.#nextSlot))
      .map(nameOf)
      .sort()) {
      this.#collected.push(name)
      this.#collectedBytes += name.length
    }
    const isFull = this.#collected.length >= RUN_KEYS_MAX || this.#collectedBytes >= RUN_BYTES_MAX
    if (!isFull && this.#nextSlot < this.#slots.length) return
    this.#run = this.#collected.sort().reverse()
    this.#collected = []
    this.#collectedBytes = 0
  }
}
