import { DureError } from '../../foundation/errors.ts'
import { counted } from '../../foundation/text/counted.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import { errorText } from '../core/error-text.ts'
import { type BackoffMs, FailurePolicy, type RetryLater } from '../core/failure-policy.ts'
import { HandlerHealth } from '../core/handler-health.ts'
import { reportTrouble } from '../core/monitor.ts'
import type { OnTrouble } from '../core/trouble.ts'
import type { RunAttempts, ScheduleState } from './schedule-rows.ts'
import type { ScheduledRun } from './scheduled-run.ts'

/** A schedule has one run at a time, and stays `degraded` from one failing run to the next. */
const HEALTH_ID = 'run'

/** What the `onError` of a schedule may return: retry the run if it may be, record it as failed now, or choose the time of the retry. */
export type AfterRunError = 'retry' | 'fail' | RetryLater

export interface RunRetryOptions {
  /**
   * Maximum attempts of a run, including those that a crash has ended. With 1, a run is never repeated. By default there is
   * no such limit, and a run is retried for nine tenths of the time between its occurrence and the next. If it is set, later runs wait for the retries.
   */
  readonly attempts?: number | undefined
  /** How long a run is retried at most, from the start of its first failed attempt. The default is 23 hours, unless `attempts` is set. */
  readonly retryForMs?: number | undefined
  /** How many crashes of a run use no attempt. If the run is retried by time, one more ends it; by default that is the fifth. */
  readonly crashes?: number | undefined
  /**
   * The delay before a retry: milliseconds, or a function of the attempt that has failed. The default is exponential backoff
   * with jitter, from one second up to five minutes, or a tenth of the time spent failing if that is longer.
   */
  readonly backoffMs?: BackoffMs | undefined
  /**
   * Called for each failed attempt. It may return `retry` (the default), `fail`, `{ retryInMs }` or `{ snoozeMs }`. It also
   * receives permanent errors of the schedule itself, without a run.
   */
  readonly onError?:
    | ((error: unknown, run?: ScheduledRun) => AfterRunError | Promise<AfterRunError>)
    | ((error: unknown, run?: ScheduledRun) => void)
  /**
   * Called when a run has been failing for a minute, when it has failed permanently, and for permanent errors of the schedule.
   * Pass `webhook(url)` to notify an operator.
   */
  readonly onTrouble?: OnTrouble
}

/** An attempt that is about to start. */
export interface NextAttempt {
  readonly attempts: RunAttempts
  /** Set if crashes have ended the run, whose handler must then not be called. */
  readonly crashError?: DureError
}

export interface FailedAttempt {
  readonly run: ScheduledRun
  readonly error: unknown
  readonly attempts: RunAttempts
  readonly startedAtMs: number
  readonly isOverdue: boolean
  /** The time from the run's occurrence to the next. */
  readonly intervalMs: number
}

/** Applies the retry rule to the runs of one schedule, and reports their failures. The leader stores the results. */
export class RunRetries {
  readonly health: HandlerHealth
  readonly #context: BlockContext
  readonly #where: string
  readonly #policy: FailurePolicy<ScheduledRun>
  readonly #onTrouble: OnTrouble | undefined

  constructor(context: BlockContext, where: string, task: BackgroundTask, options: RunRetryOptions) {
    this.#context = context
    this.#where = where
    this.#policy = new FailurePolicy(context, { kind: 'scheduled-run', where }, { ...options })
    this.#onTrouble = options.onTrouble
    this.health = new HandlerHealth(context, { where, task, onTrouble: options.onTrouble })
  }

  /** Counts the attempt that starts at `nowMs`. If the row still shows one in flight, its process has lost the leadership. */
  next(
    { attempts = { counted: 0 }, begunAt, retryAt }: ScheduleState,
    nowMs: number,
    intervalMs: number,
  ): NextAttempt {
    const policy = this.#policy.overriddenBy({ intervalMs })
    const before = policy.afterWait(attempts, retryAt ?? begunAt ?? nowMs, nowMs)
    if (begunAt === undefined) return { attempts: { ...before, counted: before.counted + 1 } }
    const crashes = (before.crashes ?? 0) + 1
    const used = crashes <= policy.freeCrashes ? before.counted - 1 : before.counted
    if (used < policy.attempts && crashes < policy.crashesMax)
      return { attempts: { ...before, crashes, counted: used + 1 } }
    const message = `the run was interrupted ${counted(crashes, 'time', 'times')} because its process crashed, lost its connection or blocked its event loop, and is not restarted again: raise attempts or crashes, or move CPU-bound work to a worker thread`
    return { attempts: { ...before, crashes }, crashError: new DureError('lease-lost', message) }
  }

  /** Calls `onError`, and returns the action that it requests. */
  callOnError(error: unknown, run: ScheduledRun): ReturnType<FailurePolicy<ScheduledRun>['requestedAction']> {
    return this.#policy.requestedAction(error, run)
  }

  /** Returns what the schedule's row must hold for a retry, or undefined if the run has failed permanently. */
  async decide(failed: FailedAttempt): Promise<Pick<ScheduleState, 'attempts' | 'retryAt'> | undefined> {
    const { run, error, attempts } = failed
    const policy = this.#policy.overriddenBy({ intervalMs: failed.intervalMs })
    const decision = policy.decide(await this.callOnError(error, run), attempts, failed)
    if (decision.action !== 'retry') return undefined
    const { counts, delayMs } = decision
    const retryAt = Math.ceil(this.#context.runtime.clock.wallMs() + delayMs)
    const { crashes } = attempts
    if (decision.isSnoozed) {
      this.ended()
      return { attempts: { ...counts, crashes }, retryAt }
    }
    const where = this.#where
    const work = `run ${run.id}`
    const text = errorText(error)
    this.health.failed({ id: HEALTH_ID, work, error, failedAt: counts.failedAt!, delayMs })
    this.health.logRetry(
      { event: 'scheduled-run-failed', where, id: run.id, attempt: run.attempt, err: error },
      `${where}: attempt ${run.attempt} of ${work} failed, and is retried in ${Math.round(delayMs)} ms: ${text}`,
    )
    return { attempts: { ...counts, crashes, error: text }, retryAt }
  }

  /** Records that the run no longer fails. */
  ended(): void {
    this.health.ended(HEALTH_ID)
  }

  /** Reports a run that is not retried. */
  failedPermanently({ id, attempt }: ScheduledRun, error: unknown): void {
    reportTrouble(this.#context, this.#onTrouble, {
      kind: 'handler-error',
      where: this.#where,
      error,
      summary: attempt === 1 ? `run ${id} failed` : `run ${id} failed after ${attempt} attempts`,
    })
  }
}

/** The attempts without the latest, which a shutdown has interrupted or which never reached the handler. */
export const refunded = (attempts: RunAttempts): RunAttempts => ({
  ...attempts,
  counted: attempts.counted - 1,
})
