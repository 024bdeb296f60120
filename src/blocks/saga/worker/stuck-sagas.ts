import { errorDetails, errorFromDetails } from '../../../foundation/error-details.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import type { BackgroundTask } from '../../core/background-task.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { RETRY_FOR_MS, retryDelayMs, SAGA_STUCK_AFTER_FAILURES } from '../../core/failure-policy.ts'
import { reportTrouble, type TroubleReport } from '../../core/monitor.ts'
import { describeListing } from '../attempt/undo-on.ts'
import { describeReplayFailure, originOf, type ReplayFailure } from '../execution/replay-failure.ts'
import type { ClaimedSaga } from '../storage/claimed-saga.ts'
import { failingOf } from '../storage/failing-steps.ts'
import type { Journal } from '../storage/journal.ts'
import { NEVER, type RunRecord } from '../storage/saga-rows.ts'
import type { Execution } from './execution.ts'
import { failingSinceMs } from './failing-since.ts'
import type { SagaDefinition } from './saga-definition.ts'

/** How often a saga that is stuck in a replay is offered to the workers again. */
const REPLAY_INTERVAL_MS = 60_000

type Definition = Pick<SagaDefinition, 'name' | 'onTrouble'>

/** Releases and reports the sagas that this worker cannot continue. Methods return false if the inbox has changed. */
export class StuckSagas {
  readonly #context: BlockContext
  readonly #definition: Definition
  readonly #health: BackgroundTask
  #healthTimer: Timer | undefined

  /** `health` is the worker's entry in `dure.health()`. */
  constructor(context: BlockContext, definition: Definition, health: BackgroundTask) {
    this.#context = context
    this.#definition = definition
    this.#health = health
  }

  /**
   * Retries a failed replay with backoff. The saga is stuck after 5 attempts, or after a day of transient errors. If the
   * code has changed its past, it is stuck at once.
   */
  retryReplay(journal: Journal, failure: ReplayFailure, execution?: Execution): Promise<boolean> {
    const { run, claimed } = journal
    const { runtime } = this.#context
    const nowMs = runtime.clock.wallMs()
    const { error, step = 'input' } = failure
    const reason = describeReplayFailure(failure)
    if (failure.change !== undefined)
      return this.awaitCode(journal, reason, error, execution?.stepsToReopen(error))
    const failedAt = failingSinceMs(this.#context, claimed, run.replayFailures ?? { sinceMs: nowMs })
    const sinceMs = Math.max(failedAt, run.retriedAt ?? 0)
    const count = (run.replayFailures?.count ?? 0) + 1
    const isExhausted =
      originOf(error) === 'transient' ? nowMs - sinceMs >= RETRY_FOR_MS : count >= SAGA_STUCK_AFTER_FAILURES
    if (isExhausted || run.replayFailures?.isStuck) return this.awaitCode(journal, reason, error)
    const where = `saga ${claimed.saga}/${claimed.id}`
    claimed.health.logRetry(
      { event: 'replay-retrying', where, step, attempt: count, err: error },
      `${where}: will be retried after attempt ${count}, because ${reason}`,
    )
    const dueAt = Math.ceil(nowMs + retryDelayMs(runtime, count))
    return journal.release({
      ...run,
      dueAt,
      waitsFor: [`replay ${step}`],
      replayFailures: { sinceMs, count, reason, dueAt },
    })
  }

  /** Marks a saga as stuck until a worker can replay it. It is reported once, however often the replay fails. */
  async awaitCode(
    journal: Journal,
    reason: string,
    cause?: unknown,
    failed: readonly number[] = [],
  ): Promise<boolean> {
    const { runtime } = this.#context
    const nowMs = Math.ceil(runtime.clock.wallMs())
    const { sinceMs = nowMs, count = 1, isStuck = false } = journal.run.replayFailures ?? {}
    const replayFailures = {
      sinceMs,
      count,
      reason,
      isStuck: true,
      failed: failed.length > 0 ? failed : undefined,
    }
    const run = {
      ...asStuck(this.#context, journal, reason, cause),
      dueAt: nowMs + REPLAY_INTERVAL_MS,
      replayFailures,
    }
    if (!(await journal.release(run))) return false
    if (!isStuck) this.report(journal.claimed.id, reason, cause, 'a worker can replay it')
    // Another worker may resume the saga, so this one is healthy again when its replays have stopped failing.
    this.#health.degrade(reason)
    this.#healthTimer?.cancel()
    this.#healthTimer = runtime.timer(1.5 * REPLAY_INTERVAL_MS, () => this.clearHealth())
    return true
  }

  /** Suspends a run as `stuck`, because a step or its compensation keeps failing. The outage is reported once. */
  async awaitRetry(journal: Journal, suspended: RunRecord, step: string): Promise<boolean> {
    const { errorDetails: details, retrying, undoFailures } = journal.steps.get(step)!
    const reason = describeRetries(journal, step)
    const stuck = {
      phase: phaseToResume(suspended),
      reason,
      errorDetails: details,
      isRetrying: true,
    } as const
    const { sinceMs } = undoFailures ?? retrying!
    const { reportedSinceMs = -1 } = journal.run
    const run = {
      ...suspended,
      phase: 'stuck',
      stuck,
      reportedSinceMs: Math.max(sinceMs, reportedSinceMs),
    } as const
    if (!(await journal.release(run))) return false
    if (sinceMs > reportedSinceMs) this.reportFailing(journal, step)
    return true
  }

  reportFailing(journal: Journal, step: string): void {
    const { errorDetails: details } = journal.steps.get(step)!
    const cause = details && errorFromDetails(details)
    this.reportRetrying(journal.claimed, describeRetries(journal, step), cause, 'a retry succeeds')
  }

  /** Reports a stuck run that retries by itself. An outage makes many of them, so only some are logged. */
  reportRetrying({ id, health }: ClaimedSaga, reason: string, cause: unknown, until: string): void {
    health.report(this.#troubleOf(id, reason, cause, until))
  }

  async awaitOperator(journal: Journal, reason: string, cause?: unknown): Promise<boolean> {
    const isReleased = await journal.release(asStuck(this.#context, journal, reason, cause))
    if (isReleased) this.report(journal.claimed.id, reason, cause)
    return isReleased
  }

  report(
    id: string,
    reason: string,
    cause: unknown,
    until = 'an operator retries, skips or cancels it',
  ): void {
    reportTrouble(this.#context, this.#definition.onTrouble, this.#troubleOf(id, reason, cause, until))
  }

  #troubleOf(id: string, reason: string, cause: unknown, until: string): TroubleReport {
    return {
      kind: 'stuck',
      where: `saga ${this.#definition.name}/${id}`,
      error: reason,
      summary: `is stuck until ${until}`,
      fields: cause === undefined ? {} : { err: cause },
    }
  }

  clearHealth(): void {
    this.#healthTimer?.cancel()
    this.#health.restore()
  }
}

/** The state of a run that is stuck until an operator acts. */
export function asStuck(
  { runtime }: BlockContext,
  { run }: Journal,
  reason: string,
  cause: unknown,
): RunRecord {
  const phase = phaseToResume(run)
  const details = cause === undefined ? undefined : errorDetails(cause, runtime)
  return { ...run, phase: 'stuck', stuck: { phase, reason, errorDetails: details }, dueAt: NEVER }
}

const phaseToResume = ({ phase }: RunRecord): 'running' | 'undoing' =>
  phase === 'undoing' ? 'undoing' : 'running'

function describeRetries({ run, steps }: Journal, step: string): string {
  const { reason, errorDetails: details } = failingOf(steps, step)!
  if (steps.get(step)!.undoFailures === undefined) return `${reason}${describeListing(details)}`
  // `undoOn` does not apply to a compensation. The run's own error says why it is compensated.
  return run.error === undefined ? reason : `${run.error} (${reason})`
}
