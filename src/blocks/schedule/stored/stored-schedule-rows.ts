import { concatBytes, equalBytes, text, utf8 } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'
import { described } from '../../../foundation/text/described.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type {
  CallOptions,
  Comparison,
  KeyValueStore,
  Operation,
  Stored,
} from '../../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'
import type { JobSettings } from '../../core/job-settings.ts'
import { parseRow } from '../../core/rows/parse-row.ts'
import type { Timing } from '../due-times.ts'
import { NEVER, type Progress, type Timetable } from '../occurrences.ts'
import type { ScheduledQueue } from './scheduled-queue.ts'

/** The maximum length of a schedule id. The id plus a timestamp must fit into the idempotency key of a job. */
const ID_CHARACTERS_MAX = 100
/** How many schedules are read at once. Each has two rows, and all rows of a page must fit into one request. */
export const SCHEDULES_PER_PAGE = limits.commitOperationsMax / 2
export const TIME_DIGITS = 12
const TIMER = /^[^\0]*\0[^\0]*\0[^\0]*\0([\da-f]{12})\0([^\0]+)$/

/** The settings that `schedules.put` stores. They are stored as JSON, so the fields must not be renamed. */
export interface Settings extends Timing, JobSettings {
  readonly overlap: 'allow' | 'skip'
  readonly spreadMs: number
  readonly priority: number
  readonly key?: string | undefined
  readonly expiresInMs?: number | undefined
}

export interface Definition extends Timetable {
  readonly settings: Settings
  readonly data: Uint8Array
}

/** All times are nominal occurrence times, before the delay that `spreadMs` adds. */
export interface State extends Progress {
  readonly isPaused?: boolean | undefined
  readonly lastJobId?: string | undefined
  /** The latest job of `runNow`, until an occurrence adds a job. */
  readonly manualJobId?: string | undefined
  /**
   * The occurrences up to `untilAt` were missed, and run one after another. The latest job was added at `addedAt`, and
   * had not ended at `checkedAt`.
   */
  readonly backlog?:
    | { readonly untilAt: number; readonly addedAt: number; readonly checkedAt: number }
    | undefined
  /** `fired` counts the occurrences that added a job. `skipped` counts those skipped because of `overlap: 'skip'`. */
  readonly fired?: number | undefined
  readonly skipped?: number | undefined
}

/** The rows of one schedule, from one snapshot. */
export interface ScheduleRows {
  readonly id: string
  readonly definition: Definition | undefined
  readonly state: State | undefined
  /**
   * The decoding error, if the schedule's definition row or state row is malformed. `definition` or `state`,
   * respectively, is then undefined.
   */
  readonly error: unknown
  /** Commit conditions that hold only while the schedule's definition row and state row are unchanged. */
  readonly comparisons: readonly Comparison[]
}

/** A row that tells the workers to check a schedule at a given time. */
export interface Timer {
  readonly id: string
  readonly atMs: number
}

export const definitionKey = (queue: ScheduledQueue, id: string): Uint8Array => queue.rowKey('cron', id)
export const stateKey = (queue: ScheduledQueue, id: string): Uint8Array => queue.rowKey('cron-state', id)
export const scheduleKeys = (queue: ScheduledQueue, id: string): Uint8Array[] => [
  definitionKey(queue, id),
  stateKey(queue, id),
]
export const timerKey = (queue: Pick<ScheduledQueue, 'rowKey'>, { id, atMs }: Timer): Uint8Array =>
  queue.rowKey('cron-timer', `${atMs.toString(16).padStart(TIME_DIGITS, '0')}\0${id}`)

/** Returns undefined for a malformed key. */
export function timerOf(key: Uint8Array): Timer | undefined {
  const found = TIMER.exec(text(key))
  return found === null ? undefined : { id: found[2]!, atMs: Number.parseInt(found[1]!, 16) }
}

export function checkScheduleId(id: string): void {
  const isText = typeof id === 'string' && id !== '' && !id.includes('\0') && id.isWellFormed()
  if (isText && id.length <= ID_CHARACTERS_MAX) return
  refuseArgument(
    `the id of the schedule is ${described(id)}`,
    `use a string of 1 to ${ID_CHARACTERS_MAX} characters (convert a number with String(…))`,
  )
}

/** How long after each occurrence the schedule fires. It depends only on the id and on `spreadMs`. */
export const offsetOf = (id: string, { spreadMs }: Settings): number =>
  Math.floor(((checksum(utf8(id)) >>> 0) / 2 ** 32) * spreadMs)

/** The timer for the next occurrence. Undefined if the schedule is paused, or has no further occurrence. */
export function timerFor(id: string, settings: Settings, { dueAt, isPaused }: State): Timer | undefined {
  const atMs = dueAt + offsetOf(id, settings)
  return isPaused || atMs >= NEVER ? undefined : { id, atMs }
}

export const putDefinition = (
  queue: ScheduledQueue,
  id: string,
  { settings, firstAt, overdue, data }: Definition,
): Operation => ({
  kind: 'put',
  key: definitionKey(queue, id),
  value: concatBytes([utf8(`${JSON.stringify({ settings, firstAt, overdue })}\n`), data]),
})

export const putState = (queue: ScheduledQueue, id: string, state: State): Operation => ({
  kind: 'put',
  key: stateKey(queue, id),
  value: utf8(JSON.stringify(state)),
})

/** Returns the operation that writes the timer's row, or an empty list if `timer` is undefined. */
export const putTimer = (queue: ScheduledQueue, timer: Timer | undefined): Operation[] =>
  timer === undefined ? [] : [{ kind: 'put', key: timerKey(queue, timer), value: new Uint8Array() }]

export const deleteRows = (queue: ScheduledQueue, id: string): Operation[] =>
  scheduleKeys(queue, id).map((key) => ({ kind: 'delete', key }))

export const isSameDefinition = (left: Definition, right: Definition): boolean =>
  JSON.stringify(left.settings) === JSON.stringify(right.settings) && equalBytes(left.data, right.data)

/** Reads up to `SCHEDULES_PER_PAGE` schedules. */
export async function readSchedules(
  store: KeyValueStore,
  queue: ScheduledQueue,
  ids: readonly string[],
  options?: CallOptions,
): Promise<ScheduleRows[]> {
  if (ids.length === 0) return []
  const stored = await getMany(
    store,
    ids.flatMap((id) => scheduleKeys(queue, id)),
    options,
  )
  return ids.map((id, at) => decodeSchedule(queue, id, stored.slice(2 * at, 2 * at + 2)))
}

/** Decodes the rows with the keys of `scheduleKeys`. */
export function decodeSchedule(queue: ScheduledQueue, id: string, stored: readonly Stored[]): ScheduleRows {
  const keys = scheduleKeys(queue, id)
  let error: unknown
  const decode = <Row>(at: number, parse: (key: Uint8Array, value: Uint8Array) => Row): Row | undefined => {
    const { value } = stored[at]!
    try {
      return value && parse(keys[at]!, value)
    } catch (thrown) {
      error = thrown
      return undefined
    }
  }
  const [definition, state] = [decode(0, decodeDefinition), decode(1, decodeState)]
  const comparisons = keys.map((key, at) => ({ key, version: stored[at]!.version }))
  return { id, definition, state, error, comparisons }
}

const isTime = (ms: number): boolean => Number.isSafeInteger(ms) && ms >= 0

function decodeDefinition(key: Uint8Array, value: Uint8Array): Definition {
  const end = value.indexOf(0x0a)
  const { settings, firstAt, overdue } = parseRow<Definition>(
    key,
    value.subarray(0, Math.max(end, 0)),
    (row) => typeof row.settings.when === 'string' && isTime(row.settings.spreadMs) && isTime(row.firstAt),
  )
  return { settings, firstAt, overdue, data: value.subarray(end + 1) }
}

const decodeState = (key: Uint8Array, value: Uint8Array): State =>
  parseRow<State>(key, value, ({ when, dueAt }) => typeof when === 'string' && isTime(dueAt))
