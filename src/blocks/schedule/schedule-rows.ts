import { text, utf8 } from '../../foundation/bytes.ts'
import type { ErrorDetails } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import type {
  CallOptions,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { AttemptCounts } from '../core/failure-policy.ts'

/** The number of runs in the history of each schedule. */
export const RUNS_KEPT = 50

/** The attempts of a run that has started and has not finished. `counted` includes the attempt in flight. */
export interface RunAttempts extends AttemptCounts {
  /** The number of attempts whose process lost the leadership. */
  readonly crashes?: number | undefined
  /** The error of the latest failed attempt. */
  readonly error?: string | undefined
}

/** The stored state of a schedule. All times are in milliseconds since the Unix epoch. */
export interface ScheduleState {
  /** The human-readable definition. */
  readonly when: string
  /** The due time of the unfinished run, or else of the next run; `Number.MAX_SAFE_INTEGER` if there is none. */
  readonly dueAt: number
  /** The number of finished runs. */
  readonly count: number
  /** When the attempt in flight started, if there is one. */
  readonly begunAt?: number
  readonly by?: string
  readonly attempts?: RunAttempts
  /** When the next attempt is due, after one that has failed or was snoozed. */
  readonly retryAt?: number
}

/** The stored record of a finished run. Its start, duration and process are those of the last attempt. */
export interface RunRecord {
  readonly dueAt: number
  readonly begunAt: number
  readonly durationMs: number
  readonly by: string
  /** The number of attempts, if there were several. */
  readonly attempts?: number
  /** The return value of the handler as a string, if it returned one. */
  readonly result?: string
  readonly error?: string
  readonly errorDetails?: ErrorDetails
}

export const rowKey = (
  schedule: string,
  part: 'blocked' | 'next' | 'removed' | 'run',
  name = '',
): Uint8Array => utf8(`+schedule\0${schedule}\0${part}\0${name}`)

export async function readSchedule(
  store: KeyValueStore,
  name: string,
  options?: CallOptions,
): Promise<ScheduleState | undefined> {
  return (await readScheduleRow(store, name, options)).record
}

/** Reads the stored state of a schedule. `row` holds the key and version, for a later compare-and-set. */
export async function readScheduleRow(
  store: KeyValueStore,
  name: string,
  options?: CallOptions,
): Promise<{ readonly record: ScheduleState | undefined; readonly row: Comparison }> {
  const key = rowKey(name, 'next')
  const { value, version } = await store.get(key, options)
  return { record: value && upgradeState(decode<ScheduleState>(name, value)), row: { key, version } }
}

/** Releases up to 0.8.0 did not count the attempts of a run. */
const upgradeState = (state: ScheduleState): ScheduleState =>
  state.begunAt === undefined ? state : { attempts: { counted: 1 }, ...state }

/**
 * Reads the record of run number `count`. The history is a ring buffer, so a later run may have overwritten it; that
 * run's record is then returned.
 */
export async function readRun(
  store: KeyValueStore,
  name: string,
  count: number,
  options?: CallOptions,
): Promise<{ readonly record: RunRecord | undefined; readonly row: Comparison }> {
  const key = rowKey(name, 'run', String(count % RUNS_KEPT))
  const { value, version } = await store.get(key, options)
  return { record: value && decode<RunRecord>(name, value), row: { key, version } }
}

function decode<Row extends { readonly dueAt: number }>(name: string, value: Uint8Array): Row {
  try {
    const record = JSON.parse(text(value)) as Row
    if (typeof record.dueAt !== 'number') throw new Error('it has no dueAt')
    return record
  } catch (cause) {
    const advice = 'delete the schedule with `dure schedule remove`, and declare it again'
    throw new DureError('corrupt', `a row of the schedule ${name} is malformed: ${advice}`, { cause })
  }
}

export const scheduleRow = (name: string, record: ScheduleState): Operation => ({
  kind: 'put',
  key: rowKey(name, 'next'),
  value: utf8(JSON.stringify(record)),
})

/** Returns the write that records a finished run. The history is a ring buffer, so it overwrites the oldest record. */
export const runRow = (name: string, count: number, record: RunRecord): Operation => ({
  kind: 'put',
  key: rowKey(name, 'run', String(count % RUNS_KEPT)),
  value: utf8(JSON.stringify(record)),
})

/** The most recent runs, newest first. */
export async function readRuns(
  store: KeyValueStore,
  name: string,
  options?: CallOptions,
): Promise<readonly RunRecord[]> {
  const runs: RunRecord[] = []
  for await (const { value } of store.range(prefixRange(rowKey(name, 'run')), options)) {
    runs.push(decode<RunRecord>(name, value))
  }
  return runs.sort((left, right) => right.begunAt - left.begunAt)
}

/** Reads the version of the schedule's removal marker (tombstone), which changes with each removal. */
export async function readTombstone(store: KeyValueStore, name: string): Promise<Comparison> {
  const key = rowKey(name, 'removed')
  return { key, version: (await store.get(key)).version }
}
