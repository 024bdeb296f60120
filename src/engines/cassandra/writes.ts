import { randomBytes } from 'node:crypto'
import type { CommitResult, KeyRange } from '../../ports/key-value/key-value-store.ts'
import { absent, type Version, versionFromNumber } from '../../ports/key-value/version.ts'
import type { Call } from '../core/call.ts'
import { versionTtlSeconds } from './default-ttl.ts'
import type { ConsistencyLevel, Settings } from './options.ts'
import { primaryKeyOf, readRow, storedOf, versionOf, WHERE_KEY } from './rows.ts'
import { backOff, type Session, type Statement } from './session.ts'

export interface Write {
  readonly key: Uint8Array
  /** The value to write, or null to delete the key. */
  readonly value: Buffer | null
  readonly ttlMs?: number | undefined
}

/** Cassandra counts a TTL from the start of the current second, so one more keeps it from ending early. 0 means none. */
const ttlSeconds = (ttlMs: number | undefined): number =>
  ttlMs === undefined ? 0 : Math.ceil(ttlMs / 1_000) + 1

const WRITER_BYTES = 8
/**
 * Each row stores the ids of the calls that wrote its latest versions, up to this many. If a call's response is lost,
 * the call looks for its own id there to learn whether its write was applied.
 */
const WRITERS_MAX = 64

/**
 * Writes at most once with a lightweight transaction, if the key's version equals every value in `expected`.
 * See DESIGN.md for the steps.
 */
export async function writeConditionally(
  session: Session,
  call: Call,
  { key, value, ttlMs }: Write,
  expected: readonly Version[],
): Promise<CommitResult> {
  const { table } = session.settings
  const primaryKey = primaryKeyOf(session, key)
  const writer = randomBytes(WRITER_BYTES)
  /**
   * Reads the row with a cheap QUORUM read, which needs no Paxos round but may miss the latest write. Falls back to a
   * SERIAL read if a stale result could change the outcome.
   */
  const read = async (atLeast: number) => {
    const decided = await readRow(session, call, key, 'quorum')
    const { exists, version } = storedOf(decided)
    const willWrite = expected.every((each) => each === version) && (exists || value !== null)
    const isOvertaken = expected.some((each) => each !== absent && each < versionOf(decided))
    const isEnough = versionOf(decided) >= atLeast && (willWrite || isOvertaken)
    return isEnough ? decided : readRow(session, call, key, 'serial')
  }
  let row = await read(0)
  for (let attempt = 0; ; attempt++) {
    const { exists, version: found } = storedOf(row)
    if (expected.some((each) => each !== found)) return { committed: false, found: expected.map(() => found) }
    if (value === null && !exists) return { committed: true, version: found, existed: [false] }
    const before = versionOf(row)
    const version = versionFromNumber(before + 1)
    const earlier: Buffer[] = row?.writers ? [row.writers] : []
    const writers = Buffer.concat([writer, ...earlier]).subarray(0, WRITERS_MAX * WRITER_BYTES)
    // Only the value gets the write's TTL, so that no version repeats. An expiry leaves the version as it is, so it
    // needs a condition of its own.
    const text = `begin batch
      update ${table} using ttl ? set value = ? ${WHERE_KEY};
      update ${table} using ttl ? set version = ?, writers = ? ${WHERE_KEY} if version = ? ${exists ? 'and value != null' : ''};
      apply batch`
    const values = [
      ttlSeconds(ttlMs),
      value,
      ...primaryKey,
      versionTtlSeconds(session.defaultTtlSeconds, value === null ? 'deleted' : ttlSeconds(ttlMs)),
      version,
      writers,
      ...primaryKey,
      row?.version ?? null,
    ]
    const [response] = await session.execute(call, {
      text,
      values,
      bucket: primaryKey[0],
      level: 'quorum',
      writes: 'conditionally',
    })
    if (response!['[applied]'] === true) return { committed: true, version, existed: [exists] }

    // The update was not applied, because the row has changed: its value expired, a competing call wrote it, or an
    // earlier attempt of this call did and its response was lost. Read the row again to find out which.
    if (expected.length === 0) await backOff(call, attempt)
    row = await read(version)
    if (exists && versionOf(row) === before) continue
    const since = versionOf(row) - version
    if (since < 0 || since >= WRITERS_MAX) {
      throw call.error(
        'unavailable',
        'the key changed too often to determine whether this write was applied: read it to find out',
        { retryable: true },
      )
    }
    const taker = (row!.writers as Buffer).subarray(since * WRITER_BYTES, (since + 1) * WRITER_BYTES)
    if (taker.equals(writer)) return { committed: true, version, existed: [exists] }
    call.isOutcomeUnknown = false
    call.problem = 'concurrent writes to the key kept winning'
  }
}

/**
 * The last write timestamp issued, in microseconds. All stores of the process share it, so that writes made within one
 * millisecond keep their order.
 */
let lastMicros = 0

export function nextTimestamp(): number {
  lastMicros = Math.max(lastMicros + 1, Date.now() * 1_000)
  return lastMicros
}

/**
 * Performs a last-write-wins write, without reading first. The write's timestamp is its version, and retries reuse it.
 */
export async function writeLastWins(
  session: Session,
  call: Call,
  { key, value, ttlMs }: Write,
  level: ConsistencyLevel,
): Promise<Version> {
  const version = versionFromNumber(nextTimestamp())
  const { table } = session.settings
  const place = primaryKeyOf(session, key)
  const statement =
    value === null
      ? { text: `delete from ${table} using timestamp ? ${WHERE_KEY}`, values: [version, ...place] }
      : {
          text: `update ${table} using timestamp ? and ttl ? set value = ?, version = ? ${WHERE_KEY}`,
          values: [version, ttlSeconds(ttlMs), value, version, ...place],
        }
  await session.execute(call, { ...statement, bucket: place[0], level, writes: 'plainly' })
  return version
}

/**
 * Returns the last-write-wins statements that delete a range of keys, one for each bucket. A range tombstone also hides
 * the tombstones of single keys below it, so later scans do not count those.
 */
export function rangeDeletions(
  { table, buckets }: Settings,
  { from, to }: KeyRange,
  level: ConsistencyLevel,
): Statement[] {
  const [before, end] = to === undefined ? ['', []] : ['and key < ?', [Buffer.from(to)]]
  const text = `delete from ${table} using timestamp ? where bucket = ? and key >= ? ${before}`
  const timestamp = nextTimestamp()
  return Array.from({ length: buckets }, (_, bucket) => ({
    text,
    values: [timestamp, bucket, Buffer.from(from), ...end],
    bucket,
    level,
    writes: 'plainly',
  }))
}
