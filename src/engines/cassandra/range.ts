import type { types } from 'cassandra-driver'
import { compareBytes } from '../../foundation/bytes.ts'
import type { KeyRange, RangeOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { remainingTtl } from '../../ports/key-value/row-expiry.ts'
import { aborted } from '../core/call.ts'
import type { Settings } from './options.ts'
import { storedOf } from './rows.ts'

type RunQuery = (text: string, values: unknown[]) => Promise<readonly types.Row[]>

interface Head {
  readonly row: StoredRow
  readonly rest: AsyncIterator<StoredRow>
}

const PAGE_SIZE = 1_000
const BUCKET_CONCURRENCY = 32
/**
 * A range read fetches each bucket (Cassandra partition) in pages, and doubles the page size until a page has this many
 * bytes. It holds one page of every bucket in memory.
 */
const PAGE_BYTES = 32 << 10

/** Merges the rows of all buckets in key order. The result is not a snapshot. */
export async function* readRange(
  ask: RunQuery,
  { table, buckets }: Settings,
  range: KeyRange,
  options: RangeOptions,
): AsyncGenerator<StoredRow> {
  const { limit = Number.POSITIVE_INFINITY, pageSize = PAGE_SIZE, reverse = false, signal } = options

  async function* rowsOf(bucket: number): AsyncGenerator<StoredRow> {
    let { from, to } = range
    let size = Math.min(2, limit, pageSize)
    while (to === undefined || compareBytes(from, to) < 0) {
      const [before, end] = to === undefined ? ['', []] : ['and key < ?', [Buffer.from(to)]]
      const rows = await ask(
        `select key, value, version, ttl(value) as seconds from ${table} where bucket = ? and key >= ? ${before} order by key ${reverse ? 'desc' : 'asc'} limit ?`,
        [bucket, Buffer.from(from), ...end, size],
      )
      let sizeBytes = 0
      for (const row of rows) {
        const { value, version } = storedOf(row)
        sizeBytes += row.key.length + (value?.length ?? 0)
        const expiry = options.withExpiry && row.seconds !== null && remainingTtl(row.seconds * 1_000)
        if (value !== undefined) yield { key: new Uint8Array(row.key), value, version, ...expiry }
      }
      if (rows.length < size) return
      if (reverse) to = rows.at(-1)!.key
      else from = Uint8Array.of(...rows.at(-1)!.key, 0)
      if (sizeBytes < PAGE_BYTES) size = Math.min(2 * size, pageSize)
    }
  }

  /** The next row of each bucket, sorted so that the row to yield next is last. */
  const heads: Head[] = []
  async function advance(rest: AsyncIterator<StoredRow>): Promise<void> {
    const next = await rest.next()
    if (next.done) return
    let [low, high] = [0, heads.length]
    while (low < high) {
      const middle = (low + high) >> 1
      const isLarger = compareBytes(heads[middle]!.row.key, next.value.key) > 0
      if (isLarger === reverse) high = middle
      else low = middle + 1
    }
    heads.splice(low, 0, { row: next.value, rest })
  }

  for (let first = 0; first < buckets; first += BUCKET_CONCURRENCY) {
    const length = Math.min(BUCKET_CONCURRENCY, buckets - first)
    await Promise.all(Array.from({ length }, (_, i) => advance(rowsOf(first + i))))
  }
  for (let count = 1; heads.length > 0; count++) {
    if (signal?.aborted) throw aborted(signal)
    const { row, rest } = heads.pop()!
    yield row
    if (count === limit) return
    await advance(rest)
  }
}
