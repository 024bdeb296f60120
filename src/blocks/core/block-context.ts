import { DureError } from '../../foundation/errors.ts'
import type { Logger } from '../../foundation/logger.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { EventLoopShare } from '../../runtime/event-loop-share.ts'
import type { Runtime, Timer } from '../../runtime/runtime.ts'
import type { HandlerObserver } from '../../tracing/in-span.ts'
import type { Around } from './around.ts'
import type { Monitor } from './monitor.ts'

/**
 * The source of time and randomness for blocks, so that a simulation controls both. Pass the runtime that a simulated service
 * receives, or the result of `nodeRuntime`. Its other members are not public.
 */
export interface BlockRuntime extends Pick<Runtime, 'clock' | 'random' | 'timer'> {}

/** @internal The published declarations omit this part of the interface. */
export interface BlockRuntime extends EventLoopShare, HandlerObserver {
  /** Runs a function after the pending microtasks, with less delay than the shortest timer. */
  readonly soon?: Runtime['soon']
  /** Reports the reason of each unhandled rejection in the process, until the returned function is called. */
  readonly watchUnhandled?: (watcher: (reason: unknown) => void) => () => void
  /**
   * Replaces `timer` for the wait between two polls, so that a simulation's virtual clock can skip idle time. If the
   * store does not change, the timer is allowed to fire as late as `dueInMs`, the earliest time at which a poll could
   * find something new. `isBackground` means that the calling code does not wait for the timer.
   */
  readonly pollTimer?: (delayMs: number, fire: () => void, dueInMs: number, isBackground?: boolean) => Timer
  /**
   * Replaces `timer` for a wait that is only an optimization, such as a backoff after a conflict. While a virtual clock
   * is stopped, this timer fires at once.
   */
  readonly backoffTimer?: Runtime['timer']
  /**
   * Wraps a wait for a result. If a test awaits it while its virtual clock stands still, it rejects with the error that
   * `explain` returns, if there is one.
   */
  readonly unlessStalled?: <Value>(wait: Promise<Value>, explain: () => Promise<unknown>) => Promise<Value>
  /**
   * Schedules optional writes, without keeping the process alive: statistics, and the end of an idle session.
   * Simulations and crash tests omit it to avoid those writes.
   */
  readonly statisticsTimer?: Runtime['timer']
  /** The name of this process, shown to operators as the holder of a lock. */
  readonly name?: string
  /** The default logger. A simulated runtime has none. */
  readonly logger?: Logger | undefined
  /**
   * If true, errors are stored without stack traces. Simulations set this because stack traces contain local file
   * paths, which would make the same seed give different runs on different machines.
   */
  readonly omitsStacks?: boolean
  /**
   * The HTTP client for service calls. `timeoutMs` covers the whole exchange, including the body. Before the
   * response has begun, it causes a `TimeoutError`.
   */
  readonly fetch?: (url: string, init: RequestInit, timeoutMs: number) => Promise<Response>
}

/**
 * The default liveness timeout: how long a process that died or lost its connection keeps its jobs, locks and
 * leaderships.
 */
export const LIVENESS_TIMEOUT_MS = 10_000

/** The dependencies of every block. */
export interface BlockContext {
  readonly store: KeyValueStore
  readonly runtime: BlockRuntime
  /** Whether to create spans even if the caller has no active trace. */
  readonly isTraced?: boolean
  /**
   * The logger and the worker list of the client. Access it through `logOf` and `monitorOf`, which handle its absence.
   */
  readonly monitor?: Monitor
  /** How long the claims of this process (its jobs, locks and leaderships) outlive its last keep-alive; see `open`. */
  readonly livenessTimeoutMs?: number | undefined
  /** Wraps the application's handlers. Call it through `callAround`. */
  readonly around?: Around | undefined
}

type Timers = Pick<BlockRuntime, 'timer'>

/** The timers for waiting between two polls. See `BlockRuntime.pollTimer`. */
export const pollTimers = (
  runtime: BlockRuntime,
  dueInMs = Number.POSITIVE_INFINITY,
  isBackground = false,
): Timers =>
  runtime.pollTimer === undefined
    ? runtime
    : { timer: (delayMs, fire) => runtime.pollTimer!(delayMs, fire, dueInMs, isBackground) }

/** The timers for a delay that the caller awaits. A virtual clock then knows that its handler awaits no real I/O. */
export const awaitedTimers = (runtime: BlockRuntime): Timers => pollTimers(runtime, 0)

/** The timers for periodic cleanup, which must not keep the process alive. A virtual clock may delay them until `dueInMs`. */
export const housekeepingTimers = (runtime: BlockRuntime, dueInMs: number): Timers =>
  runtime.statisticsTimer === undefined
    ? pollTimers(runtime, dueInMs, true)
    : { timer: runtime.statisticsTimer }

/** The timers for a wait that is only an optimization. See `BlockRuntime.backoffTimer`. */
export const backoffTimers = (runtime: BlockRuntime): Timers =>
  runtime.backoffTimer === undefined ? runtime : { timer: runtime.backoffTimer }

/** Resolves after `delayMs`. Rejects with `aborted` if the signal fires first. */
export function sleep(runtime: Timers, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(aborted(signal))
    const onAbort = (): void => {
      timer.cancel()
      reject(aborted(signal))
    }
    const timer = runtime.timer(delayMs, () => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    })
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}

/** Resolves after `delayMs`, or as soon as the signal fires. */
export const pause = (runtime: Timers, delayMs: number, signal?: AbortSignal): Promise<void> =>
  // `sleep` rejects only when the signal fires. The caller checks the signal itself, so the error is dropped.
  sleep(runtime, delayMs, signal).catch(() => undefined)

/**
 * Creates the error for a call whose abort signal fired. The error's outcome is `failed` (nothing was written), so use
 * it only if no write may be in flight.
 */
export const aborted = (signal: AbortSignal | undefined): DureError =>
  new DureError('aborted', 'the signal of this call was aborted', { cause: signal?.reason })

/** Settles like `work`, but rejects with the reason of the signal as soon as it fires. `work` is not cancelled. */
export function unlessAborted<Value>(work: Promise<Value>, signal: AbortSignal | undefined): Promise<Value> {
  if (signal === undefined) return work
  return new Promise((resolve, reject) => {
    const onAbort = (): void => reject(signal.reason)
    if (signal.aborted) onAbort()
    signal.addEventListener('abort', onAbort, { once: true })
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort))
  })
}
