import { encodeKey } from '../../blocks/keyspace/key-codec.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkJsonDepth } from '../../foundation/json-depth.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { compactJson } from '../output/compact-json.ts'
import type { KeyTemplate } from '../parse/key-template.ts'
import { BatchSender } from './batch-sender.ts'
import { KeyCounter } from './key-counter.ts'
import type { FileRecord } from './read-records.ts'
import { stoppedImport } from './stopped-import.ts'
import { WriteQueue } from './write-queue.ts'

export interface ImportOptions {
  readonly key: KeyTemplate
  readonly keyspace: string
  /** Maximum number of records in flight. */
  readonly concurrency: number
  /** The keyspace cannot change several keys in one commit. */
  readonly isLeaderless?: boolean
  /** How long to keep retrying while no write succeeds. */
  readonly patienceMs: number
  readonly onProgress?: (imported: number) => void
  readonly signal?: AbortSignal
}

export interface Imported {
  readonly records: number
  /** Number of distinct keys. Less than `records` if some records share a key. */
  readonly keys: number
  /** Whether `keys` was counted, not estimated from a sample. */
  readonly isExact: boolean
}

/** Limits of one commit: large enough to amortize its cost, and small enough to keep several in flight. */
const BATCH_RECORDS_MAX = 64
const BATCH_BYTES_MAX = 256 << 10
/** Limits the size of the records that wait for an in-flight write of the same key. */
const WAITING_BYTES_MAX = 4 << 20

/**
 * Writes records to a keyspace concurrently. If several have the same key, the last one wins. Honors the store's
 * `retryAfterMs` and retries transient errors, which is safe because writing a record is idempotent.
 *
 * Errors: the first error that cannot be retried, or `invalid` with the number of a record that cannot be written, in
 * which case all earlier records are written. The message says how many were written, and the outcome is `failed`
 * only if none was.
 */
export async function importRecords(
  store: KeyValueStore,
  records: AsyncIterable<FileRecord>,
  options: ImportOptions,
): Promise<Imported> {
  const batchRecordsMax =
    store.guarantees.commit === 'key' || options.isLeaderless
      ? 1
      : Math.min(BATCH_RECORDS_MAX, limits.commitOperationsMax)
  const batchesMax = Math.max(1, Math.floor(options.concurrency / batchRecordsMax))
  const queue = new WriteQueue({ batchRecordsMax, batchBytesMax: BATCH_BYTES_MAX })
  const sender = new BatchSender(store, queue, { ...options, batchesMax })
  const counter = new KeyCounter()
  let unreadable: unknown
  try {
    for await (const record of records) {
      const { name, operation } = toWrite(record, options.key, options.keyspace)
      counter.add(name)
      queue.add(name, operation)
      while (queue.isFull) await sender.send()
      while (queue.waitingBytes > WAITING_BYTES_MAX) await sender.oneDone()
      options.signal?.throwIfAborted()
      if (sender.failure !== undefined) break
    }
  } catch (error) {
    unreadable = error
  }
  // Also after an unreadable record, so that the records before it are written.
  await sender.finish()
  const failure = sender.failure ?? unreadable
  if (failure !== undefined) throw stoppedImport(failure, sender)
  return { records: sender.written, keys: counter.keys, isExact: counter.isExact }
}

function toWrite({ record, json, number }: FileRecord, template: KeyTemplate, keyspace: string) {
  try {
    checkJsonDepth(json)
    const name = template(record, json)
    const key = encodeKey(keyspace, name)
    const written = utf8(json)
    // Remove whitespace before rejecting a record as too large.
    const value = written.length <= limits.valueBytesMax ? written : utf8(compactJson(json))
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
    return { name, operation: { kind: 'put', key, value } as const }
  } catch (error) {
    if (!(error instanceof DureError)) throw error
    throw new DureError('invalid', `record ${number}: ${error.message}`, { cause: error })
  }
}
