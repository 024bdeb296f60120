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
  /** Records on their way at once. */
  readonly concurrency: number
  /** The keyspace cannot change several keys in one commit. */
  readonly isLeaderless?: boolean
  /** How long to try again while nothing at all gets through. */
  readonly patienceMs: number
  readonly onProgress?: (imported: number) => void
  readonly signal?: AbortSignal
}

export interface Imported {
  readonly records: number
  /** Fewer than records when several have the same key. */
  readonly keys: number
  /** Whether `keys` was counted, not estimated from a sample. */
  readonly isExact: boolean
}

/** What one commit carries: enough to share its cost, few enough to keep several on their way. */
const BATCH_RECORDS_MAX = 64
const BATCH_BYTES_MAX = 256 << 10
/** Of records that wait for an earlier one with the same key. */
const WAITING_BYTES_MAX = 4 << 20

/**
 * Writes records into a keyspace, many at once; of several with one key the last one stays. Waits as long as the store asks to,
 * and tries again what may be tried again: writing the same record twice does no harm.
 *
 * Errors: the first one that a retry does not help, or `invalid` with the number of a record that cannot be written; the records
 * before that one are written. The message says how many are, and the outcome is `failed` only when none is.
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
  // Also after a record that cannot be read: those before it are written.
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
    // Blanks between its parts make no record too large.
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
