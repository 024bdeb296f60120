import type { QueryResult } from 'pg'
import { DureError } from '../../foundation/errors.ts'
import type { KeyRange, RangeOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { SqlCallOptions } from '../../ports/key-value/sql-transaction.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'
import type { Call, Calls } from '../core/call.ts'
import type { Connections } from './connections.ts'
import { readFirstPage } from './first-page.ts'
import type { Writes } from './writes.ts'

const PAGE = 1_000

type Row = Readonly<Record<string, unknown>>

/**
 * One query where a page is enough, as mostly. A longer range is read by a cursor, in a transaction of its own that sees one moment; its connection is busy until the caller has taken
 * all of it.
 */
export async function* readRange(
  connections: Connections,
  calls: Calls,
  writes: Writes,
  { from, to }: KeyRange,
  options: RangeOptions = {},
): AsyncGenerator<StoredRow, void, undefined> {
  const { limit, reverse, pageSize = PAGE } = options
  const { tx } = options as SqlCallOptions
  const order = reverse ? 'desc' : 'asc'
  const text = `select key, value, version from ${connections.schema}.entry
    where key >= $1 and ($2::bytea is null or key < $2) and ${connections.schema}.leads() order by key ${order}`
  const values = [from, to ?? null]
  const isShort = limit !== undefined && limit <= pageSize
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
      `in a transaction of your own a range may have ${pageSize} rows: read a part of it`,
    )
  }
  if (isShort || rows.length <= pageSize) {
    for (const row of rows) {
      checkOpen(calls, options)
      yield storedRow(row)
    }
    return
  }
  const client = await calls.run(options, (call) => connections.connect(call))
  // Each has the time of a call: a server that hangs does not hold whoever reads.
  const ask = (query: string, given?: unknown[]) =>
    calls.run(options, (call) => awaitSnapshotRows(call, client.query(query, given)))
  try {
    await ask('begin isolation level repeatable read read only')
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
    await client.end().catch(() => undefined)
  }
}

async function awaitSnapshotRows(call: Call, asked: Promise<QueryResult<Row>>): Promise<readonly Row[]> {
  const ended = await call.waitForShared(asked)
  if (ended === undefined) throw call.timeoutError()
  if ('value' in ended) return ended.value.rows
  const message = 'the rest of this range belongs to a moment that the server no longer has: start again'
  throw new DureError('snapshot-expired', message, { retryable: true, cause: ended.error })
}

function checkOpen(calls: Calls, { signal }: RangeOptions): void {
  if (calls.isClosed) throw new DureError('closed', 'the store was closed during this range')
  if (signal?.aborted)
    throw new DureError('aborted', 'the signal fired during this range', { cause: signal.reason })
}

const storedRow = ({ key, value, version }: Row): StoredRow => ({
  key: new Uint8Array(key as Buffer),
  value: new Uint8Array(value as Buffer),
  version: versionFromNumber(Number(version)),
})
