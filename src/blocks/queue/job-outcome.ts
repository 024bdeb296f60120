import { utf8 } from '../../foundation/bytes.ts'
import { type ErrorDetails, errorFromDetails } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Operation, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type AwaitOptions, awaitRange, rangeOfRow } from '../core/rows/await-row.ts'
import type { SharedWatch } from '../core/rows/shared-watch.ts'
import { encodeJson, jsonCodec } from '../keyspace/value-codec.ts'
import type { HeldJob } from './job-claimer.ts'
import { DATA_BYTES_MAX, rowKey, type StoredJob } from './job-rows.ts'

/** How long the end of a job is kept, and that of one with an idempotency key. */
const END_KEPT_MS = 60 * 60_000
const ONCE_KEPT_MS = 24 * 60 * 60_000
/** No row changes when the worker of a pending result dies, so its session is polled. */
const PENDING_POLL_MS = 1_000

/** How a job ended. At most one of `result`, `lost`, `error` and `pending` is set. */
interface JobEnd {
  readonly result?: unknown
  /** Why the result of a job that is done is not available. */
  readonly lost?: string
  /** The last error of a job that failed permanently. */
  readonly error?: string
  readonly details?: ErrorDetails | undefined
  /** A transaction has confirmed the job, and its handler has not returned yet. */
  readonly pending?: { readonly session: string; readonly token: number }
}

/** An encoded `JobEnd`. */
export type EndValue = Uint8Array

type Ended = Pick<StoredJob, 'key' | 'id' | 'isOnce'>

const endCodec = jsonCodec<JobEnd>()

/** Throws `invalid` for a result that cannot be stored. */
export function resultOf(result: unknown): EndValue {
  const value = encodeJson({ result })
  if (value.length <= DATA_BYTES_MAX) return value
  return refuseArgument(`it has ${value.length} bytes`, `at most ${DATA_BYTES_MAX} are accepted`)
}

export const lostResult = (lost: string, details?: ErrorDetails): EndValue => encodeJson({ lost, details })

export const failureOf = (error: string, details: ErrorDetails): EndValue => encodeJson({ error, details })

export function resultRow(queue: string, { id, isOnce }: Ended, value: EndValue): Operation {
  return { kind: 'put', key: rowKey(queue, 'end', id), value, ttlMs: isOnce ? ONCE_KEPT_MS : END_KEPT_MS }
}

/** Removes the job, and stores how it ended. */
export function ended(queue: string, job: Ended, value: EndValue): Operation[] {
  const operations: Operation[] = [{ kind: 'delete', key: job.key }, resultRow(queue, job, value)]
  if (!job.isOnce) return operations
  return [
    ...operations,
    { kind: 'put', key: rowKey(queue, 'used', job.id), value: utf8('{}'), ttlMs: ONCE_KEPT_MS },
  ]
}

/** What `tx.confirm` writes. The worker replaces the pending mark when the handler has returned. */
export const confirmation = (queue: string, job: HeldJob): Operation[] =>
  ended(queue, job, encodeJson({ pending: { session: job.session, token: job.version } }))

/** Whether this attempt has confirmed the job, and not yet stored a result. */
export async function isPending(context: BlockContext, queue: string, job: HeldJob): Promise<boolean> {
  return (await readEnd(context, queue, job.id))?.pending?.token === job.version
}

/** Waits for the end of a job, and retries transient errors of the store. */
export async function awaitEnd<Result>(
  context: BlockContext,
  queue: string,
  id: string,
  options?: AwaitOptions,
  shared?: SharedWatch,
): Promise<Result> {
  const key = rowKey(queue, 'end', id)
  let end: JobEnd | undefined
  const look = async (call: ReadOptions): Promise<JobEnd | undefined> => {
    const before = end?.pending
    // The session is read first: a worker stores the result before it closes its session.
    const isGone = before !== undefined && !(await context.store.get(utf8(before.session), call)).exists
    end = await readEnd(context, queue, id, call)
    if (end?.pending === undefined) return end
    if (before?.token !== end.pending.token) return look(call)
    return isGone ? { lost: 'its worker stopped after tx.confirm, before the handler returned' } : undefined
  }
  const { result, error, lost, details } = await awaitRange(context, rangeOfRow(key), options, {
    poll: look,
    listen: shared && (() => shared.listen(key)),
    pollMs: () => (end?.pending === undefined ? undefined : PENDING_POLL_MS),
    timeoutMessage: (waitMs) =>
      `the job ${id} of ${queue} has not ended within ${waitMs} ms: ask again, or check that a worker is running`,
  })
  const cause = details && errorFromDetails(details)
  if (error !== undefined)
    throw new DureError('job-failed', `the job ${id} failed permanently: ${error}`, { cause })
  if (lost === undefined) return result as Result
  throw new DureError('invalid', `the job ${id} is done, and its result could not be kept: ${lost}`, {
    cause,
  })
}

async function readEnd(
  { store }: BlockContext,
  queue: string,
  id: string,
  call?: ReadOptions,
): Promise<JobEnd | undefined> {
  const stored = await store.get(rowKey(queue, 'end', id), call)
  if (!stored.exists) return undefined
  try {
    return { ...endCodec.decode(stored.value) }
  } catch (cause) {
    throw new DureError('corrupt', `the stored result of job ${id} of ${queue} is not JSON`, { cause })
  }
}
