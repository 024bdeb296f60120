import { encodeKey, keyspacePrefix } from '../../blocks/keyspace/key-codec.ts'
import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { compactJson } from '../../foundation/json/compact-json.ts'
import { checkJsonDepth } from '../../foundation/json/json-depth.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { type Entry, parseEntryLine } from '../formats/entry-line.ts'
import type { FileRecord } from '../formats/read-records.ts'
import { BatchSender } from './batch-sender.ts'
import { type ImportTarget, plainTarget } from './import-target.ts'
import type { KeyTemplate } from './key-template.ts'
import { SeenKeys } from './seen-keys.ts'
import { stoppedImport } from './stopped-import.ts'
import { type Write, WriteQueue } from './write-queue.ts'

export interface ImportOptions {
  /** Builds each record's key. Undefined for a file from `dure export`, whose records include their keys. */
  readonly key: KeyTemplate | undefined
  /** Whether a record is a line of an export although `key` is set. Only its value is then stored. */
  readonly isExported?: (record: FileRecord['record']) => boolean
  readonly keyspace: string
  /** Maximum number of records in flight. */
  readonly concurrency: number
  /** How to write to the target keyspace. The default is for keyspaces that have a leader. */
  readonly target?: ImportTarget
  /** The TTL of every key, in place of those in an export. */
  readonly ttlMs?: number | undefined
  /** Ignores the TTLs in an export. */
  readonly dropTtls?: boolean | undefined
  /** Keeps only the first of a key's concurrent values. */
  readonly dropSiblings?: boolean | undefined
  /** Accepts records that share a key, and keeps the last of them. */
  readonly keepLast?: boolean | undefined
  /** How long to keep retrying while no write succeeds. */
  readonly patienceMs: number
  readonly onProgress?: (imported: number) => void
  readonly signal?: AbortSignal
}

export interface Imported {
  readonly records: number
  /** Number of distinct keys. Less than `records` only with `keepLast`. */
  readonly keys: number
}

/** Limits of one commit: large enough to amortize its cost, and small enough to keep several in flight. */
const BATCH_RECORDS_MAX = 64
const BATCH_BYTES_MAX = 256 << 10
/** Limits the size of the records that wait for an in-flight write of the same key. */
const WAITING_BYTES_MAX = 4 << 20

/**
 * Writes records to a keyspace concurrently. Honors the store's `retryAfterMs` and retries transient errors, which is
 * safe because writing a record is idempotent.
 *
 * Throws the first error that cannot be retried. For an unusable record, or one that repeats a key without `keepLast`,
 * it writes all earlier records and then throws `invalid` with the record's number. Every error says how many records
 * were written; its `outcome` is `failed` only if none were.
 */
export async function importRecords(
  store: KeyValueStore,
  records: AsyncIterable<FileRecord>,
  options: ImportOptions,
): Promise<Imported> {
  const { target = plainTarget(store) } = options
  const commitRecordsMax = target.commitsOneKey ? 1 : Math.min(BATCH_RECORDS_MAX, limits.commitOperationsMax)
  const batchRecordsMax =
    target.batchRecordsMax === undefined
      ? commitRecordsMax
      : Math.min(target.batchRecordsMax, options.concurrency)
  const batchesMax = Math.max(1, Math.floor(options.concurrency / batchRecordsMax))
  const queue = new WriteQueue({
    batchRecordsMax,
    batchBytesMax: BATCH_BYTES_MAX,
    partitionOf: target.partitionOf,
  })
  const sender = new BatchSender(target.write, queue, { ...options, batchesMax })
  using seen = new SeenKeys()
  let unreadable: unknown
  try {
    for await (const record of records) {
      const write = toWrite(record, target, options)
      const { key } = write.operation
      if (!seen.add(key, record.line ?? record.number) && !options.keepLast)
        throw repeatedKey(record, seen.positionOf(key), options)
      queue.add(write)
      while (queue.isDue) await sender.send()
      while (queue.waitingBytes > WAITING_BYTES_MAX) await sender.oneDone()
      options.signal?.throwIfAborted()
      if (sender.failure !== undefined) break
    }
  } catch (error) {
    unreadable = error
  }
  // Flush the queue even if a record could not be read, so that the records before it are written.
  await sender.finish()
  const failure = sender.failure ?? unreadable
  if (failure !== undefined) throw stoppedImport(failure, sender)
  return { records: sender.written, keys: seen.count }
}

const placeOf = ({ line, number }: FileRecord, position = line ?? number): string =>
  `${line === undefined ? 'record' : 'line'} ${position}`

function repeatedKey(record: FileRecord, firstPosition: number, { key }: ImportOptions): DureError {
  const found = `${placeOf(record)} has the same key as ${placeOf(record, firstPosition)}, and would replace it`
  const toKeepBoth =
    key === undefined ? 'remove one of them' : 'name more fields in --key, and delete the keys written so far'
  return new DureError('invalid', `${found}: ${toKeepBoth}, or use dure import --keep-last`)
}

function toWrite(record: FileRecord, target: ImportTarget, options: ImportOptions): Omit<Write, 'records'> {
  const { key: template, keyspace } = options
  try {
    const entry =
      template === undefined ? exportedEntry(record, keyspace) : keyedEntry(record, template, options)
    const { key, value } = entry
    const siblings = options.dropSiblings ? undefined : entry.siblings
    const exportedTtlMs = options.dropTtls ? undefined : entry.ttlMs
    const ttlMs = options.ttlMs ?? exportedTtlMs
    if (key.length > limits.keyBytesMax)
      throw new DureError(
        'invalid',
        `its key has ${key.length} bytes, at most ${limits.keyBytesMax} are accepted`,
      )
    if (value.length > limits.valueBytesMax)
      throw new DureError(
        'invalid',
        `it has ${value.length} bytes, at most ${limits.valueBytesMax} are accepted`,
      )
    target.check({ key, value, siblings, ttlMs: exportedTtlMs })
    const operation = { kind: 'put', key, value, ...(ttlMs !== undefined && { ttlMs }) } as const
    // Decode the key as Latin-1, so that different keys give different strings even if they are not valid UTF-8.
    return { key: Buffer.from(key).toString('latin1'), operation, siblings }
  } catch (error) {
    if (!(error instanceof DureError)) throw error
    throw new DureError('invalid', `${placeOf(record)}: ${error.message}`, { cause: error })
  }
}

function keyedEntry(
  { record, json }: FileRecord,
  template: KeyTemplate,
  { keyspace, isExported }: ImportOptions,
): Entry {
  if (isExported?.(record))
    return { ...parseEntryLine(record, json), key: encodeKey(keyspace, template(record, json)) }
  checkJsonDepth(json)
  const key = encodeKey(keyspace, template(record, json))
  const written = utf8(json)
  // If the record exceeds the value size limit, strip its JSON whitespace in case that makes it fit.
  return { key, value: written.length <= limits.valueBytesMax ? written : utf8(compactJson(json)) }
}

function exportedEntry({ record, json }: FileRecord, keyspace: string): Entry {
  const entry = parseEntryLine(record, json)
  return { ...entry, key: concatBytes([keyspacePrefix(keyspace), entry.key]) }
}
