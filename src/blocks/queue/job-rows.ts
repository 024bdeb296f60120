import { prefixEnd, text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { KeyRange, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Version } from '../../ports/key-value/version.ts'

/**
 * What a row of a queue is about. `gate`: when the next job may begin; `halt`: that the queue is paused; `used`: an idempotency key. A worker
 * watches those from `halt` to `job`.
 */
export type Part = 'dead' | 'end' | 'gate' | 'halt' | 'job' | 'used'

/** Enough until the year 10889. */
const TIME_DIGITS = 12
const ORDER_DIGITS = 4
export const PRIORITY_MAX = 9
/** The rest of a value is for the note. */
export const DATA_BYTES_MAX = 1_000_000

/** Who works on a job: the row of a process that is there for as long as the process is, and which of its workers. */
export interface Holder {
  readonly session: string
  readonly worker: string
}

/** A job as it is stored, without its data. */
export interface JobNote {
  readonly id: string
  readonly addedAt: number
  /** How often a worker has begun it. */
  readonly begun: number
  /** How often more, while everything failed. */
  readonly spared?: number
  /** For the first time, in milliseconds since 1970. */
  readonly failedAt?: number
  /** Whether it has an idempotency key. */
  readonly isOnce?: boolean
  readonly by?: Holder
  /** What it failed with first, and last. */
  readonly errors?: readonly [first: string, last: string]
  /** The span that added it, as `traceparent`. */
  readonly trace?: string
}

export interface StoredJob extends JobNote {
  readonly key: Uint8Array
  readonly version: Version
  readonly priority: number
  readonly dueAt: number
  readonly data: Uint8Array
}

export const rowKey = (queue: string, part: Part, name = ''): Uint8Array =>
  utf8(`+queue\0${queue}\0${part}\0${name}`)

export const partRange = (queue: string, part: Part): KeyRange => prefixRange(rowKey(queue, part))

/** All whose changes a worker waits for. */
export const lineRange = (queue: string): KeyRange => ({
  from: rowKey(queue, 'halt'),
  to: partRange(queue, 'job').to,
})

/** Those of a higher priority first, then in the order in which they are due. `order` tells jobs of one millisecond apart. */
export function jobKey(
  queue: string,
  job: { readonly id: string; readonly priority: number; readonly dueAt: number; readonly order?: number },
): Uint8Array {
  const { id, priority, dueAt, order = 0 } = job
  const due = Math.ceil(dueAt).toString(16).padStart(TIME_DIGITS, '0')
  const last = (order % 16 ** ORDER_DIGITS).toString(16).padStart(ORDER_DIGITS, '0')
  return rowKey(queue, 'job', `${rankOf(priority)}\0${due}${last}\0${id}`)
}

/** Where the jobs of the next lower priority begin. */
export const afterPriority = (queue: string, priority: number): Uint8Array =>
  prefixEnd(rowKey(queue, 'job', rankOf(priority)))!

const rankOf = (priority: number): string => String(PRIORITY_MAX - priority).padStart(2, '0')

/** The note as JSON, a line end, the data as the codec wrote it. */
export function encodeJob(
  { id, addedAt, begun, spared, failedAt, isOnce, by, errors, trace }: JobNote,
  data: Uint8Array,
): Uint8Array {
  const note: JobNote = {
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
  const head = utf8(`${JSON.stringify(note)}\n`)
  const bytes = new Uint8Array(head.length + data.length)
  bytes.set(head)
  bytes.set(data, head.length)
  return bytes
}

/** Undefined for rows of other parts. */
export function priorityOf(key: Uint8Array): number | undefined {
  const [, , part, rank] = text(key).split('\0')
  return part === 'job' ? PRIORITY_MAX - Number(rank) : undefined
}

export function decodeJob(row: StoredRow): StoredJob {
  const { key, version } = row
  const [, , , rank = '', due = ''] = text(key).split('\0')
  const { note, data } = decodeNote<JobNote>(row)
  const dueAt = Number.parseInt(due.slice(0, TIME_DIGITS), 16)
  return { ...note, key, version, priority: PRIORITY_MAX - Number(rank), dueAt, data }
}

/** Throws `corrupt` for a row that is not a job. */
export function decodeNote<Note extends JobNote>({
  key,
  value,
}: StoredRow): {
  readonly note: Note
  readonly data: Uint8Array
} {
  const end = value.indexOf(0x0a)
  try {
    const note = JSON.parse(text(value.subarray(0, end))) as Note
    if (typeof note.id !== 'string' || !Number.isInteger(note.begun))
      throw new Error('it has no id or attempt count')
    return { note, data: value.subarray(end + 1) }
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
