import { DureError } from '../../../foundation/errors.ts'
import type { KeyRange, RangeOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { SqlCallOptions } from '../../../ports/key-value/sql-transaction.ts'
import type { Call, Calls } from '../../core/call.ts'
import type { Connections } from '../connections.ts'
import { EXPIRY_COLUMNS, entryColumns, hexOf, rowWithExpiry, storedRow } from '../entry-row.ts'
import type { Expiry } from '../expiry.ts'
import { isReadableSql } from '../schema/format.ts'
import type { Writes } from '../write/writes.ts'
import { readFirstPage } from './first-page.ts'
import { SHORT_RANGE_ROWS_MAX, type ShortRanges } from './short-ranges.ts'
import type { Snapshots } from './snapshots.ts'

const PAGE = 1_000

interface RangeSources {
  readonly connections: Connections
  readonly writes: Writes
  readonly snapshots: Snapshots
  readonly shortRanges: ShortRanges
  readonly expiry: Expiry
}

/**
 * Reads a key range from one snapshot. A range that fits in one page takes a single statement. A longer range is read
 * through an SQL cursor, whose transaction stays open until the caller has finished. Paging with separate statements
 * would not give one snapshot during concurrent writes, because the table keeps no old versions of rows.
 */
export async function* readRange(
  { connections, writes, snapshots, shortRanges, expiry }: RangeSources,
  calls: Calls,
  { from, to }: KeyRange,
  options: RangeOptions = {},
): AsyncGenerator<StoredRow, void, undefined> {
  const { limit, reverse = false, pageSize = PAGE, withExpiry } = options
  const { tx } = options as SqlCallOptions
  const valueBytesMax = Math.min(options.valueBytesMax ?? limits.valueBytesMax, limits.valueBytesMax)
  const isShort = limit !== undefined && limit <= pageSize
  const readFirst = <Rows>(read: (call: Call) => Promise<Rows>): Promise<Rows> =>
    calls.run(options, (call) => expiry.beforeRead(call, tx !== undefined).then(() => read(call)))
  if (isShort && limit <= SHORT_RANGE_ROWS_MAX && tx === undefined && !withExpiry) {
    const range = { from, to, limit, reverse, valueBytesMax, isStrong: options.consistency !== 'eventual' }
    for (const row of await readFirst((call) => shortRanges.read(call, range))) {
      checkOpen(calls, options)
      yield row
    }
    return
  }
  const order = reverse ? 'desc' : 'asc'
  const columns = entryColumns(valueBytesMax) + (withExpiry ? `, ${EXPIRY_COLUMNS}` : '')
  const decode = withExpiry ? rowWithExpiry : storedRow
  const select = (isThisStore: string): string => `select ${columns} from ${connections.schema}.entry
    where key >= $1::text::bytea and ($2::text is null or key < $2::text::bytea) and ${isThisStore} order by key ${order}`
  const text = select(isReadableSql(connections.schema))
  // The bounds are text, because the application's driver may not know how to send bytes.
  const values = [from, to].map((bound) => (bound === undefined ? null : `\\x${hexOf(bound)}`))
  const first = Math.min(limit ?? Number.POSITIVE_INFINITY, pageSize + (isShort ? 0 : 1))
  const rows = await readFirst((call) =>
    tx !== undefined || options.consistency === 'eventual'
      ? connections.query(
          call,
          { text: (isThisStore) => `${select(isThisStore)} limit ${first}`, values },
          tx,
        )
      : readFirstPage({ connections, writes }, call, { text: `${text} limit ${first}`, values }),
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
      yield decode(row)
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
        yield decode(row)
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
