import { concatBytes } from '../../../../foundation/bytes.ts'
import type { KeyRange, StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { RowCounter, valueBytesOf } from '../../../../ports/key-value/row-counter.ts'
import { type RowExpiry, remainingTtl } from '../../../../ports/key-value/row-expiry.ts'
import { validateRowCount } from '../../../../ports/key-value/validate-row-count.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { FrozenTable, Table } from '../../../storage/table/table.ts'
import { decodeCountedRanges, subtotalRow } from '../../../wire/envelope/count-codec.ts'
import type { Request, Response } from '../../../wire/envelope/envelope.ts'
import { prependExpiry } from '../../../wire/envelope/rows-codec.ts'
import {
  rowAttachment,
  rowContent,
  rowVersion,
  storedRow,
  userRowKey,
  userSpaceEnd,
} from '../../state-machine/row.ts'
import { RANGE_SNAPSHOTS_MAX, type RangeSnapshots } from './range-snapshots.ts'
import { searchSlice } from './search-slice.ts'

/** The maximum bytes of rows in a page, even if the requested row limit has not been reached. */
const PAGE_BYTES_MAX = 512 << 10
/**
 * The maximum bytes read from the table for one page. This matters if the request truncates values, because a small
 * page can then require large reads.
 */
const PAGE_READ_BYTES_MAX = 8 << 20
/** The maximum rows counted for one page, which keeps a large count from stalling the event loop. */
const PAGE_COUNTED_ROWS_MAX = 4_000

/** A request whose result is read in pages. */
export type PagedRequest = Extract<Request, { kind: 'range' | 'get-many' }>

interface ReadPage {
  readonly rows: StoredRow[]
  readonly next: Uint8Array | undefined
}

/**
 * Reads one page of a range or multi-key read. The first page reads the current state, and takes a snapshot of it if
 * more pages follow. Later pages read the snapshot that the request names.
 */
export function servePage(
  table: Table,
  held: RangeSnapshots,
  request: PagedRequest,
  logTimeMs: () => number,
): Response {
  const isFirst = request.snapshot === 0
  const snapshot = isFirst ? undefined : held.find(request.snapshot)
  if (!isFirst && snapshot === undefined) {
    const message =
      'the snapshot of this range read is gone (it was idle for 30 s, or its node changed): restart the read'
    return errorResponse('snapshot-expired', message)
  }
  const source = snapshot ?? table
  const { rows, next } = readPage(source, request, logTimeMs)
  if (next === undefined) {
    if (!isFirst) held.release(request.snapshot)
    return { status: 'rows', rows, next, snapshot: 0 }
  }
  if (!isFirst) return { status: 'rows', rows, next, snapshot: request.snapshot }
  if (held.isFull) {
    const message = `this node already has ${RANGE_SNAPSHOTS_MAX} paged range reads open: try again shortly`
    return errorResponse('overloaded', message, { retryable: true, retryAfterMs: 250 })
  }
  return { status: 'rows', rows, next, snapshot: held.hold(table.freeze()) }
}

function readPage(source: Table | FrozenTable, request: PagedRequest, logTimeMs: () => number): ReadPage {
  if (request.kind === 'get-many') return readKeys(source, request.keys)
  if (request.search !== undefined) return searchSlice(rowsIn(source, request), request.search, request.limit)
  return request.count === undefined
    ? readRange(source, request, logTimeMs)
    : countRange(source, request, request.count)
}

function* rowsIn(source: Table | FrozenTable, { from, to }: KeyRange): Generator<StoredRow> {
  for (const row of source.scan(userRowKey(from), to === undefined ? userSpaceEnd : userRowKey(to)))
    yield storedRow(row)
}

/** Counts only rows within the request's own bounds, because those are what its user was permitted to read. */
function countRange(source: Table | FrozenTable, { from, to }: KeyRange, count: string): ReadPage {
  const ranges = decodeCountedRanges(count)
  validateRowCount(ranges)
  const counter = new RowCounter(ranges)
  const valueBytesMax = valueBytesOf(ranges)
  const rows: StoredRow[] = []
  let next: Uint8Array | undefined
  let [readRows, readBytes, sizeBytes] = [0, 0, 0]
  for (const row of source.scan(userRowKey(from), to === undefined ? userSpaceEnd : userRowKey(to))) {
    const stored = storedRow(row)
    if (
      readRows++ === PAGE_COUNTED_ROWS_MAX ||
      readBytes >= PAGE_READ_BYTES_MAX ||
      sizeBytes >= PAGE_BYTES_MAX
    ) {
      next = stored.key
      break
    }
    readBytes += stored.value.length
    if (counter.add(stored)?.listedBytes === undefined) continue
    // The client applies the filters to a listed row again, so it needs the header too.
    const value = stored.value.subarray(0, valueBytesMax)
    rows.push({ ...stored, value })
    sizeBytes += stored.key.length + value.length
  }
  return { rows: [...rows, subtotalRow(counter.result)], next }
}

function readKeys(source: Table | FrozenTable, keys: readonly Uint8Array[]): ReadPage {
  const rows: StoredRow[] = []
  let sizeBytes = 0
  for (const key of keys) {
    if (sizeBytes >= PAGE_BYTES_MAX) return { rows, next: key }
    const row = findRow(source, userRowKey(key))
    if (row === undefined) continue
    const value = rowContent(row)
    rows.push({ key, value, version: rowVersion(row) })
    sizeBytes += key.length + value.length
  }
  return { rows, next: undefined }
}

function findRow(source: Table | FrozenTable, key: Uint8Array): Uint8Array | undefined {
  if ('get' in source) return source.get(key)
  // Look up one key with a scan: the range from a key to that key plus a zero byte contains only that key.
  for (const row of source.scan(key, concatBytes([key, Uint8Array.of(0)]))) return row.value
  return undefined
}

function readRange(
  source: Table | FrozenTable,
  { from, to, limit, reverse, valueBytesMax, isLastPage, withExpiry }: Extract<Request, { kind: 'range' }>,
  logTimeMs: () => number,
): ReadPage {
  const rows: StoredRow[] = []
  let sizeBytes = 0
  let readBytes = 0
  const end = to === undefined ? userSpaceEnd : userRowKey(to)
  for (const row of source.scan(userRowKey(from), end, reverse)) {
    const stored = storedRow(row)
    if (rows.length >= limit || sizeBytes >= PAGE_BYTES_MAX || readBytes >= PAGE_READ_BYTES_MAX) {
      return { rows, next: reverse ? rows.at(-1)!.key : stored.key }
    }
    const content = valueBytesMax === undefined ? stored.value : stored.value.subarray(0, valueBytesMax)
    const value = withExpiry ? prependExpiry(content, expiryOf(row.value, logTimeMs)) : content
    rows.push(value === stored.value ? stored : { ...stored, value })
    if (isLastPage && rows.length >= limit) break
    sizeBytes += stored.key.length + value.length
    readBytes += stored.value.length
  }
  return { rows, next: undefined }
}

function expiryOf(row: Uint8Array, logTimeMs: () => number): RowExpiry {
  const attachment = rowAttachment(row)
  if (attachment === undefined) return {}
  return attachment.kind === 'lease' ? { isLeased: true } : remainingTtl(attachment.expiresAtMs - logTimeMs())
}
