import type { types } from 'cassandra-driver'
import { compareBytes } from '../../foundation/bytes.ts'
import type { KeyRange, RangeOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { remainingTtl } from '../../ports/key-value/row-expiry.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'
import { aborted } from '../core/call.ts'
import type { Settings } from './options.ts'
import { type PageLimit, readPages } from './pages.ts'
import { versionOf, WHERE_KEY } from './rows.ts'
import type { Bucket, Statement } from './session.ts'

export interface Scan {
  readonly execute: (statement: Statement) => Promise<readonly types.Row[]>
  readonly settings: Settings
  readonly level: Statement['level']
  readonly options: RangeOptions
  readonly pageLimit: PageLimit
}

type Wanted = 'keys' | 'values'

/** The next row of a bucket. */
interface Head {
  readonly bucket: number
  readonly row: StoredRow
  /** The bucket's further rows. Undefined while `row` lacks the value that the caller needs. */
  readonly rest: AsyncIterator<StoredRow> | undefined
}

export const BUCKET_CONCURRENCY = 32
/** The merge may need only the first row of a bucket. */
const FIRST_PAGE_ROWS = 2
const NO_VALUE = new Uint8Array(0)

/**
 * Merges the rows of all buckets in key order. The result is not a snapshot.
 *
 * It first finds the first key of every bucket, and fetches a bucket's values only when the merge gets near that key.
 * Otherwise a short list would fetch values from every bucket, and discard most of them.
 */
export async function* readRange(scan: Scan, range: KeyRange): AsyncGenerator<StoredRow> {
  const { limit = Number.POSITIVE_INFINITY, reverse = false, signal, valueBytesMax } = scan.options
  /** Sorted so that the row to yield next is last. */
  const heads: Head[] = []

  async function advance(bucket: number, rest: AsyncIterator<StoredRow>, isComplete = true): Promise<void> {
    const next = await rest.next()
    if (next.done) return
    let [low, high] = [0, heads.length]
    while (low < high) {
      const middle = (low + high) >> 1
      const isLarger = compareBytes(heads[middle]!.row.key, next.value.key) > 0
      if (isLarger === reverse) high = middle
      else low = middle + 1
    }
    heads.splice(low, 0, { bucket, row: next.value, rest: isComplete ? rest : undefined })
  }

  function fetchValues({ bucket, row: { key } }: Head): Promise<void> {
    const remaining = reverse ? { from: range.from, to: after(key) } : { from: key, to: range.to }
    return advance(bucket, rowsOf(scan, bucket, remaining, 'values'))
  }

  const { buckets } = scan.settings
  for (let first = 0; first < buckets; first += BUCKET_CONCURRENCY) {
    const some = Array.from({ length: Math.min(BUCKET_CONCURRENCY, buckets - first) }, (_, i) => first + i)
    await Promise.all(
      some.map((bucket) => advance(bucket, rowsOf(scan, bucket, range, 'keys'), valueBytesMax === 0)),
    )
  }
  for (let count = 0; heads.length > 0;) {
    if (signal?.aborted) throw aborted(signal)
    const { bucket, row, rest } = heads.at(-1)!
    if (rest === undefined) {
      const near = heads.splice(-Math.min(BUCKET_CONCURRENCY, limit - count))
      heads.push(...near.filter((head) => head.rest !== undefined))
      await Promise.all(near.filter((head) => head.rest === undefined).map(fetchValues))
      continue
    }
    heads.pop()
    yield row
    if (++count === limit) return
    await advance(bucket, rest)
  }
}

const after = (key: Uint8Array): Uint8Array => Uint8Array.of(...key, 0)

/** The rows of one bucket that have a value. With `keys`, each value is returned as empty. */
async function* rowsOf(
  scan: Scan,
  bucket: Bucket,
  range: KeyRange,
  wanted: Wanted,
): AsyncGenerator<StoredRow> {
  for await (const rows of pagesOf(scan, bucket, range, wanted, FIRST_PAGE_ROWS))
    for (const row of rows) if (hasValue(row)) yield storedRowOf(row, wanted)
}

/** The rows of one bucket as Cassandra returns them, including those of deleted keys. */
export function pagesOf(
  { execute, settings: { table }, level, options, pageLimit }: Scan,
  bucket: Bucket,
  { from, to }: KeyRange,
  wanted: Wanted,
  firstRowsMax: number,
): AsyncIterable<readonly types.Row[]> {
  const { limit = Number.POSITIVE_INFINITY, reverse = false, withExpiry } = options
  const hasValues = wanted === 'values'
  const value = hasValues ? 'value' : 'writetime(value) as value'
  const columns = `key, ${value}, version${withExpiry ? ', ttl(value) as seconds' : ''}`
  const probe = {
    text: `select version from ${table} ${WHERE_KEY}`,
    values: [bucket, Buffer.of(0)],
    bucket,
    level,
  }
  const fetch = async (count: number, last: types.Row | undefined) => {
    const start = last === undefined || reverse ? from : after(last.key)
    const stop = last !== undefined && reverse ? last.key : to
    if (stop !== undefined && compareBytes(start, stop) >= 0) return []
    const [before, end] = stop === undefined ? ['', []] : ['and key < ?', [Buffer.from(stop)]]
    const text = `select ${columns} from ${table} where bucket = ? and key >= ? ${before} order by key ${reverse ? 'desc' : 'asc'} limit ?`
    return execute({ text, values: [bucket, Buffer.from(start), ...end, count], bucket, level, probe })
  }
  return readPages({ fetch, hasValues, firstRows: Math.min(firstRowsMax, limit), limit: pageLimit })
}

/** The row of a deleted key may remain. Its value is null, and so is the write time of that value. */
export const hasValue = (row: types.Row): boolean => row.value !== null

export function storedRowOf(row: types.Row, wanted: Wanted): StoredRow {
  const value = wanted === 'values' ? new Uint8Array(row.value) : NO_VALUE
  const stored = { key: new Uint8Array(row.key), value, version: versionFromNumber(versionOf(row)) }
  return typeof row.seconds === 'number' ? { ...stored, ...remainingTtl(row.seconds * 1_000) } : stored
}
