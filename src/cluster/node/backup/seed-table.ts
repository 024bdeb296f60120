import { assert } from '../../../foundation/assert.ts'
import { compareBytes, concatBytes, equalBytes } from '../../../foundation/bytes.ts'
import { encodeChunk } from '../../storage/table/chunk-codec.ts'
import type { Row, RowChange, SnapshotReceiver, Table, TablePosition } from '../../storage/table/table.ts'

/** Maximum number of stale rows removed per commit. */
const REMOVED_ROWS_MAX = 10_000
const ZERO = Uint8Array.of(0)

/** Fills the table of one group. Afterwards it holds exactly the rows that it was given. */
export interface TableSeeder {
  /** Adds rows in key order. */
  add(rows: readonly Row[]): Promise<void>
  /** Puts and removes rows in any order. */
  change(changes: readonly RowChange[]): Promise<void>
  /** Applies the last changes, and makes the table durable at its position. */
  finish(changes: readonly RowChange[]): Promise<void>
}

/** Fills a table by installing all rows as one snapshot. If it is interrupted, no row is kept. */
export class SnapshotSeeder implements TableSeeder {
  readonly #receiver: SnapshotReceiver
  #chunks = 0

  constructor(table: Table, position: TablePosition) {
    this.#receiver = table.receiveSnapshot(position)
  }

  add(rows: readonly Row[]): Promise<void> {
    return called((done) => this.#receiver.write(this.#chunks++, encodeChunk(rows), done))
  }

  async change(changes: readonly RowChange[]): Promise<void> {
    if (this.#chunks === 0) await this.add([])
    if (changes.length > 0) await called((done) => this.#receiver.change(changes, done))
  }

  async finish(changes: readonly RowChange[]): Promise<void> {
    await this.change(changes)
    await called((done) => this.#receiver.install(done))
  }
}

/**
 * Fills a table so that an interrupted restore can be resumed: makes each chunk durable, and writes only the rows that
 * differ from what an earlier attempt left. The result does not depend on those leftover rows, so the source may have
 * changed since.
 */
export class ResumingSeeder implements TableSeeder {
  readonly #table: Table
  readonly #position: TablePosition
  readonly #onKept: (row: Row) => void
  /** The key up to which the leftover rows of an earlier attempt have been checked and, if stale, removed. */
  #from: Uint8Array = new Uint8Array(0)

  /** `onKept` is called for each row that the table already had. */
  constructor(table: Table, position: TablePosition, onKept: (row: Row) => void) {
    this.#table = table
    this.#position = position
    this.#onKept = onKept
  }

  async add(rows: readonly Row[]): Promise<void> {
    assert(compareBytes(rows[0]!.key, this.#from) >= 0, 'rows are added in key order')
    const kept = await this.#removeStale(rows, concatBytes([rows.at(-1)!.key, ZERO]))
    for (const row of kept) this.#onKept(row)
    await this.#write(rows.filter((row) => !kept.has(row)))
  }

  change(changes: readonly RowChange[]): Promise<void> {
    assert(
      changes.every(({ key }) => compareBytes(key, this.#from) < 0),
      'a changed row precedes those still to be added, or it would be removed as stale',
    )
    return this.#write(changes)
  }

  async finish(changes: readonly RowChange[]): Promise<void> {
    await this.#removeStale([], undefined)
    await this.#write(changes, this.#position)
  }

  /**
   * Removes leftover table rows that sort before `to` and whose keys are not in `rows`. Returns the elements of `rows`
   * that the table already holds with the same value.
   */
  async #removeStale(rows: readonly Row[], to: Uint8Array | undefined): Promise<Set<Row>> {
    const kept = new Set<Row>()
    for (let at = 0; ;) {
      const stale: RowChange[] = []
      for (const { key, value } of this.#table.scan(this.#from, to)) {
        while (at < rows.length && compareBytes(rows[at]!.key, key) < 0) at++
        const row = rows[at]
        if (row === undefined || !equalBytes(row.key, key)) {
          if (stale.push({ key: new Uint8Array(key), value: undefined }) === REMOVED_ROWS_MAX) break
        } else if (equalBytes(row.value, value)) kept.add(row)
      }
      await this.#write(stale)
      if (stale.length < REMOVED_ROWS_MAX) break
      this.#from = stale.at(-1)!.key
    }
    this.#from = to ?? this.#from
    return kept
  }

  /**
   * Writes the changes to the table and flushes it. It yields to the event loop even if there are no changes, so that
   * signals are handled.
   */
  #write(changes: readonly RowChange[], position: TablePosition = this.#table.position): Promise<void> {
    this.#table.commit(changes, position)
    return new Promise((resolve) => this.#table.flush(() => resolve()))
  }
}

export function called(call: (done: (error: Error | undefined) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => call((error) => (error === undefined ? resolve() : reject(error))))
}
