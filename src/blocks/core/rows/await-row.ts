import { concatBytes } from '../../../foundation/bytes.ts'
import { checkNames, type Names } from '../../../foundation/check-names.ts'
import { DureError } from '../../../foundation/errors.ts'
import { described } from '../../../foundation/text/described.ts'
import type { Cursor } from '../../../ports/key-value/cursor.ts'
import type { KeyRange, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import type { Change } from '../../../ports/key-value/watch.ts'
import { BackgroundTask } from '../background-task.ts'
import {
  aborted,
  type BlockContext,
  type BlockRuntime,
  backoffTimers,
  unlessAborted,
} from '../block-context.ts'
import { isTransient } from '../classify-error.ts'
import { errorText } from '../error-text.ts'
import { monitorOf } from '../monitor.ts'
import { retry } from '../retry.ts'
import type { Listener } from './shared-watch.ts'
import { waitForChange } from './wait-for-change.ts'

export interface AwaitOptions {
  /** Maximum time to wait for a worker to produce the result. There is no limit by default; 0 checks once. */
  readonly waitMs?: number
  /** Aborts the wait. */
  readonly signal?: AbortSignal
}

const awaitNames: Names<AwaitOptions> = { waitMs: true, signal: true }

/**
 * Maximum time between two reads of the awaited row. Polling is a fallback in case the watch ends without reporting a
 * change.
 */
const POLL_INTERVAL_MS = 60_000
/**
 * How long to wait for this process to produce the awaited value (`localValue`) before reading the store. The wait is
 * bounded because another process may have taken over the work. It is not shorter because a busy store slows all work,
 * and would then get a watch for each caller on top.
 */
const LOCAL_VALUE_WAIT_MS = 2_000

/** The error that holds up awaited work. */
export interface Failure {
  readonly error: unknown
  /** Names the failing work, if it is other work that the awaited one waits for. */
  readonly work?: string | undefined
  /** False if the retries have ended, so that the work waits for an operator. */
  readonly isRetried: boolean
}

interface AwaitHooks<Value> {
  readonly poll: (call: ReadOptions) => Promise<Value | undefined>
  /** Builds the message of the `not-acquired` error that is thrown after `waitMs`. */
  readonly timeoutMessage: (waitMs: number) => string | Promise<string>
  /** May return the `cause` of that error. It is called after `timeoutMessage`. */
  readonly timeoutCause?: () => unknown
  /** Tells a stalled test whether a failure holds up the awaited work. By default that is `timeoutCause`, which is being retried. */
  readonly findFailure?: () => Promise<Failure | undefined>
  /** Resolves to the awaited value if this process itself writes it, which saves reading and watching the store. */
  readonly localValue?: Promise<Value | undefined> | undefined
  /** If the value cannot appear without a change after this cursor, the wait begins there, without a first read. */
  readonly missingAt?: Cursor | undefined
  /** Changes for which this returns false cause no read. It does not apply with `listen`. */
  readonly isRelevant?: (change: Change) => boolean
  /** May return the awaited value from the first relevant change after `missingAt`, which saves the read. */
  readonly valueIn?: (change: Change) => Value | undefined
  /** Subscribes to a watch that is shared with other callers, instead of opening a new one. */
  readonly listen?: (() => Listener) | undefined
  /**
   * May return a shorter time to wait before the next read. Use it if the awaited value also depends on rows outside
   * the watched range.
   */
  readonly pollMs?: () => number | undefined
  /** May return the delay after which the awaited value changes without any write. */
  readonly dueInMs?: () => number | undefined
}

export const rangeOfRow = (key: Uint8Array): KeyRange => ({
  from: key,
  to: concatBytes([key, Uint8Array.of(0)]),
})

export function checkWaitMs(waitMs: unknown = 0): void {
  if (typeof waitMs !== 'number' || !(waitMs >= 0))
    refuseArgument(`waitMs is ${described(waitMs)}`, 'use a number of milliseconds, or 0 to check once')
}

/**
 * Waits until `poll` returns a value other than undefined. It is called again whenever the range changes. Transient store
 * errors are retried.
 */
export async function awaitRange<Value>(
  context: BlockContext,
  range: KeyRange,
  options: AwaitOptions = {},
  {
    poll,
    timeoutMessage,
    timeoutCause,
    findFailure,
    localValue,
    listen,
    pollMs,
    dueInMs,
    missingAt,
    valueIn,
    isRelevant = () => true,
  }: AwaitHooks<Value>,
): Promise<Value> {
  checkNames('the options', options, awaitNames, { timeoutMs: { meant: 'waitMs' } })
  const { waitMs = Number.POSITIVE_INFINITY, signal = new AbortController().signal } = options
  checkWaitMs(waitMs)
  const { store, runtime } = context
  const untilMs = runtime.clock.monotonicMs() + waitMs
  if (localValue !== undefined && waitMs > 0 && !signal.aborted) {
    const found = await within(runtime, localValue, Math.min(waitMs, LOCAL_VALUE_WAIT_MS), signal)
    if (found !== undefined) return found
  }
  const until = (from: Cursor, leftMs: number) => {
    const wakeInMs = Math.min(leftMs, dueInMs?.() ?? leftMs)
    return {
      from,
      waitMs: Math.min(wakeInMs, pollMs?.() ?? POLL_INTERVAL_MS),
      dueInMs: wakeInMs,
      signal,
      isRelevant,
    }
  }
  const wait = async (attempt: number): Promise<Value> => {
    if (missingAt !== undefined && attempt === 1 && waitMs > 0) {
      let last: Change | undefined
      const first = {
        ...until(missingAt, waitMs),
        isRelevant: (change: Change) => isRelevant((last = change)),
      }
      const found = (await waitForChange(context, range, first)) && valueIn?.(last!)
      if (found !== undefined) {
        waitTask(context).succeeded()
        return found
      }
    }
    for (;;) {
      if (signal.aborted) throw aborted(signal)
      using listener = listen?.()
      const from = await (listener ? unlessAborted(listener.from, signal) : store.cursor({ signal }))
      const found = await poll({ signal })
      waitTask(context).succeeded()
      if (found !== undefined) return found
      const leftMs = untilMs - runtime.clock.monotonicMs()
      if (leftMs <= 0) {
        const message = await timeoutMessage(waitMs)
        throw new DureError('not-acquired', message, { retryable: true, cause: timeoutCause?.() })
      }
      const next = until(from, leftMs)
      if (listener === undefined) await waitForChange(context, range, next)
      else await unlessAborted(listener.waitForChange(next.waitMs, next.dueInMs), signal)
    }
  }
  const waiting = retry(runtime, wait, {
    signal,
    onFailure(error) {
      if (signal.aborted) throw aborted(signal)
      if (!isTransient(error) || runtime.clock.monotonicMs() > untilMs) throw error
      return waitTask(context).failed(error)
    },
  })
  const explainStall = async (): Promise<DureError | undefined> => {
    if ((await poll({ signal })) !== undefined) return undefined
    if (findFailure !== undefined) return stallError(await findFailure())
    await timeoutMessage(0)
    const error = timeoutCause?.()
    return error === undefined ? undefined : stallError({ error, isRetried: true })
  }
  return await monitorOf(context).calls.waitFor(runtime.unlessStalled?.(waiting, explainStall) ?? waiting)
}

function stallError(failure: Failure | undefined): DureError | undefined {
  if (failure === undefined) return undefined
  const { error, work = 'its handler', isRetried } = failure
  const advice = isRetried
    ? 'Its retries wait for the virtual clock: fix the handler, or call dure.advance before you await the result'
    : 'It is not retried any more, and waits for an operator: fix the handler, or retry or cancel the run'
  const message = `the test awaits a result, but ${work} has failed with ${errorText(error)}. ${advice}`
  return new DureError('not-acquired', message, { cause: error })
}

const waitTasks = new WeakMap<object, BackgroundTask>()

/**
 * Returns the `BackgroundTask` that records the failed reads of waiting callers. All callers on one store share it, so
 * that an outage is logged once and not for each of them.
 */
function waitTask(context: BlockContext): BackgroundTask {
  const known = waitTasks.get(context.store)
  if (known !== undefined) return known
  const task = new BackgroundTask(context, { where: 'callers of result()', action: 'read results' })
  waitTasks.set(context.store, task)
  return task
}

/**
 * Waits a limited time for `work`. Resolves to undefined on timeout, on abort, or if `work` rejects; the caller then
 * reads the store instead.
 */
function within<Value>(
  runtime: BlockRuntime,
  work: Promise<Value>,
  waitMs: number,
  signal: AbortSignal,
): Promise<Value | undefined> {
  return new Promise((resolve) => {
    const end = (value?: Value): void => {
      timer.cancel()
      signal.removeEventListener('abort', abandon)
      resolve(value)
    }
    const abandon = (): void => end()
    const timer = backoffTimers(runtime).timer(waitMs, abandon)
    signal.addEventListener('abort', abandon)
    work.then(end, abandon)
  })
}
