import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import { type ErrorDetails, errorFromDetails } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Operation, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext, BlockRuntime } from '../core/block-context.ts'
import { type AwaitOptions, awaitRange, rangeOfRow } from '../core/rows/await-row.ts'
import type { SharedWatch } from '../core/rows/shared-watch.ts'
import { encodeJson, jsonCodec } from '../keyspace/value-codec.ts'
import type { ClaimedJob } from './claim/claim-writer.ts'
import { endDebounced } from './debounce.ts'
import { dequeue, putProgress } from './job-moves.ts'
import { DATA_BYTES_MAX, type FailedAttempt, rowKey, type StoredJob } from './job-rows.ts'

/** How long the outcome of a job is kept by default. Jobs with an idempotency key use `IDEMPOTENT_TTL_MS` instead. */
const OUTCOME_TTL_MS = 60 * 60_000
const IDEMPOTENT_TTL_MS = 24 * 60 * 60_000
/**
 * How often a caller that waits for a pending result checks whether the job's worker is still alive. Polling is needed
 * because no row of the queue changes when it dies.
 */
const PENDING_POLL_MS = 1_000

/** The stored outcome of a job. At most one of `result`, `lost`, `error` and `pending` is set. */
interface JobOutcome {
  readonly result?: unknown
  /**
   * Set if a remote worker completed the job: the fencing token of its attempt. It is used to recognize and accept a
   * retried `complete` call.
   */
  readonly token?: number
  /** Set if the job succeeded but its result is unavailable: the reason why. */
  readonly lost?: string
  /** The last error of a job that failed permanently. */
  readonly error?: string
  readonly details?: ErrorDetails | undefined
  /**
   * Set if the job was cancelled or expired. `error` is then set too, so that older Dure versions read the job as
   * failed.
   */
  readonly ended?: 'cancelled' | 'expired'
  /** The job metadata that is kept with the outcome. It is a tuple rather than an object to save storage space. */
  readonly job?: readonly [
    addedAt: number,
    endedAt: number,
    attempts: number,
    key?: string | null,
    failures?: readonly FailedAttempt[] | null,
  ]
  /**
   * Set while the result is not known yet: the handler has completed the job with `tx.confirm`, but has not returned.
   */
  readonly pending?: { readonly session: string; readonly token: number }
}

/** An encoded `JobOutcome`. */
export type EncodedOutcome = Uint8Array

type CompletedJob = Partial<StoredJob> & Pick<StoredJob, 'key' | 'id' | 'priority'>

/** Where the outcomes of a queue are stored, and for how long. */
export interface Outcomes {
  readonly runtime: BlockRuntime
  readonly queue: string
  readonly keepMs?: number | undefined
}

export const RESULT_LOST_WITH_WORKER = 'its worker stopped after tx.confirm, before the handler returned'

const ENDED = utf8('{"hasEnded":true}')
const outcomeCodec = jsonCodec<JobOutcome>()

/** Encodes a handler's result as a job outcome. Throws `invalid` for a result that cannot be stored. */
export function resultOf(result: unknown, token?: number): EncodedOutcome {
  const value = encodeJson({ result, token })
  if (value.length <= DATA_BYTES_MAX) return value
  return refuseArgument(`it has ${value.length} bytes`, `at most ${DATA_BYTES_MAX} are accepted`)
}

export const lostResult = (lost: string, details?: ErrorDetails): EncodedOutcome =>
  encodeJson({ lost, details })

export const failureOf = (error: string, details: ErrorDetails): EncodedOutcome =>
  encodeJson({ error, details })

export const cancelledOutcome = (reason: string): EncodedOutcome =>
  encodeJson({ error: reason, ended: 'cancelled' })

export const expiredOutcome = (): EncodedOutcome => encodeJson({ error: 'it expired', ended: 'expired' })

export const cancelledMessage = (id: string, reason: string): string =>
  `the job ${id} was cancelled: ${reason}`

export const expiredError = (id: string): DureError =>
  new DureError('job-expired', `the job ${id} expired: no worker started it within its expiresInMs`)

const ttlMsOf = ({ keepMs }: Outcomes, { isOnce }: CompletedJob): number =>
  Math.max(Math.ceil(keepMs ?? (isOnce ? IDEMPOTENT_TTL_MS : OUTCOME_TTL_MS)), limits.ttlMsMin)

/**
 * Returns the operation that stores a job's outcome. If the queue keeps no outcomes (`keepMs: 0`), the operation
 * deletes the outcome row instead, to remove any pending-result marker left by `tx.confirm`.
 */
export function resultRow(outcomes: Outcomes, job: CompletedJob, outcome: EncodedOutcome): Operation {
  const { runtime, queue, keepMs } = outcomes
  const key = rowKey(queue, 'end', job.id)
  if (keepMs === 0) return { kind: 'delete', key }
  const { addedAt = 0, begun = 0, group, failures } = job
  const times = [addedAt, Math.ceil(runtime.clock.wallMs()), begun] as const
  const kept: JobOutcome['job'] =
    group === undefined && failures === undefined ? times : [...times, group, failures]
  // The outcome is already encoded as JSON, so the `job` field is spliced into those bytes instead of encoding it
  // again.
  const head = utf8(`{"job":${JSON.stringify(kept)}${outcome.length > 2 ? ',' : ''}`)
  return { kind: 'put', key, value: concatBytes([head, outcome.subarray(1)]), ttlMs: ttlMsOf(outcomes, job) }
}

/** Stores the outcome for the saga that waits for the job, if there is one. */
export const callbackRows = (
  { queue }: Outcomes,
  { callback }: CompletedJob,
  value: EncodedOutcome,
): Operation[] =>
  callback === undefined ? [] : [{ kind: 'put', key: rowKey(queue, 'callback', callback), value }]

/**
 * Returns the operations that end a job, successfully or not, and store its outcome. They also start the TTL of the
 * job's idempotency key.
 */
export function completionOperations(
  outcomes: Outcomes,
  job: CompletedJob,
  value: EncodedOutcome,
): Operation[] {
  const { runtime, queue, keepMs } = outcomes
  const operations = dequeue(runtime, queue, job)
  if (keepMs !== 0) operations.push(resultRow(outcomes, job, value))
  operations.push(...callbackRows(outcomes, job, value))
  if (job.isOnce)
    operations.push({
      kind: 'put',
      key: rowKey(queue, 'used', job.id),
      value: ENDED,
      ttlMs: IDEMPOTENT_TTL_MS,
    })
  else if (job.isMoved) operations.push({ kind: 'delete', key: rowKey(queue, 'used', job.id) })
  operations.push(...endProgress(outcomes, job))
  if (job.debounce !== undefined) operations.push(...endDebounced(queue, job.debounce))
  return operations
}

/** Makes the progress of a job expire with its outcome. */
export function endProgress(outcomes: Outcomes, job: CompletedJob): Operation[] {
  const { queue, keepMs } = outcomes
  if (job.progress !== undefined && keepMs !== 0) return putProgress(queue, job, ttlMsOf(outcomes, job))
  const hasRow = job.progress !== undefined || job.hasProgress
  return hasRow ? [{ kind: 'delete', key: rowKey(queue, 'checkpoint', job.id) }] : []
}

/**
 * Builds the operations with which `tx.confirm` completes a job. They mark its result as pending, and the worker stores
 * the real result when the handler has returned.
 */
export const confirmation = (outcomes: Outcomes, job: ClaimedJob): Operation[] =>
  completionOperations(
    { ...outcomes, keepMs: outcomes.keepMs || undefined },
    job,
    encodeJson({ pending: { session: job.session, token: job.version } }),
  )

/** Whether this attempt has completed the job with `tx.confirm`, and has not stored a result yet. */
export async function isPending(context: BlockContext, queue: string, job: ClaimedJob): Promise<boolean> {
  return (await readOutcome(context, queue, job.id))?.pending?.token === job.version
}

/** Waits for the outcome of a job, and retries transient errors of the store. */
export async function awaitResult<Result>(
  context: BlockContext,
  queue: string,
  id: string,
  options?: AwaitOptions,
  shared?: SharedWatch,
): Promise<Result> {
  const key = rowKey(queue, 'end', id)
  let outcome: JobOutcome | undefined
  const poll = async (call: ReadOptions): Promise<JobOutcome | undefined> => {
    const before = outcome?.pending
    // Check the worker's session first, and read the outcome second. A worker stores the result before closing its
    // session. So if the session is gone and the result is still pending, the result will never arrive.
    const isGone = before !== undefined && !(await context.store.get(utf8(before.session), call)).exists
    outcome = await readOutcome(context, queue, id, call)
    if (outcome?.pending === undefined) return outcome
    if (before?.token !== outcome.pending.token) return poll(call)
    return isGone ? { lost: RESULT_LOST_WITH_WORKER } : undefined
  }
  const { result, error, lost, details, ended } = await awaitRange(context, rangeOfRow(key), options, {
    poll,
    listen: shared && (() => shared.listen(key)),
    pollMs: () => (outcome?.pending === undefined ? undefined : PENDING_POLL_MS),
    timeoutMessage: (waitMs) =>
      `the job ${id} of ${queue} has not finished within ${waitMs} ms: call result() again, or check that a worker is running`,
  })
  if (ended === 'cancelled') throw new DureError('job-cancelled', cancelledMessage(id, error!))
  if (ended === 'expired') throw expiredError(id)
  const cause = details && errorFromDetails(details)
  if (error !== undefined)
    throw new DureError('job-failed', `the job ${id} failed permanently: ${error}`, { cause })
  if (lost === undefined) return result as Result
  throw new DureError('invalid', `the job ${id} is done, and its result could not be kept: ${lost}`, {
    cause,
  })
}

async function readOutcome(
  { store }: BlockContext,
  queue: string,
  id: string,
  call?: ReadOptions,
): Promise<JobOutcome | undefined> {
  const stored = await store.get(rowKey(queue, 'end', id), call)
  return stored.value && decodeOutcome(queue, id, stored.value)
}

export function decodeOutcome(queue: string, id: string, value: Uint8Array): JobOutcome {
  try {
    return { ...outcomeCodec.decode(value) }
  } catch (cause) {
    throw new DureError('corrupt', `the stored result of job ${id} of ${queue} is not JSON`, { cause })
  }
}
