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
  const { fetch, hasValues, firstRows = Number.POSITIVE_INFINITY } = paging
  const countMax = countMaxOf(paging)
  let count = Math.min(firstRows, countMax)
  for (let last: types.Row | undefined; ; ) {
    const { rows, isLast } = pageOf(await fetch(count, last), count, hasValues)
    yield rows
    if (isLast) return
    last = rows.at(-1)
    count = Math.min(2 * count, fittingCount(rows, hasValues), countMax)
  }
}

/** The most rows that a request may ask for. */
export const countMaxOf = ({
  hasValues,
  rowsMax = ROWS_MAX,
}: Pick<Paging, 'hasValues' | 'rowsMax'>): number => (hasValues ? Math.min(rowsMax, VALUE_ROWS_MAX) : rowsMax)

/** How many rows like these make a page. */
export function fittingCount(rows: readonly types.Row[], hasValues: boolean): number {
  const sizeBytes = rows.reduce((sum, row) => sum + sizeOf(row, hasValues), 0)
  return Math.max(ROWS_MIN, Math.floor((PAGE_BYTES * rows.length) / Math.max(1, sizeBytes)))
}

const sizeOf = ({ key, value }: types.Row, hasValues: boolean): number =>
  key.length + (hasValues && value !== null ? value.length : 0)

function pageOf(response: readonly types.Row[], count: number, hasValues: boolean) {
  let [kept, sizeBytes] = [0, 0]
  for (const row of response) {
    if (kept >= ROWS_MIN && sizeBytes >= PAGE_BYTES_MAX) break
    sizeBytes += sizeOf(row, hasValues)
    kept++
  }
  return { rows: response.slice(0, kept), isLast: kept === response.length && kept < count }
}
