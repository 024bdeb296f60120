import { concatBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Operation, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import { type JobSettings, withJobSettings } from '../../core/job-settings.ts'
import { type Moment, nextMoment } from '../job-id.ts'
import { digitsOf, type JobContent, type JobHistory, type QueueRef, rowKey } from '../job-rows.ts'

export const END_STATES = ['done', 'failed', 'cancelled', 'expired'] as const
export type EndState = (typeof END_STATES)[number]

/** Larger data, and a larger copy of the outcome, get a row of their own. */
export const INLINE_BYTES_MAX = 8 << 10
/** A part may be written before its record, and must not expire before it. */
const PART_SLACK_MS = 60_000
const TIME_DIGITS = 12
const NEWLINE = utf8('\n')
const EMPTY = new Uint8Array()

export type Part = 'data' | 'outcome'

/** What a record adds to the outcome of its job. It is stored as JSON, so the field names are fixed. */
interface RecordHead extends JobSettings {
  readonly id: string
  readonly priority: number
  readonly group?: string | undefined
  readonly uniqueKey?: string | undefined
  readonly startedAt?: number | undefined
  readonly trace?: string | undefined
  /** What is stored in `archive-part` rows. */
  readonly parts?: readonly Part[] | undefined
}

export interface JobRecord {
  /** The name of the record's row. The job's outcome and its dead letter refer to the record by it. */
  readonly name: string
  readonly head: RecordHead
  /** A copy of the outcome, if the job has an idempotency key. Empty otherwise, or if it is a part. */
  readonly outcome: Uint8Array
  readonly data: Uint8Array
}

type RecordedJob = Partial<JobContent> & Pick<JobContent, 'id' | 'priority'>

/** The `history` that applies to a job. A process without that option follows the job's producer. */
export const historyOf = ({ history }: QueueRef, job: Pick<JobContent, 'history'>): JobHistory | undefined =>
  history ?? job.history

/** The moment under which a job is recorded if it ends now, or undefined if it gets no record. */
export const endingOf = (ref: QueueRef, job: Pick<JobContent, 'history'>): Moment | undefined =>
  historyOf(ref, job) && nextMoment(ref.context.runtime)

/** The records of one state sort by the time at which their jobs ended. */
export const recordName = (state: EndState, { atMs, order }: Moment, id: string): string =>
  `${state}/${digitsOf(atMs, 16, TIME_DIGITS)}${digitsOf(order, 16, 4)}/${id}`

/** The part of a record's name by which the records of all states are merged. */
export const orderOf = (name: string): string => name.slice(name.indexOf('/') + 1)

export const endedAtOf = (name: string): number => Number.parseInt(orderOf(name).slice(0, TIME_DIGITS), 16)

/** The moment that `recordName` has encoded. */
export const momentOf = (name: string): Moment => ({
  atMs: endedAtOf(name),
  order: Number.parseInt(orderOf(name).slice(TIME_DIGITS).split('/', 1)[0]!, 16),
})

export const nameOfRecord = (key: Uint8Array): string => text(key.subarray(key.lastIndexOf(0) + 1))

export const partKey = (queue: string, name: string, part: Part): Uint8Array =>
  rowKey(queue, 'archive-part', `${part}/${name}`)

/** Returns the operations that store a record. The first one writes its own row, and the others its parts. */
export function putRecord(
  queue: string,
  name: string,
  job: RecordedJob,
  { outcome, ttlMs }: { readonly outcome: Uint8Array; readonly ttlMs: number },
): Operation[] {
  const { id, priority, group, uniqueKey, startedAt, trace, isOnce, data = EMPTY } = job
  // The next job with the same idempotency key overwrites the outcome's own row.
  const values = { data, outcome: isOnce ? outcome : EMPTY }
  const parts = (['data', 'outcome'] as const).filter((part) => values[part].length > INLINE_BYTES_MAX)
  const inline = (part: Part): Uint8Array => (parts.includes(part) ? EMPTY : values[part])
  const head: RecordHead = { id, priority, group, uniqueKey, startedAt, trace, parts: parts[0] && parts }
  const line = utf8(`${JSON.stringify(withJobSettings(head, job))}\n`)
  const value = concatBytes([line, inline('outcome'), NEWLINE, inline('data')])
  const operations: Operation[] = [{ kind: 'put', key: rowKey(queue, 'archive', name), value, ttlMs }]
  for (const part of parts)
    operations.push({
      kind: 'put',
      key: partKey(queue, name, part),
      value: values[part],
      ttlMs: Math.min(ttlMs + PART_SLACK_MS, limits.ttlMsMax),
    })
  return operations
}

/** Returns the operations that delete a record with its parts. It needs no read. */
export const deleteRecord = (queue: string, name: string): Operation[] =>
  [rowKey(queue, 'archive', name), partKey(queue, name, 'data'), partKey(queue, name, 'outcome')].map(
    (key) => ({ kind: 'delete', key }),
  )

/** Throws `corrupt` for a row that is not a record. */
export function decodeRecord({ key, value }: Pick<StoredRow, 'key' | 'value'>): JobRecord {
  const name = nameOfRecord(key)
  const first = value.indexOf(0x0a)
  const second = value.indexOf(0x0a, first + 1)
  try {
    const head = JSON.parse(text(value.subarray(0, first))) as RecordHead
    if (typeof head.id !== 'string' || second === -1) throw new Error('it has no id or no data')
    return { name, head, outcome: value.subarray(first + 1, second), data: value.subarray(second + 1) }
  } catch (cause) {
    const message = `the record ${JSON.stringify(name)} is malformed: something other than Dure wrote it`
    throw new DureError('corrupt', message, { cause })
  }
}

export const idOfRecord = (name: string): string => orderOf(orderOf(name))

/** Reads which record an outcome belongs to. That is its first field, so its result need not be parsed. */
export const belongsTo = (outcome: Uint8Array | undefined, name: string): boolean => {
  const start = outcomeStartOf(name)
  return outcome !== undefined && start.equals(outcome.subarray(0, start.length))
}

const UNLISTED_START = Buffer.from('{"isUnlisted":true,')

/** Turns an outcome that `belongsTo` a record into one that is kept only for callers who know its job. */
export const withoutRecord = (outcome: Uint8Array, name: string): Uint8Array =>
  Buffer.concat([UNLISTED_START, outcome.subarray(outcomeStartOf(name).length)])

export const isUnlisted = (outcome: Uint8Array): boolean =>
  UNLISTED_START.equals(outcome.subarray(0, UNLISTED_START.length))

const outcomeStartOf = (name: string): Buffer => Buffer.from(`{"record":${JSON.stringify(name)},`)
