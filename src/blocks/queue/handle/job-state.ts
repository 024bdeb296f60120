import type { AddedLater } from '../../../foundation/added-later.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { ErrorDetails } from '../../../foundation/error-details.ts'
import type { CallOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { traceIdOf } from '../../../tracing/trace-parent.ts'
import { readDeadLetterData } from '../../core/dead-letter.ts'
import { readDebounced } from '../debounce.ts'
import type { JobRows } from '../find-job.ts'
import { decodeOutcome } from '../job-outcome.ts'
import {
  decodeJob,
  decodeMetadata,
  type FailedAttempt,
  isDue,
  isExpired,
  type JobMetadata,
  kindOf,
  type QueueRef,
  runsOf,
  type StoredJob,
  withoutLabel,
} from '../job-rows.ts'

/**
 * - `waiting`: due, and waits for a worker, a quota or the limits of its key.
 * - `delayed`: not due yet. This includes jobs that wait for a retry.
 * - `failed`: dead-lettered, or skipped by `onError`.
 * - `expired`: not started within its `expiresInMs`.
 */
export type JobPhase = 'waiting' | 'delayed' | 'running' | 'done' | 'failed' | 'cancelled' | 'expired'

export const JOB_PHASES: readonly JobPhase[] = [
  'waiting',
  'delayed',
  'running',
  'done',
  'failed',
  'cancelled',
  'expired',
]

export const hasEnded = (phase: JobPhase): boolean => JOB_PHASES.indexOf(phase) >= JOB_PHASES.indexOf('done')

/** A job at one point in time. Times are in milliseconds since 1970. */
export interface JobState<Data = unknown, Result = unknown> {
  readonly id: string
  readonly state: JobPhase
  readonly name?: string
  readonly key?: string
  /** The job's unique key, or the hash of one that has over 128 characters. Kept as long as `data`. */
  readonly uniqueKey?: string
  /** The job's data. It is kept until the job ends, and for as long as the job is a dead letter. */
  readonly data?: Data
  readonly priority?: number
  /** The number of attempts that have started and count toward the limit. */
  readonly attempts: number
  /**
   * How often the handler has started. Unlike `attempts`, it includes snoozes, shutdowns, the crashes that `crashes` allows,
   * and failures while the circuit breaker was open.
   */
  readonly runs?: AddedLater<number>
  /** The first failed attempt, and up to nine of the latest. */
  readonly failures: readonly FailedAttempt[]
  /** The latest error, or the reason of a cancellation. */
  readonly error?: string
  /** The latest error, with its stack and its causes. */
  readonly errorDetails?: ErrorDetails
  /** The latest value of `job.report`. */
  readonly progress?: unknown
  readonly result?: Result
  readonly addedAtMs?: number
  readonly dueAtMs?: number
  readonly endedAtMs?: number
  /** The id of the trace in which the job was added. Kept as long as `data`. */
  readonly trace?: string
}

/** The dependencies for reading the jobs of a queue. */
export interface QueueReader<Data> extends QueueRef {
  /**
   * Maximum number of rows to scan for a job added by an older Dure version, whose position is not recorded. By default
   * the whole queue is scanned.
   */
  readonly scannedRowsMax?: number
  /** Decodes job data as a worker does. */
  readonly read: (bytes: Uint8Array) => Promise<Data>
}

/**
 * Decodes the row of a waiting, delayed or running job. If the job is claimed, `session` identifies its worker's
 * session.
 */
export function decodeLive(row: StoredRow): {
  readonly job: StoredJob
  readonly session: string | undefined
} {
  if (kindOf(row.key) !== 'run') {
    const job = decodeJob(row)
    return { job, session: job.by?.session }
  }
  const claimed = withoutLabel(row)
  const job = decodeJob(claimed.row)
  return { job: { ...job, begun: job.begun + 1 }, session: claimed.holder.session }
}

/** Builds the state of a job from its rows. Returns undefined if it has none. */
export async function stateOf<Data, Result>(
  reader: QueueReader<Data>,
  id: string,
  { live, dead, end, checkpoint }: JobRows,
  options?: CallOptions,
): Promise<JobState<Data, Result> | undefined> {
  const state = live
    ? await liveState(reader, live, options)
    : dead
      ? await deadState(reader, dead)
      : end && endState(reader, id, end)
  if (state === undefined) return undefined
  const ended = dead && end ? endState(reader, id, end) : state
  const progress: unknown = checkpoint?.value ? JSON.parse(text(checkpoint.value)) : ended.progress
  const fields = Object.entries({ ...state, id, progress }).filter(([, value]) => value !== undefined)
  return Object.fromEntries(fields) as unknown as JobState<Data, Result>
}

/**
 * Whether the handler has completed the job with `tx.confirm`, and its worker is alive but has yet to store the result.
 */
export async function isResultPending(
  { context, queue }: QueueReader<unknown>,
  id: string,
  { live, end }: JobRows,
  options?: CallOptions,
): Promise<boolean> {
  const pending =
    live === undefined && end !== undefined ? decodeOutcome(queue, id, end.value).pending : undefined
  if (pending === undefined) return false
  if ((await context.store.get(utf8(pending.session), options)).exists) return true
  // The worker's session has ended, but the worker may have stored the result after our read. If the outcome row has
  // changed, return true so that the caller reads it again.
  return (await context.store.get(end!.key, options)).version !== end!.version
}

async function liveState<Data>(
  reader: QueueReader<Data>,
  row: StoredRow,
  options?: CallOptions,
): Promise<JobState<Data>> {
  const { context, queue } = reader
  const { job: stored, session } = decodeLive(row)
  const job =
    stored.debounce === undefined ? stored : (await readDebounced(context, queue, stored, options)).job
  const dueAt = Math.max(job.dueAt, job.debounce?.dueAt ?? 0)
  const nowMs = context.runtime.clock.wallMs()
  // A worker may claim a debounced job only to postpone it, and a claimed job may wait for a quota. Neither is an attempt.
  const isPostponed = session !== undefined && (job.debounce?.isStarted === false || job.isRecovering)
  const isRunning =
    session !== undefined && !isPostponed && (await context.store.get(utf8(session), options)).exists
  const waits = isExpired(job, nowMs) ? 'expired' : isDue({ ...job, dueAt }, nowMs) ? 'waiting' : 'delayed'
  return {
    ...(await commonState(reader, isPostponed ? { ...job, begun: job.begun - 1 } : job, job.data)),
    state: isRunning ? 'running' : waits,
    priority: job.priority,
    dueAtMs: dueAt,
  }
}

async function deadState<Data>(reader: QueueReader<Data>, row: StoredRow): Promise<JobState<Data>> {
  const { metadata, data } = decodeMetadata<JobMetadata & { readonly priority: number }>(row)
  const endedAtMs = metadata.failedAt && Math.ceil(metadata.failedAt)
  return {
    ...(await commonState(reader, metadata, data)),
    state: 'failed',
    priority: metadata.priority,
    endedAtMs,
  }
}

async function commonState<Data>(
  { read }: QueueReader<Data>,
  job: JobMetadata,
  data: Uint8Array,
): Promise<Omit<JobState<Data>, 'state'>> {
  const {
    id,
    group: key,
    begun: attempts,
    failures = [],
    errors,
    details: errorDetails,
    addedAt: addedAtMs,
  } = job
  return {
    id,
    name: job.name,
    key,
    uniqueKey: job.uniqueKey,
    data: await readDeadLetterData(data, read),
    attempts,
    runs: runsOf(job),
    failures,
    error: errors?.[1],
    errorDetails,
    addedAtMs,
    trace: traceIdOf(job.trace),
  }
}

function endState({ queue }: QueueReader<unknown>, id: string, row: StoredRow): JobState<never> {
  const { result, error, lost, details, ended, job, name, progress, runs } = decodeOutcome(
    queue,
    id,
    row.value,
  )
  const [addedAtMs, endedAtMs, attempts = 0, key, failures] = job ?? []
  return {
    id,
    state: ended ?? (error === undefined ? 'done' : 'failed'),
    name,
    key: key ?? undefined,
    attempts,
    runs: runs ?? attempts,
    failures: failures ?? [],
    error: error ?? lost,
    errorDetails: details,
    result,
    progress,
    addedAtMs,
    endedAtMs,
  }
}
