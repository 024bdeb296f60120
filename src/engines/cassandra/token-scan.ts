import type { types } from 'cassandra-driver'
import { compareBytes, prefixEnd } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyRange, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { remainingTtl } from '../../ports/key-value/row-expiry.ts'
import { ScanAbortedError } from '../../ports/key-value/scan-aborted-error.ts'
import type { ScanOptions } from '../../ports/key-value/scan-range.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'
import { aborted } from '../core/call.ts'
import { findAbortedEntity } from './aborted-entity.ts'
import { keyspaceOf } from './entities.ts'
import { codeOf } from './failures.ts'
import type { ConsistencyLevel, Settings } from './options.ts'
import { fittingCount, PageLimit } from './pages.ts'
import { versionOf, WHERE_KEY } from './rows.ts'
import type { Statement } from './session.ts'

export interface TokenScan {
  readonly resultOf: (statement: Statement) => Promise<types.ResultSet>
  readonly settings: Settings
  /** Not `serial`, which Cassandra supports only within one partition. */
  readonly level: ConsistencyLevel
  readonly options: ScanOptions
}

interface Query {
  /** What follows `select`. It must include `bucket` and `token(bucket) as position`. */
  readonly columns: string
  readonly hasValues: boolean
}

interface Page {
  readonly rows: readonly types.Row[]
  readonly requestedMs: number
}

/** An entity with so many tombstones that Cassandra aborts every scan of it. */
interface Aborted {
  readonly entity: Buffer
  readonly token: bigint
  readonly cause: DureError
}

/** The inclusive bounds of a part of the token ring. */
type Tokens = readonly [first: bigint, last: bigint]

/** The Murmur3 partitioner gives no key the lowest 64-bit token, which Cassandra reads as "no bound". */
const RING: Tokens = [1n - 2n ** 63n, 2n ** 63n - 1n]
const PARTS = 16n
/** The code of a read failure in Cassandra's protocol. */
const READ_FAILURE = 0x1300
const NO_VALUE = new Uint8Array(0)
const NO_BUCKET = Buffer.of(0)

/** Yields the rows of a range in token order. It reads the whole table, and holds one page in memory. */
export async function* scanRows(scan: TokenScan, range: KeyRange): AsyncGenerator<StoredRow> {
  const { from, to } = range
  const { signal, valueBytesMax, withExpiry } = scan.options
  const hasValues = valueBytesMax !== 0
  // The row of a deleted key may remain. Its value is null, and so is the write time of that value.
  const columns = `bucket, token(bucket) as position, key, ${hasValues ? 'value' : 'writetime(value) as value'}, version, ttl(value) as seconds`
  for await (const page of pagesOf(scan, range, { columns, hasValues })) {
    if ('entity' in page) throw unreadableEntity(scan, page)
    const { rows, requestedMs } = page
    for (const row of rows) {
      if (signal?.aborted) throw aborted(signal)
      const isInRange =
        compareBytes(row.key, from) >= 0 && (to === undefined || compareBytes(row.key, to) < 0)
      if (!isInRange || row.value === null) continue
      const value = hasValues ? new Uint8Array(row.value) : NO_VALUE
      const ageMs = performance.now() - requestedMs
      const expiry = withExpiry && row.seconds !== null && remainingTtl(row.seconds * 1_000 - ageMs)
      yield { key: new Uint8Array(row.key), value, version: versionFromNumber(versionOf(row)), ...expiry }
    }
  }
}

/** Yields the partition keys of the entities that may have keys in a range, a page at a time. */
export async function* scanEntities(scan: TokenScan, range: KeyRange): AsyncGenerator<Buffer[]> {
  const { from, to } = range
  const overlaps = (entity: Buffer): boolean => {
    const end = prefixEnd(entity)
    return (end === undefined || compareBytes(from, end) < 0) && (!to || compareBytes(entity, to) < 0)
  }
  const columns = 'distinct bucket, token(bucket) as position'
  for await (const page of pagesOf(scan, range, { columns, hasValues: false }))
    yield 'entity' in page ? [page.entity] : page.rows.map((row): Buffer => row.bucket).filter(overlaps)
}

/**
 * Reads the whole ring. Cassandra aborts a page that passes too many tombstones, and a page that passes too many
 * deleted partitions times out. The tokens that remain are then read in smaller parts, which each have fewer of them.
 * An entity that has too many by itself is reported if it is in `range`, and otherwise skipped.
 */
async function* pagesOf(scan: TokenScan, range: KeyRange, query: Query): AsyncGenerator<Page | Aborted> {
  const probe: Statement = {
    text: `select version from ${scan.settings.table} ${WHERE_KEY}`,
    values: [NO_BUCKET, NO_BUCKET],
    bucket: NO_BUCKET,
    level: scan.level,
  }
  /** A stack, with the next part on top. */
  const parts = [RING]
  const limit = new PageLimit(scan.options.pageSize)
  let last: types.Row | undefined
  for (let part = parts.pop(); part !== undefined; part = parts.pop()) {
    const resumesAfter = last
    try {
      for await (const page of pagesWithin(scan, query, part, probe, limit)) {
        const rows = resumesAfter ? page.rows.filter((row) => follows(row, resumesAfter)) : page.rows
        last = rows.at(-1) ?? last
        yield { ...page, rows }
      }
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      // Only a cluster that still serves a single key can be helped by a smaller part.
      if (error.code === 'timeout') await scan.resultOf(probe)
      else if (codeOf(error.cause) !== READ_FAILURE) throw error
      const first = last === resumesAfter ? part[0] : tokenOf(last!)
      if (first < part[1]) parts.push(...split([first, part[1]]).reverse())
      else if (error.code === 'timeout') throw error
      else {
        const entity = await findAbortedEntity(scan, range, { token: first, probe, cause: error })
        if (entity !== undefined) yield { entity, token: first, cause: error }
      }
    }
  }
}

async function* pagesWithin(
  { resultOf, settings, level }: TokenScan,
  { columns, hasValues }: Query,
  tokens: Tokens,
  probe: Statement,
  limit: PageLimit,
): AsyncGenerator<Page> {
  const text = `select ${columns} from ${settings.table} where token(bucket) >= ? and token(bucket) <= ?`
  const statement = { text, values: tokens.map(String), bucket: NO_BUCKET, level, probe }
  // Cassandra's own paging continues correctly within a partition, and between two partitions with the same token.
  let page: NonNullable<Statement['page']> = { fetchSize: limit.rowsMax(hasValues) }
  for (;;) {
    const requestedMs = performance.now()
    const { rows, pageState } = await resultOf({ ...statement, page })
    yield { rows, requestedMs }
    if (!pageState) return
    if (hasValues) limit.record(rows)
    const countMax = limit.rowsMax(hasValues)
    // Keys are short enough that only values need smaller pages.
    page = { fetchSize: hasValues ? Math.min(countMax, fittingCount(rows, true)) : countMax, pageState }
  }
}

const tokenOf = (row: types.Row): bigint => BigInt(row.position.toString())

/** Cassandra orders rows by token, then by partition key, and then by key. */
function follows(row: types.Row, earlier: types.Row): boolean {
  const order =
    row.position.compare(earlier.position) ||
    compareBytes(row.bucket, earlier.bucket) ||
    compareBytes(row.key ?? NO_VALUE, earlier.key ?? NO_VALUE)
  return order > 0
}

function split([first, last]: Tokens): Tokens[] {
  const width = (last - first) / PARTS + 1n
  const parts: Tokens[] = []
  for (let start = first; start <= last; start += width)
    parts.push([start, start + width > last ? last : start + width - 1n])
  return parts
}

function unreadableEntity({ settings }: TokenScan, { entity, token, cause }: Aborted): ScanAbortedError {
  const keyspace = keyspaceOf(entity)
  const place = keyspace === undefined ? '' : ` in the keyspace ${keyspace}`
  const error = new ScanAbortedError(
    'invalid',
    `Cassandra aborts the scan of ${settings.table} at the entity with the token ${token}${place}. It does so when one entity has more than tombstone_failure_threshold deleted or expired keys in a row, and then logs "Scanned over … tombstones": clear the keyspace, delete that partition with CQL, or lower the table's gc_grace_seconds so that compaction removes the tombstones`,
    { cause },
  )
  error.keyspace = keyspace
  return error
}
