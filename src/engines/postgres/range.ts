import { DureError } from '../../foundation/errors.ts'
import type { KeyRange, RangeOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import type { SqlCallOptions } from '../../ports/key-value/sql-transaction.ts'
import type { Calls } from '../core/call.ts'
import type { Connections } from './connections.ts'
import { entryColumns, storedRow } from './entry-row.ts'
import { readFirstPage } from './first-page.ts'
import { SHORT_RANGE_ROWS_MAX, type ShortRanges } from './short-ranges.ts'
import type { Snapshots } from './snapshots.ts'
import type { Writes } from './writes.ts'

const PAGE = 1_000

interface RangeSources {
  readonly connections: Connections
  readonly writes: Writes
  readonly snapshots: Snapshots
  readonly shortRanges: ShortRanges
}

/**
 * Reads a key range from one snapshot. A range that fits in one page takes a single statement. A longer range is read
 * through an SQL cursor, whose transaction stays open until the caller has finished. Paging with separate statements
 * would not give one snapshot during concurrent writes, because the table keeps no old versions of rows.
 */
export async function* readRange(
  { connections, writes, snapshots, shortRanges }: RangeSources,
  calls: Calls,
  { from, to }: KeyRange,
  options: RangeOptions = {},
): AsyncGenerator<StoredRow, void, undefined> {
  const { limit, reverse = false, pageSize = PAGE } = options
  const { tx } = options as SqlCallOptions
  const valueBytesMax = Math.min(options.valueBytesMax ?? limits.valueBytesMax, limits.valueBytesMax)
  const isShort = limit !== undefined && limit <= pageSize
  if (isShort && limit <= SHORT_RANGE_ROWS_MAX && tx === undefined) {
    const range = { from, to, limit, reverse, valueBytesMax, isStrong: options.consistency !== 'eventual' }
    for (const row of await calls.run(options, (call) => shortRanges.read(call, range))) {
      checkOpen(calls, options)
      yield row
    }
    return
  }
  const order = reverse ? 'desc' : 'asc'
  const text = `select ${entryColumns(valueBytesMax)} from ${connections.schema}.entry
    where key >= $1 and ($2::bytea is null or key < $2) and ${connections.schema}.leads() order by key ${order}`
  const values = [from, to ?? null]
  const first = Math.min(limit ?? Number.POSITIVE_INFINITY, pageSize + (isShort ? 0 : 1))
  const firstPage = { text: `${text} limit ${first}`, values }
  const rows = await calls.run(options, (call) =>
    tx !== undefined || options.consistency === 'eventual'
      ? connections.query(call, firstPage, tx)
      : readFirstPage({ connections, writes }, call, firstPage),
  )
  if (tx !== undefined && rows.length > pageSize) {
    throw new DureError(
      'unsupported',
      `a range read with tx may have at most ${pageSize} rows, and this one has more: read a smaller range`,
    )
  }
  if (isShort || rows.length <= pageSize) {
    for (const row of rows) {
      checkOpen(calls, options)
      yield storedRow(row)
    }
    return
  }
  const snapshot = await calls.run(options, (call) => snapshots.begin(call))
  // Apply the timeout to each statement and not to the whole scan, so that an unresponsive server causes a timeout but
  // a slow consumer does not.
  const ask = (query: string, given?: unknown[]) =>
    calls.run(options, (call) => snapshot.query(call, query, given))
  try {
    await ask(`declare rows no scroll cursor for ${text}`, values)
    let left = limit ?? Number.POSITIVE_INFINITY
    while (left > 0) {
      const page = await ask(`fetch ${Math.min(left, pageSize)} from rows`)
      for (const row of page) {
        checkOpen(calls, options)
        yield storedRow(row)
      }
      if (page.length < pageSize) return
      left -= page.length
    }
  } finally {
    await snapshot.end()
  }
}

function checkOpen(calls: Calls, { signal }: RangeOptions): void {
  if (calls.isClosed) throw new DureError('closed', 'the store was closed during this range read')
  if (signal?.aborted)
    throw new DureError('aborted', 'the range read was aborted by its signal', { cause: signal.reason })
}
