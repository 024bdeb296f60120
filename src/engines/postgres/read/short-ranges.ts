import type { KeyRange, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import type { Call } from '../../core/call.ts'
import { Batches } from '../batches.ts'
import type { Connections } from '../connections.ts'
import { ENTRY_COLUMNS, storedRow } from '../entry-row.ts'
import { removeOverdueRows } from '../overdue-rows.ts'
import { base64 } from '../requests.ts'
import { ofFormat } from '../schema/format.ts'
import type { Writes } from '../write/writes.ts'

/** A range read whose `limit` is at most this many rows is batched with concurrent range reads into one statement. */
export const SHORT_RANGE_ROWS_MAX = 256
/**
 * The maximum number of range statements in flight. It is above one so that a slow statement does not delay all range
 * reads.
 */
const CONCURRENCY = 4
/**
 * The estimated size of a row. Batches are limited in bytes, so this caps a batch of range reads at about 12,000 rows.
 */
const ROW_BYTES = 256

export interface ShortRange extends KeyRange {
  readonly limit: number
  readonly reverse: boolean
  readonly valueBytesMax: number
  /**
   * Whether the read is strongly consistent. If so, any committed writes to the range that still wait in the table
   * `staged` are applied first.
   */
  readonly isStrong: boolean
}

interface Page {
  readonly rows: StoredRow[]
  /**
   * True if the read was skipped because a committed write to the range still waits in the table `staged`. That write
   * must be applied first.
   */
  isStaged: boolean
}

/** Reads ranges with a small limit. Each read sees one snapshot, and concurrent reads share a statement. */
export class ShortRanges {
  readonly #connections: Connections
  readonly #writes: Writes
  readonly #batches: Batches<ShortRange, Page>

  constructor(connections: Connections, writes: Writes) {
    this.#connections = connections
    this.#writes = writes
    this.#batches = new Batches({
      concurrency: CONCURRENCY,
      bytesOf: ({ limit }) => limit * ROW_BYTES,
      sendBatch: (call, ranges) => this.#readPages(call, ranges),
    })
  }

  async read(call: Call, range: ShortRange): Promise<readonly StoredRow[]> {
    if (range.isStrong && this.#writes.hasOverdueRows)
      await removeOverdueRows({ connections: this.#connections, writes: this.#writes }, call, [range])
    const { rows, isStaged } = await this.#batches.send(call, range)
    if (!isStaged) return rows
    await this.#writes.drain(call)
    return (await this.#batches.send(call, { ...range, isStrong: false })).rows
  }

  async #readPages(call: Call, ranges: readonly ShortRange[]): Promise<Page[]> {
    const text = `select range_index, ${ENTRY_COLUMNS} from ${this.#connections.schema}.${ofFormat('read_ranges')}($1::text::jsonb)`
    const encoded = ranges.map((range) => ({
      ...range,
      from: base64(range.from),
      to: range.to && base64(range.to),
    }))
    const pages = ranges.map((): Page => ({ rows: [], isStaged: false }))
    for (const row of await this.#connections.query(call, { text, values: [JSON.stringify(encoded)] })) {
      const page = pages[row.range_index as number]!
      if (row.hexkey === null) page.isStaged = true
      else page.rows.push(storedRow(row))
    }
    return pages
  }
}
