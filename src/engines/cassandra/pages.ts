import type { types } from 'cassandra-driver'

export interface Paging {
  /** Fetches up to `count` rows that follow `last`, or the first rows. Each row has a `key`, and may have a `value`. */
  readonly fetch: (count: number, last: types.Row | undefined) => Promise<readonly types.Row[]>
  /** Whether the rows carry their values. */
  readonly hasValues: boolean
  /** The size of the first page. By default, it is as large as a page may be. */
  readonly firstRows?: number | undefined
  /** The caller's `pageSize`. */
  readonly rowsMax?: number | undefined
}

const ROWS_MAX = 1_000
/**
 * Cassandra limits a response only by its rows, and cannot tell the size of a value without sending it. The next rows
 * may be far larger than the last, so only their number bounds a response.
 */
const VALUE_ROWS_MAX = 64
/** The size that a page should have. A range read holds one page of every bucket in memory. */
const PAGE_BYTES = 64 << 10
/** A page ends with the row that reaches this size. The rest of its response is dropped, and fetched again later. */
const PAGE_BYTES_MAX = 4 * PAGE_BYTES
const ROWS_MIN = 2

/** Yields the rows of a query in pages. The number of rows in a page follows the size of the rows before it. */
export async function* readPages(paging: Paging): AsyncGenerator<readonly types.Row[]> {
  const { fetch, hasValues, rowsMax = ROWS_MAX, firstRows = rowsMax } = paging
  const countMax = hasValues ? Math.min(rowsMax, VALUE_ROWS_MAX) : rowsMax
  let count = Math.min(firstRows, countMax)
  for (let last: types.Row | undefined; ; ) {
    const { rows, sizeBytes, isLast } = pageOf(await fetch(count, last), count, hasValues)
    yield rows
    if (isLast) return
    last = rows.at(-1)
    const fitting = Math.max(ROWS_MIN, Math.floor((PAGE_BYTES * rows.length) / sizeBytes))
    count = Math.min(2 * count, fitting, countMax)
  }
}

function pageOf(response: readonly types.Row[], count: number, hasValues: boolean) {
  let [kept, sizeBytes] = [0, 0]
  for (const { key, value } of response) {
    if (kept >= ROWS_MIN && sizeBytes >= PAGE_BYTES_MAX) break
    sizeBytes += key.length + (hasValues && value !== null ? value.length : 0)
    kept++
  }
  return { rows: response.slice(0, kept), sizeBytes, isLast: kept === response.length && kept < count }
}
