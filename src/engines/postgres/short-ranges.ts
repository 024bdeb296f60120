import type { KeyRange, StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { Call } from '../core/call.ts'
import { Batches } from './batches.ts'
import type { Connections } from './connections.ts'
import { ENTRY_COLUMNS, storedRow } from './entry-row.ts'
import { base64 } from './requests.ts'
import type { Writes } from './writes.ts'

/** The largest `limit` of a range that shares a statement. */
export const SHORT_RANGE_ROWS_MAX = 256
/** Several statements may be in flight, so that a slow one does not delay all ranges. */
const CONCURRENCY = 4
/** The assumed size of a row. It limits a batch to about 12,000 rows. */
const ROW_BYTES = 256

export interface ShortRange extends KeyRange {
  readonly limit: number
  readonly reverse: boolean
  readonly valueBytesMax: number
  /** Whether staged writes in the range are applied first. */
  readonly isStrong: boolean
}

interface Page {
  readonly rows: StoredRow[]
  /** Whether the range was not read, because a committed SQL transaction has staged a write in it. */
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
    const { rows, isStaged } = await this.#batches.send(call, range)
    if (!isStaged) return rows
    await this.#writes.drain(call)
    return (await this.#batches.send(call, { ...range, isStrong: false })).rows
  }

  async #readPages(call: Call, ranges: readonly ShortRange[]): Promise<Page[]> {
    const text = `select range_index, ${ENTRY_COLUMNS} from ${this.#connections.schema}.read_ranges($1::text::jsonb)`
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
