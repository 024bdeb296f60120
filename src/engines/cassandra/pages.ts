import type { types } from 'cassandra-driver'

export interface Paging {
  /** Fetches up to `count` rows that follow `last`, or the first rows. Each row has a `key`, and may have a `value`. */
  readonly fetch: (count: number, last: types.Row | undefined) => Promise<readonly types.Row[]>
  /** Whether the rows carry their values. */
  readonly hasValues: boolean
  /** The size of the first page. By default, it is as large as a page may be. */
  readonly firstRows?: number | undefined
  readonly limit: PageLimit
}

const ROWS_MAX = 1_000
const FIRST_VALUE_ROWS_MAX = 64
/** A read may ask for one value in a response for this many that it has received. */
const RECEIVED_PER_ROW = 16
const LARGE_RESPONSE_BYTES = 4 << 20
/** The size that a page should have. A range read holds one page of every bucket in memory. */
const PAGE_BYTES = 64 << 10
/** A page ends with the row that reaches this size. The rest of its response is dropped, and fetched again later. */
const PAGE_BYTES_MAX = 4 * PAGE_BYTES
const ROWS_MIN = 2

/**
 * The most rows that the queries of one read may ask for, shared by all its buckets.
 *
 * Cassandra limits a response only by its rows, and cannot tell the size of a value without sending it. The next values
 * may be far larger than the last, but small pages make a long read several times slower. So the limit starts low, rises
 * slowly, and stays low after the first large response: a read gets at most one with more than 64 values.
 */
export class PageLimit {
  readonly #pageSize: number
  #received = 0
  #hadLargeResponse = false

  constructor(pageSize = ROWS_MAX) {
    this.#pageSize = pageSize
  }

  rowsMax(hasValues: boolean): number {
    if (!hasValues) return this.#pageSize
    const earned = this.#hadLargeResponse ? 0 : Math.floor(this.#received / RECEIVED_PER_ROW)
    return Math.min(this.#pageSize, Math.max(FIRST_VALUE_ROWS_MAX, earned))
  }

  /** Records a response that has values. */
  record(response: readonly types.Row[]): void {
    this.#received += response.length
    this.#hadLargeResponse ||= totalSizeOf(response, true) > LARGE_RESPONSE_BYTES
  }
}

/** Yields the rows of a query in pages. The number of rows in a page follows the size of the rows before it. */
export async function* readPages(paging: Paging): AsyncGenerator<readonly types.Row[]> {
  const { fetch, hasValues, limit, firstRows = Number.POSITIVE_INFINITY } = paging
  // A function of its own, so that the suspended generator does not hold the dropped rows.
  async function fetchRecorded(count: number, last: types.Row | undefined) {
    const response = await fetch(count, last)
    if (hasValues) limit.record(response)
    return response
  }
  let count = Math.min(firstRows, limit.rowsMax(hasValues))
  for (let last: types.Row | undefined; ;) {
    const { rows, isLast } = pageOf(await fetchRecorded(count, last), count, hasValues)
    yield rows
    if (isLast) return
    last = rows.at(-1)
    count = Math.min(2 * count, fittingCount(rows, hasValues), limit.rowsMax(hasValues))
  }
}

/** How many rows like these make a page. */
export function fittingCount(rows: readonly types.Row[], hasValues: boolean): number {
  const sizeBytes = totalSizeOf(rows, hasValues)
  return Math.max(ROWS_MIN, Math.floor((PAGE_BYTES * rows.length) / Math.max(1, sizeBytes)))
}

const totalSizeOf = (rows: readonly types.Row[], hasValues: boolean): number =>
  rows.reduce((sum, row) => sum + sizeOf(row, hasValues), 0)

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
