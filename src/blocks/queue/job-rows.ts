import { prefixEnd, text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyRange, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Version } from '../../ports/key-value/version.ts'

/**
 * The key part that gives the kind of a row:
 * - `dead`: a dead letter.
 * - `end`: the outcome of a job.
 * - `gate`: the rate limiter, which stores the earliest time of the next claim.
 * - `halt`: exists while the queue is paused.
 * - `job`: a job that is waiting, delayed or running.
 * - `used`: an idempotency key.
 */
export type RowKind = 'dead' | 'end' | 'gate' | 'halt' | 'job' | 'used'

/** Hexadecimal digits of the due time in a key, enough until the year 10889. */
const TIME_DIGITS = 12
const ORDER_DIGITS = 4
export const PRIORITY_MAX = 9
/** Leaves room for the metadata within the store's limit on the size of a value. */
export const DATA_BYTES_MAX = 1_000_000

/**
 * Identifies the worker that has claimed a job. `session` is the key of a row that exists while its process is alive.
 */
export interface Holder {
  readonly session: string
  readonly worker: string
}

/** The metadata of a job. It is stored as JSON, so the field names are fixed. */
export interface JobMetadata {
  readonly id: string
  readonly addedAt: number
  /** The number of attempts that were started and count toward the limit. */
  readonly begun: number
  /** The number of further attempts, which failed while the circuit breaker was open. */
  readonly spared?: number
  /** The time of the first failure, in milliseconds since 1970. */
  readonly failedAt?: number
  /** Whether it has an idempotency key. */
  readonly isOnce?: boolean
  readonly by?: Holder
  /** The errors of the first and the latest failed attempt. */
  readonly errors?: readonly [first: string, last: string]
  /** The span that added it, as `traceparent`. */
  readonly trace?: string
}

export interface StoredJob extends JobMetadata {
  readonly key: Uint8Array
  readonly version: Version
  readonly priority: number
  readonly dueAt: number
  readonly data: Uint8Array
}

export const rowKey = (queue: string, kind: RowKind, name = ''): Uint8Array =>
  utf8(`+queue\0${queue}\0${kind}\0${name}`)

export const partRange = (queue: string, kind: RowKind): KeyRange => prefixRange(rowKey(queue, kind))

/** The rows that an idle worker watches: the pause flag and the jobs. */
export const watchedRange = (queue: string): KeyRange => ({
  from: rowKey(queue, 'halt'),
  to: partRange(queue, 'job').to,
})

/** Keys sort by priority, the highest first, and then by due time. `order` sorts the jobs of one millisecond. */
export function jobKey(
  queue: string,
  job: { readonly id: string; readonly priority: number; readonly dueAt: number; readonly order?: number },
): Uint8Array {
  const { id, priority, dueAt, order = 0 } = job
  const due = Math.ceil(dueAt).toString(16).padStart(TIME_DIGITS, '0')
  const last = (order % 16 ** ORDER_DIGITS).toString(16).padStart(ORDER_DIGITS, '0')
  return rowKey(queue, 'job', `${rankOf(priority)}\0${due}${last}\0${id}`)
}

/** The first key after all jobs of this priority. */
export const afterPriority = (queue: string, priority: number): Uint8Array =>
  prefixEnd(rowKey(queue, 'job', rankOf(priority)))!

const rankOf = (priority: number): string => String(PRIORITY_MAX - priority).padStart(2, '0')

/** The value of a job row: the metadata as JSON, a newline, and the encoded data. */
export function encodeJob(
  { id, addedAt, begun, spared, failedAt, isOnce, by, errors, trace }: JobMetadata,
  data: Uint8Array,
): Uint8Array {
  const metadata: JobMetadata = {
    id,
    addedAt,
    begun,
    ...(spared && { spared }),
    ...(failedAt && { failedAt }),
    ...(isOnce && { isOnce }),
    ...(by && { by }),
    ...(errors && { errors }),
    ...(trace && { trace }),
  }
  const head = utf8(`${JSON.stringify(metadata)}\n`)
  const bytes = new Uint8Array(head.length + data.length)
  bytes.set(head)
  bytes.set(data, head.length)
  return bytes
}

/** Returns undefined if the key is not that of a job. */
export function priorityOf(key: Uint8Array): number | undefined {
  const [, , kind, rank] = text(key).split('\0')
  return kind === 'job' ? PRIORITY_MAX - Number(rank) : undefined
}

export function decodeJob(row: StoredRow): StoredJob {
  const { key, version } = row
  const [, , , rank = '', due = ''] = text(key).split('\0')
  const { metadata, data } = decodeMetadata<JobMetadata>(row)
  const dueAt = Number.parseInt(due.slice(0, TIME_DIGITS), 16)
  return { ...metadata, key, version, priority: PRIORITY_MAX - Number(rank), dueAt, data }
}

/** Throws `corrupt` for a row that is not a job. */
export function decodeMetadata<Metadata extends JobMetadata>({
  key,
  value,
}: StoredRow): {
  readonly metadata: Metadata
  readonly data: Uint8Array
} {
  const end = value.indexOf(0x0a)
  try {
    const metadata = JSON.parse(text(value.subarray(0, end))) as Metadata
    if (typeof metadata.id !== 'string' || !Number.isInteger(metadata.begun))
      throw new Error('it has no id or attempt count')
    return { metadata, data: value.subarray(end + 1) }
  } catch (cause) {
    const message = `the row ${JSON.stringify(text(key))} is not a job: something other than Dure wrote it`
    throw new DureError('corrupt', message, { cause })
  }
}

/** For scans that must continue past a malformed row. */
export function decodeJobOrError(row: StoredRow): StoredJob | DureError {
  try {
    return decodeJob(row)
  } catch (error) {
    if (error instanceof DureError) return error
    throw error
  }
}
