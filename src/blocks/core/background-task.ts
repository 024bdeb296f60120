import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { detached } from '../../foundation/detached.ts'
import { DureError } from '../../foundation/errors.ts'
import type { BlockContext } from './block-context.ts'
import { hasCode, isTransient } from './classify-error.ts'
import { errorText } from './error-text.ts'
import { logOf, monitorOf, reportTrouble } from './monitor.ts'
import { retry, retryUntilStopped } from './retry.ts'
import type { OnTrouble } from './trouble.ts'
import type { WorkerHealth } from './worker-health.ts'

export interface TaskOptions {
  /** The kind and name of the block that owns the task, as shown in log and error messages, such as `queue mails`. */
  readonly where: string
  /** What the task does, as a verb phrase that follows "cannot" in error messages, such as `claim jobs`. */
  readonly action: string
  /** If set, `dure.health()` lists the task as a worker of this kind and name until the task is closed. */
  readonly worker?: Pick<WorkerHealth, 'kind' | 'name'> | undefined
  /** The parent task in the same worker. `dure.health()` reports this task's failures as those of the parent. */
  readonly parent?: BackgroundTask | undefined
  readonly onTrouble?: OnTrouble | undefined
  /** Called with the error when the task fails permanently, in addition to `onTrouble`. Must not throw. */
  readonly onPermanentError?: (error: unknown) => void
}

const TRANSIENT_BACKOFF: JitteredBackoff = { firstMs: 250, maxMs: 2_000, jitter: 'equal' }
/**
 * The backoff after a permanent error, such as a missing role or a corrupt row. Such errors are retried too, slowly, so
 * that the task resumes once an operator has fixed the cause.
 */
const PERMANENT_BACKOFF: JitteredBackoff = { firstMs: 1_000, maxMs: 10_000, jitter: 'equal' }

/** Why a worker is `degraded`. */
export interface HandlerProblem {
  readonly error: unknown
  readonly sinceMs: number
}

interface Failure {
  readonly error: unknown
  readonly count: number
  readonly sinceMs: number
  /** The most serious state that was reported since the last success. */
  readonly reported: 'retrying' | 'failed' | undefined
}

/**
 * Tracks the failures of one kind of background work, such as claiming jobs. It computes the backoff, logs when
 * failures start and when they end, passes permanent errors to `onTrouble`, and keeps the state that `dure.health()`
 * reports.
 */
export class BackgroundTask {
  readonly #context: BlockContext
  readonly #options: TaskOptions
  #failure: Failure | undefined
  #degraded: { error: unknown; readonly sinceMs: number } | undefined
  #handlerProblem: (() => HandlerProblem | undefined) | undefined
  #runningSinceMs: number
  readonly #children = new Set<BackgroundTask>()

  constructor(context: BlockContext, options: TaskOptions) {
    this.#context = context
    this.#options = options
    this.#runningSinceMs = context.runtime.clock.wallMs()
    if (options.worker !== undefined) monitorOf(context).workers.add(this)
    if (options.parent !== undefined) options.parent.#children.add(this)
  }

  /** Whether the latest attempt has failed. */
  get isFailing(): boolean {
    return this.#failure !== undefined
  }

  /**
   * Calls `step` repeatedly until the signal fires or the store is closed, and then closes the task. Never rejects.
   *
   * A success is recorded when `step` returns, so a long-running step should call `succeeded` itself as soon as the
   * store has responded.
   */
  async loop(signal: AbortSignal, step: () => Promise<unknown>): Promise<void> {
    const repeat = async (): Promise<void> => {
      while (!signal.aborted) {
        await step()
        if (!signal.aborted) this.succeeded()
      }
    }
    await detached(() =>
      retryUntilStopped(this.#context.runtime, repeat, {
        signal,
        onFailure: (error) => this.failed(error),
      }),
    )
    this.close()
  }

  /**
   * Retries `operation` after transient errors, and rethrows any other error. Once the signal has fired, it stops
   * retrying and rejects with the latest error.
   */
  retry<Result>(signal: AbortSignal | undefined, operation: () => Promise<Result>): Promise<Result> {
    let latest: unknown
    return retry(
      this.#context.runtime,
      (attempt) => (attempt > 1 && signal?.aborted ? Promise.reject(latest) : operation()),
      {
        signal,
        onSuccess: () => this.succeeded(),
        onFailure: (error) => {
          if (!isTransient(error) || signal?.aborted) throw error
          latest = error
          return this.failed(error)
        },
      },
    )
  }

  /** Retries `operation` after any error. Resolves to undefined once the signal has fired or the store is closed. */
  retryUntilStopped<Result>(
    signal: AbortSignal,
    operation: () => Promise<Result>,
  ): Promise<Result | undefined> {
    return retryUntilStopped(this.#context.runtime, operation, {
      signal,
      onSuccess: () => this.succeeded(),
      onFailure: (error) => this.failed(error),
    })
  }

  /**
   * Retries `operation` after any error until the signal fires, for work that lasts as long as a lease. Unlike in
   * `retryUntilStopped`, a closed store does not end the retries, and every failure is recorded.
   */
  retryUntilAborted<Result>(
    signal: AbortSignal,
    operation: () => Promise<Result>,
  ): Promise<Result | undefined> {
    return retry(this.#context.runtime, () => (signal.aborted ? undefined : operation()), {
      signal,
      onSuccess: () => {
        if (!signal.aborted) this.succeeded()
      },
      onFailure: (error) => this.failed(error),
    })
  }

  /**
   * Records and reports a failure, and returns how long to wait before the next attempt. A closed store is not
   * reported.
   */
  failed(error: unknown): number {
    const { clock, random } = this.#context.runtime
    const count = (this.#failure?.count ?? 0) + 1
    const reported = this.#report(error, count)
    this.#failure = { error, count, reported, sinceMs: this.#failure?.sinceMs ?? clock.wallMs() }
    const delayMs = backoffMs(
      isTransient(error) ? TRANSIENT_BACKOFF : PERMANENT_BACKOFF,
      count - 1,
      random.next(),
    )
    return Math.max(delayMs, (error instanceof DureError && error.retryAfterMs) || 0)
  }

  succeeded(): void {
    const failure = this.#failure
    if (failure === undefined) return
    this.#failure = undefined
    if (failure.reported === undefined) return
    const { where, action } = this.#options
    this.#runningSinceMs = this.#context.runtime.clock.wallMs()
    const durationMs = Math.round(this.#runningSinceMs - failure.sinceMs)
    // Logged as a warning, so that every log level that shows the failure also shows the recovery.
    logOf(this.#context).warn(
      { event: 'recovered', where, failures: failure.count, durationMs },
      `${where}: recovered after ${(durationMs / 1_000).toFixed(1)} s, and can ${action} again`,
    )
  }

  /** Marks the task as permanently failed in `dure.health()`. It logs nothing: the caller has reported the error. */
  stop(error: unknown): void {
    this.#failure = { error, count: 1, reported: 'failed', sinceMs: this.#context.runtime.clock.wallMs() }
  }

  /** Clears the failure without reporting a recovery, because the failed operation was abandoned. */
  reset(): void {
    this.#failure = undefined
  }

  /**
   * Marks the task as `degraded` in `dure.health()`: the store works, but the application's handler keeps failing. It
   * logs nothing, because the caller reports the error.
   */
  degrade(error: unknown): void {
    this.#degraded ??= { error, sinceMs: this.#context.runtime.clock.wallMs() }
    this.#degraded.error = error
  }

  /** Clears the `degraded` health state that `degrade` has set. */
  restore(): void {
    if (this.#degraded === undefined) return
    this.#degraded = undefined
    this.#runningSinceMs = this.#context.runtime.clock.wallMs()
  }

  /** Makes the task `degraded` for as long as this function returns a problem. */
  includeHandlers(problem: () => HandlerProblem | undefined): void {
    this.#handlerProblem = problem
  }

  close(): void {
    monitorOf(this.#context).workers.delete(this)
  }

  /** Why the task is `degraded`, if it is. */
  get handlerProblem(): HandlerProblem | undefined {
    return this.#degraded ?? this.#handlerProblem?.()
  }

  get health(): WorkerHealth {
    const worker = this.#options.worker!
    const failure = [this, ...this.#children].map((task) => task.#failure).find((each) => each?.reported)
    const state = failure?.reported
    const problem = failure ?? this.handlerProblem
    if (problem === undefined)
      return { ...worker, state: 'running', sinceMs: Math.round(this.#runningSinceMs) }
    const sinceMs = Math.round(problem.sinceMs)
    return { ...worker, state: state ?? 'degraded', sinceMs, error: errorText(problem.error) }
  }

  #report(error: unknown, count: number): Failure['reported'] {
    const { where, action, onTrouble } = this.#options
    const before = this.#failure?.reported
    if (before === 'failed' || hasCode(error, 'closed')) return before
    if (!isTransient(error)) {
      reportTrouble(this.#context, onTrouble, { kind: 'failed', where, error, summary: `cannot ${action}` })
      this.#options.onPermanentError?.(error)
      return 'failed'
    }
    // `compacted` and `snapshot-expired` mean that a reader needed history that the store has discarded. A new read
    // normally succeeds, so the first such error is not logged.
    const isRoutine = count === 1 && (hasCode(error, 'compacted') || hasCode(error, 'snapshot-expired'))
    if (before !== undefined || isRoutine) return before
    if (hasCode(error, 'disk')) {
      // Unlike other outages, a full store needs an operator.
      reportTrouble(this.#context, onTrouble, { kind: 'failed', where, error, summary: `cannot ${action}` })
      return 'retrying'
    }
    logOf(this.#context).warn(
      { event: 'retrying', where, err: error },
      `${where}: cannot ${action}, retrying with backoff: ${errorText(error)}`,
    )
    return 'retrying'
  }
}
