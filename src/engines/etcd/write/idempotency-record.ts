import { createHash } from 'node:crypto'
import type { Transaction } from '../../../ports/key-value/key-value-store.ts'
import { type Version, versionFromNumber } from '../../../ports/key-value/version.ts'

const FINGERPRINT_BYTES = 16
const COMMITTED = 0
/** In an encoded idempotency record, the tag byte before the sequence numbers that the commit's appends received. */
const NUMBERS = 0xfe
const FAILED = 1
const VERSION_BYTES = 8
const NUMBER_BYTES = 8
/**
 * In an encoded idempotency record, the tag byte before each earlier request whose comparisons failed. It cannot be
 * confused with an encoded version, whose first byte is 0.
 */
const OLDER = 0xff
const OLDER_HEAD_BYTES = 2
/** The maximum number of failed requests remembered per idempotency key. Beyond it, the oldest is dropped. */
const FAILED_REQUESTS_MAX = 64

/** A request whose comparisons failed, with the versions that they found. */
export interface FailedRequest {
  readonly fingerprint: Uint8Array
  readonly found: readonly Version[]
}

/**
 * The record stored for an idempotency key: the request that committed, if any, and the requests whose comparisons
 * failed (`refusals`), newest first.
 *
 * The encoding starts with the latest request's fingerprint and whether it committed. A failed request continues with
 * the versions that its comparisons found, 8 bytes each. A commit with appends continues with the tag byte 254, the
 * operation count, and each operation's sequence number, 8 bytes each. Each older failed request follows as the tag
 * byte 255, its version count, its fingerprint and its versions. A commit's version is not stored, because it equals
 * the record's etcd revision.
 */
export interface IdempotencyRecord {
  readonly committed: Uint8Array | undefined
  /**
   * One element per operation of the commit: the sequence number that an append received, or 0 for any other operation.
   * Undefined if the commit has no appends.
   */
  readonly numbers?: readonly number[] | undefined
  readonly refusals: readonly FailedRequest[]
}

export function writeRecord({ committed, numbers, refusals }: IdempotencyRecord): Uint8Array {
  const kept = refusals.slice(0, FAILED_REQUESTS_MAX)
  const [last] = kept
  const older = committed === undefined ? kept.slice(1) : kept
  const parts =
    committed === undefined
      ? [last!.fingerprint, Buffer.of(FAILED), versionBytes(last!.found)]
      : [committed, Buffer.of(COMMITTED)]
  if (numbers !== undefined) parts.push(Buffer.of(NUMBERS, numbers.length), numberBytes(numbers))
  for (const { fingerprint, found } of older) {
    parts.push(Buffer.of(OLDER, found.length), fingerprint, versionBytes(found))
  }
  return Buffer.concat(parts)
}

export function readRecord(bytes: Uint8Array): IdempotencyRecord {
  const record = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const first = record.subarray(0, FINGERPRINT_BYTES)
  const isCommitted = record[FINGERPRINT_BYTES] === COMMITTED
  let offset = FINGERPRINT_BYTES + 1
  const refusals: FailedRequest[] = []
  if (!isCommitted) {
    let count = 0
    while (
      offset + (count + 1) * VERSION_BYTES <= record.length &&
      record[offset + count * VERSION_BYTES] === 0
    )
      count++
    refusals.push({ fingerprint: first, found: readVersions(record, offset, count) })
    offset += count * VERSION_BYTES
  }
  let numbers: readonly number[] | undefined
  if (isCommitted && record[offset] === NUMBERS) {
    numbers = readNumbers(record, offset + 2, record[offset + 1]!)
    offset += 2 + numbers.length * NUMBER_BYTES
  }
  while (record[offset] === OLDER) {
    const count = record[offset + 1]!
    const versionsAt = offset + OLDER_HEAD_BYTES + FINGERPRINT_BYTES
    const fingerprint = record.subarray(offset + OLDER_HEAD_BYTES, versionsAt)
    refusals.push({ fingerprint, found: readVersions(record, versionsAt, count) })
    offset = versionsAt + count * VERSION_BYTES
  }
  return { committed: isCommitted ? first : undefined, numbers, refusals }
}

function numberBytes(numbers: readonly number[]): Uint8Array {
  const bytes = Buffer.alloc(numbers.length * NUMBER_BYTES)
  for (const [i, number] of numbers.entries()) bytes.writeDoubleBE(number, i * NUMBER_BYTES)
  return bytes
}

const readNumbers = (record: Buffer, offset: number, count: number): number[] =>
  Array.from({ length: count }, (_, i) => record.readDoubleBE(offset + i * NUMBER_BYTES))

function versionBytes(found: readonly Version[]): Uint8Array {
  const versions = Buffer.alloc(found.length * VERSION_BYTES)
  for (const [i, version] of found.entries()) versions.writeUIntBE(version, i * VERSION_BYTES + 2, 6)
  return versions
}

const readVersions = (record: Buffer, offset: number, count: number): Version[] =>
  Array.from({ length: count }, (_, i) =>
    versionFromNumber(record.readUIntBE(offset + i * VERSION_BYTES + 2, 6)),
  )

/**
 * Hashes a transaction's comparisons and operations. Identical requests get the same hash, whichever client sends them.
 */
export function fingerprintOf({ comparisons = [], ranges = [], operations }: Transaction): Uint8Array {
  const hash = createHash('sha256')
  const number = Buffer.alloc(8)
  const add = (value: number): void => {
    number.writeDoubleBE(value)
    hash.update(number)
  }
  const addBytes = (bytes: Uint8Array): void => {
    add(bytes.length)
    hash.update(bytes)
  }
  add(comparisons.length)
  for (const { key, version } of comparisons) {
    addBytes(key)
    add(version)
  }
  for (const { from, to, rows } of ranges) {
    addBytes(from)
    addBytes(to ?? Buffer.of())
    for (const { key, version } of rows) {
      addBytes(key)
      add(version)
    }
  }
  for (const operation of operations) {
    addBytes(operation.key)
    if (operation.kind === 'delete') {
      add(-1)
      continue
    }
    addBytes(operation.value)
    add(operation.ttlMs ?? 0)
    addBytes(Buffer.from(operation.lease?.id ?? ''))
    if (operation.kind === 'append') add(operation.count ?? 1)
  }
  return hash.digest().subarray(0, FINGERPRINT_BYTES)
}
