import { backoffMs, type JitteredBackoff } from '../../../foundation/backoff.ts'
import { errorDetails } from '../../../foundation/error-details.ts'
import { described } from '../../../foundation/text/described.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { RETRY_FOR_MS } from '../../core/failure-policy.ts'
import { describeKeyExpiry } from '../attempt/step-keys.ts'
import { describeListing } from '../attempt/undo-on.ts'
import type { ClaimedSaga } from '../storage/claimed-saga.ts'
import type { Journal } from '../storage/journal.ts'
import {
  describeCleanup,
  type Frontier,
  nextOrderOf,
  PATCH_PREFIX,
  type RunRecord,
} from '../storage/saga-rows.ts'
import { callOnError } from './call-on-error.ts'
import type { Execution } from './execution.ts'
import { failingSinceMs } from './failing-since.ts'
import { dryRun, type Replayer, replayerOf } from './replay.ts'
import type { SagaDefinition } from './saga-definition.ts'
import { asStuck, type StuckSagas } from './stuck-sagas.ts'

const RETRY_BACKOFF: JitteredBackoff = { firstMs: 30_000, maxMs: 10 * 60_000, jitter: 'equal' }
const CLEANUP_STEPS_MAX = 5

interface Retry {
  readonly dueAt: number
  readonly holds: NonNullable<RunRecord['holds']>
}

/** `stuck` is a decision of `onError`. `unlisted` is the lack of any decision. */
type Verdict = 'stuck' | 'undo' | 'unlisted'

/**
 * Marks a failed run as stuck, unless `onError` or `undoOn` decides to compensate it. After an error of the function itself,
 * the run retries by itself, because a deploy may fix that. A failed step has had its retries, so it waits for an operator.
 */
export class FailedRuns {
  readonly #context: BlockContext
  readonly #definition: SagaDefinition
  readonly #stuck: StuckSagas
  readonly #code: Replayer

  constructor(context: BlockContext, definition: SagaDefinition, stuck: StuckSagas) {
    this.#context = context
    this.#definition = definition
    this.#stuck = stuck
    this.#code = replayerOf(context, definition)
  }

  /** Returns false if the run is to be compensated instead. */
  async markStuck(journal: Journal, execution: Execution, error: unknown): Promise<boolean> {
    const { verdict, problem = '' } = await this.#decide(journal, execution, error)
    if (verdict === 'undo') return false
    await execution.recordAborted()
    const failed = execution.stepsToReopen(error)
    const cleanup = await this.#cleanupSteps(journal, execution, failed)
    const advice = cleanup ? ` (${describeCleanup(cleanup)})` : describeKeyExpiry(journal, failed)
    const listing = verdict === 'unlisted' ? describeListing(errorDetails(error)) : ''
    const reason = `${errorText(error)}${problem}${advice}${listing}`
    // Failures from before an operator's retry say nothing about the fix, so that retry also applies to them, once each.
    const earlier = new Set(journal.run.repaired?.earlier)
    const mayContinue = !cleanup && journal.run.holds === undefined
    const isRetried = mayContinue && failed.length > 0 && failed.every((order) => earlier.delete(order))
    const isAutomatic = verdict === 'unlisted' && failed.length === 0 && !execution.hasAbortedLimitedStep
    const retry = isAutomatic ? this.#nextRetry(journal) : undefined
    // A bug must not decide a race, or the other branches would miss their messages and deadlines from then on.
    const races = retry ? execution.racesToReopen(error) : []
    for (const name of races) await journal.remove(name)
    const isInRace = races.length > 0 || undefined
    const dueAt = Math.ceil(this.#context.runtime.clock.wallMs())
    const next = isRetried
      ? { ...journal.run, dueAt, repair: { failed, earlier: [...earlier], isInRace } }
      : {
          ...asStuck(this.#context, journal, reason, error),
          repair: { failed, cleanup, isInRace },
          holds: undefined,
          ...retry,
        }
    const run = { ...next, frontier: frontierOf(journal, execution, failed), replayFailures: undefined }
    while (journal.inbox.cancel === undefined) {
      if (!(await journal.release(run))) continue
      if (!isRetried) this.#report(journal.claimed, reason, error, retry)
      return true
    }
    return false
  }

  async #decide(
    { steps }: Journal,
    { undoOn }: Execution,
    error: unknown,
  ): Promise<{ readonly verdict: Verdict; readonly problem?: string }> {
    try {
      const action = await callOnError(this.#context, this.#definition, error)
      if (action === 'undo' || action === 'stuck') return { verdict: action }
      if (action !== undefined && action !== null)
        return {
          verdict: 'stuck',
          problem: ` (onError returned ${described(action)}: return 'stuck' or 'undo')`,
        }
    } catch (thrown) {
      // A compensation cannot be taken back, so a faulty `onError` leaves the run stuck.
      return { verdict: 'stuck', problem: ` (onError threw: ${errorText(thrown)})` }
    }
    return { verdict: undoOn.match(error, steps) === undefined ? 'unlisted' : 'undo' }
  }

  /**
   * Finds the steps that ran only because of the failures, as those in `catch` and `finally` do. They were called after a
   * failure, and a replay does not call them while the failed steps are pending.
   */
  async #cleanupSteps(
    journal: Journal,
    execution: Execution,
    failed: readonly number[],
  ): Promise<string[] | undefined> {
    const firstOrder = Math.min(...failed)
    const later = execution.stepsCalledAfter(failed).filter((name) => {
      const { order = -1, inside } = journal.steps.get(name) ?? {}
      // A retry does not pass over a step that it reopens or that was interrupted, such as the next one in a semaphore's queue.
      const isOver = !failed.includes(order) && !execution.interruptedSteps.has(name)
      return isOver && order > firstOrder && inside === undefined && !name.startsWith(PATCH_PREFIX)
    })
    if (later.length === 0) return undefined
    const names = await dryRun(this.#code, journal.withOpenSteps(failed), ({ compensations }) =>
      later.filter((name) => !compensations.has(name)),
    )
    return names.length > 0 ? names.slice(0, CLEANUP_STEPS_MAX) : undefined
  }

  /** Returns undefined once the function has been failing at this point for the time of all retries. */
  #nextRetry({ run, steps, claimed }: Journal): Retry | undefined {
    const { clock, random } = this.#context.runtime
    const nowMs = clock.wallMs()
    const at = nextOrderOf(steps)
    const before = run.holds?.at === at ? run.holds : { sinceMs: nowMs, count: 0 }
    const { count } = before
    const sinceMs = failingSinceMs(this.#context, claimed, before)
    const dueAt = Math.ceil(nowMs + backoffMs(RETRY_BACKOFF, count, random.next()))
    return dueAt > sinceMs + RETRY_FOR_MS
      ? undefined
      : { dueAt, holds: { sinceMs, count: count + 1, at, dueAt } }
  }

  /** Reports the first failure and the last to the operator. */
  #report(claimed: ClaimedSaga, reason: string, error: unknown, retry: Retry | undefined): void {
    const { saga, id, health } = claimed
    if (retry === undefined) return this.#stuck.report(id, reason, error)
    const { count, sinceMs } = retry.holds
    const delayMs = retry.dueAt - this.#context.runtime.clock.wallMs()
    health.failed({ id, work: `the run ${id}`, error, failedAt: sinceMs, delayMs })
    if (count === 1) return this.#stuck.reportRetrying(claimed, reason, error, 'an automatic retry succeeds')
    const where = `saga ${saga}/${id}`
    health.logRetry(
      { event: 'run-retrying', where, attempt: count, err: error },
      `${where}: has failed ${count} times, and will be retried: ${reason}`,
    )
  }
}

function frontierOf({ run, steps }: Journal, execution: Execution, failed: readonly number[]): Frontier {
  const ordersOf = (names: Iterable<string>): number[] =>
    [...names].flatMap((name) => steps.get(name)?.order ?? [])
  // A step that began only after a failure may not be called at all if that failure does not recur.
  const later = new Set(ordersOf(execution.stepsCalledAfter(failed)))
  const beside = [...ordersOf(execution.interruptedSteps), ...failed.filter((order) => later.has(order))]
  return {
    generation: run.generation,
    orders: failed.filter((order) => !later.has(order)),
    beside: beside.length > 0 ? beside : undefined,
    nextOrder: nextOrderOf(steps),
  }
}
