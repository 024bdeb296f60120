import type { ErrorDetails } from '../../foundation/error-details.ts'
import { isStopped, NEVER, type RunRecord, type StepRecord } from './storage/saga-rows.ts'

export interface StepState {
  readonly name: string
  /** `skipped` and `undo-skipped` mean that `run.skip` has replaced the step or its compensation. */
  readonly state:
    | 'done'
    | 'failed'
    | 'running'
    | 'skipped'
    | 'stopped'
    | 'undo-skipped'
    | 'undone'
    | 'waiting'
  readonly beganAtMs: number
  readonly endedAtMs?: number
  readonly failures: number
  /** The number of failed attempts of the step's compensation. Absent once the compensation has succeeded. */
  readonly compensationFailures?: number
  readonly error?: string
  /** The stack and the causes of `error`. */
  readonly errorDetails?: ErrorDetails
  /** When the step is retried, or its wait ends. */
  readonly dueAtMs?: number
  /**
   * The jobs that a `steps.jobs` step added. `ended` counts the finished ones, and is set only while the step waits.
   * `results` adds `idPrefix`, which an input's index completes to a job id, and the `failedIds` of up to 20 dead letters.
   */
  readonly jobs?: {
    readonly queue: string
    readonly count: number
    readonly ended?: number
    readonly idPrefix?: string
    readonly failedIds?: readonly string[]
  }
  /** The saga that a `steps.call` step started. */
  readonly child?: { readonly saga: string; readonly id: string }
  /** With `results`: what the step returned. Absent for jobs whose results exceed 1 MB in total. */
  readonly result?: unknown
}

export function stepStateOf(name: string, record: StepRecord, nowMs: number, run: RunRecord): StepState {
  const hasSagaEnded = run.endedAt !== undefined
  const { beganAt, endedAt, failures = 0, untilMs, end } = record
  const failed = end !== undefined && 'failed' in end ? end.failed : undefined
  const error = record.error ?? (failed?.details && failed.message)
  const details =
    record.undoFailures === undefined ? (failed?.details ?? record.errorDetails) : record.errorDetails
  // The timers of a compensated run stopped when it failed or was cancelled.
  const reachedMs = run.phase === 'undone' ? (run.stoppedAt ?? run.endedAt ?? nowMs) : nowMs
  const isPending = untilMs !== undefined && untilMs > reachedMs && end === undefined
  const isWaiting = isPending && !hasSagaEnded
  // The saga ended while this step was still waiting.
  const isAbandoned = isPending && hasSagaEnded && record.undo === undefined
  const stored = isAbandoned ? (failures > 0 ? 'failed' : 'undone') : stateOf(record, isWaiting)
  // The end of the saga has aborted the attempt.
  const state = stored === 'running' && hasSagaEnded && record.isAttempting ? 'stopped' : stored
  return {
    name,
    state: isStopped(run) ? stateAtStop(record, run.endedAt!) : state,
    beganAtMs: beganAt,
    ...(endedAt !== undefined && { endedAtMs: endedAt }),
    failures,
    ...(record.undoFailures !== undefined &&
      record.undo !== 'done' &&
      !isStopped(run) && { compensationFailures: record.undoFailures.count }),
    ...(error !== undefined && { error }),
    ...(details !== undefined && { errorDetails: details }),
    ...(isWaiting && untilMs !== NEVER && { dueAtMs: untilMs }),
    ...(record.child && { child: record.child }),
  }
}

function stateAtStop(record: StepRecord, stoppedAtMs: number): StepState['state'] {
  const state = stateOf(record, (record.untilMs ?? 0) > stoppedAtMs)
  return state === 'running' || state === 'waiting' ? 'stopped' : state
}

function stateOf(
  { end, undo, untilMs, failures, skipped }: StepRecord,
  isWaiting: boolean,
): StepState['state'] {
  if (undo === 'done') return skipped === 'undo' ? 'undo-skipped' : 'undone'
  if (skipped === 'step') return 'skipped'
  if (end !== undefined) return 'failed' in end ? 'failed' : 'done'
  if (isWaiting) return 'waiting'
  // A sleep does not always record its end, so one that is no longer waiting counts as done.
  return untilMs !== undefined && failures === undefined ? 'done' : 'running'
}
