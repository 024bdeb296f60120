import { backoffMs, type JitteredBackoff } from '../../../foundation/backoff.ts'
import { described } from '../../../foundation/text/described.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf } from '../../core/monitor.ts'
import { describeKeyExpiry } from '../attempt/step-keys.ts'
import type { Journal } from '../storage/journal.ts'
import {
  describeCleanup,
  type Frontier,
  nextOrderOf,
  PATCH_PREFIX,
  type RunRecord,
  type StepRecord,
} from '../storage/saga-rows.ts'
import { callOnError } from './call-on-error.ts'
import type { Execution } from './execution.ts'
import { dryRun, type Replayer, replayerOf } from './replay.ts'
import type { SagaDefinition } from './saga-definition.ts'
import { asStuck, type StuckSagas } from './stuck-sagas.ts'

const RETRY_BACKOFF: JitteredBackoff = { firstMs: 30_000, maxMs: 10 * 60_000, jitter: 'equal' }
/** Idempotency keys last a day. The last retry leaves an hour for the attempts of its steps. */
const RETRIED_FOR_MS = 23 * 60 * 60_000
const CLEANUP_STEPS_MAX = 5

/** With `retry` the run is stuck and retries by itself. With `stuck` it waits for an operator. */
type Verdict = 'undo' | 'retry' | 'stuck'

/** Marks a failed run as stuck if `onError` or `undoOn` keeps it from being compensated. */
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
    const { id } = journal.claimed
    const { verdict, problem = '' } = await this.#decide(journal, execution, error)
    if (verdict === 'undo') return false
    await execution.recordAborted()
    const failed = execution.stepsToReopen(error)
    const cleanup = await this.#cleanupSteps(journal, execution, failed)
    const advice = cleanup ? ` (${describeCleanup(cleanup)})` : describeKeyExpiry(journal, failed)
    const reason = `${errorText(error)}${problem}${advice}`
    // Failures from before the last retry say nothing about the fix, so that retry also applies to them, once each.
    const earlier = new Set(journal.run.repaired?.earlier)
    const needsOperator = execution.hasAbortedOnlyAttempt || recordsOf(journal, failed).some(isFinal)
    const mayContinue = !cleanup && !(needsOperator && journal.run.holds !== undefined)
    const isRetried = mayContinue && failed.length > 0 && failed.every((order) => earlier.delete(order))
    const isAutomatic = verdict === 'retry' && !cleanup && !needsOperator
    const retry = isAutomatic && !isRetried ? this.#nextRetry(journal, execution, failed) : undefined
    // An outage must not decide a race, or the other branches would miss their messages and deadlines from then on.
    const races = isAutomatic && (isRetried || retry) ? execution.racesToReopen(error, failed) : []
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
      if (!isRetried) this.#report(id, reason, error, retry?.holds?.count)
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
    return { verdict: undoOn === undefined || undoOn.match(error, steps) !== undefined ? 'undo' : 'retry' }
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

  /** Returns undefined if the retry would come so late that it could repeat an effect. */
  #nextRetry(
    journal: Journal,
    { interruptedSteps }: Execution,
    failed: readonly number[],
  ): Pick<RunRecord, 'dueAt' | 'holds'> | undefined {
    const { clock, random } = this.#context.runtime
    const { holds, retriedAt = 0 } = journal.run
    const records = recordsOf(journal, failed)
    const nowMs = clock.wallMs()
    const first = { sinceMs: nowMs, count: 0, at: Math.min(nextOrderOf(journal.steps), ...failed) }
    // Parallel steps fail in a different order in each retry of one outage.
    const open = [...failed, ...[...interruptedSteps].map((name) => journal.steps.get(name)?.order)]
    const isSameOutage =
      holds !== undefined &&
      (holds.at === first.at ||
        (open.includes(holds.at) && records.some(({ beganAt }) => beganAt <= holds.sinceMs)))
    const { sinceMs, count, at } = isSameOutage ? holds : first
    const keyedSinceMs = Math.min(sinceMs, ...records.flatMap(({ jobs, beganAt }) => (jobs ? [] : beganAt)))
    const chosenMs = records.map(({ end = {} }) => ('failed' in end ? (end.failed.retryAt ?? 0) : 0))
    const dueAt = Math.ceil(Math.max(nowMs + backoffMs(RETRY_BACKOFF, count, random.next()), ...chosenMs))
    if (dueAt > Math.max(keyedSinceMs, retriedAt) + RETRIED_FOR_MS) return undefined
    return { dueAt, holds: { sinceMs, count: count + 1, at } }
  }

  /** Reports the first failure and the last to the operator. `count` is set while the run retries by itself. */
  #report(id: string, reason: string, err: unknown, count: number | undefined): void {
    if (count === undefined) return this.#stuck.report(id, reason, err)
    if (count === 1) return this.#stuck.report(id, reason, err, 'an automatic retry succeeds')
    if (!Number.isInteger(Math.log2(count))) return
    const where = `saga ${this.#definition.name}/${id}`
    logOf(this.#context).warn(
      { event: 'run-retrying', where, attempt: count, err },
      `${where}: has failed ${count} times, and will be retried: ${reason}`,
    )
  }
}

function recordsOf({ steps }: Journal, orders: readonly number[]): StepRecord[] {
  const wanted = new Set(orders)
  return [...steps.values()].filter(({ order }) => wanted.has(order))
}

/** A child that has failed was compensated by its own decision. A cancellation and a missed deadline are no accidents either. */
function isFinal({ child, end = {} }: StepRecord): boolean {
  if (!('failed' in end)) return false
  const { isFinal = false, code, details } = end.failed
  return (
    isFinal ||
    child !== undefined ||
    code === 'job-cancelled' ||
    (code === 'not-acquired' && details === undefined)
  )
}

/** If the function itself has thrown, its last steps may have been cleanup, and fixed code must not run steps before them. */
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
    isStrict: failed.length === 0 || undefined,
  }
}
