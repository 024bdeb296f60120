/** Applies the retry rule to a compensation, which takes no retry options. */

import type { BlockContext } from '../../core/block-context.ts'
import { CRASHES_MAX, FailurePolicy, HANGS_MAX, retryDelayMs } from '../../core/failure-policy.ts'
import { type ClaimedSaga, LOSS_CAUSES } from '../storage/claimed-saga.ts'
import type { Journal } from '../storage/journal.ts'
import type { StepRecord } from '../storage/saga-rows.ts'
import { withUndoCrashes, withUndoFailure } from '../storage/step-transitions.ts'
import { failureOf, healthIdOf, reportRetry } from './call-handler.ts'
import { ChildNotCompensated } from './compensate-child.ts'

/** Nothing wakes a parent when its child is compensated, so it checks at least this often. */
const CHILD_POLL_MS_MAX = 60_000

/** Why a compensation cannot go on now. */
export type UndoDelay =
  | { readonly kind: 'waits'; readonly untilMs: number; readonly step: string }
  | { readonly kind: 'stuck'; readonly step: string; readonly reason: string; readonly error?: unknown }

interface FailedUndo {
  readonly name: string
  /** The step's record from before the attempt. */
  readonly record: StepRecord
  readonly error: unknown
  readonly startedAtMs: number
  readonly isOverdue: boolean
}

/** The claims whose lost predecessor has been charged to a compensation. */
const charged = new WeakSet<ClaimedSaga>()

/** Charges a lost claim to the first compensation that follows it, which the previous worker was presumably running. */
export async function countCrash(journal: Journal, step: string): Promise<UndoDelay | undefined> {
  const { claimed } = journal
  if (!claimed.isRecovered || charged.has(claimed)) return undefined
  charged.add(claimed)
  const record = journal.steps.get(step)!
  const crashes = (record.undoCrashes ?? 0) + 1
  // An operator's retry gets all crashes again.
  await journal.write(step, withUndoCrashes(record, crashes < CRASHES_MAX ? crashes : undefined))
  if (crashes < CRASHES_MAX) return undefined
  const reason = `${step} could not be compensated, because ${crashes} workers lost their claim during its undo. ${LOSS_CAUSES}`
  return { kind: 'stuck', step, reason }
}

/** Stores a failed attempt of a compensation, and decides between a retry and an operator. */
export async function afterUndoFailure(
  context: BlockContext,
  journal: Journal,
  attempt: FailedUndo,
): Promise<UndoDelay> {
  const { claimed, run } = journal
  const { name, record, error, startedAtMs } = attempt
  const policy = new FailurePolicy(context, { kind: 'step', where: `saga ${claimed.saga}/${claimed.id}` }, {})
  const before = record.undoFailures ?? { sinceMs: Math.floor(startedAtMs), count: 0 }
  const { sinceMs, failedAt = sinceMs, hangs, dueAt = startedAtMs } = before
  const count = before.count + 1
  const counts =
    failedAt < Math.floor(run.retriedAt ?? 0) ? { counted: count } : { counted: count, failedAt, hangs }
  const decision = policy.decide('retry', policy.afterWait(counts, dueAt, startedAtMs), attempt)
  const child = ChildNotCompensated.is(error) ? error : undefined
  let delayMs = decision.action === 'retry' ? decision.delayMs : undefined
  if (child?.isRemoved) delayMs = undefined
  else if (child && (child.willContinue || delayMs !== undefined))
    delayMs = Math.min(retryDelayMs(context.runtime, count), CHILD_POLL_MS_MAX)

  const untilMs = delayMs === undefined ? undefined : Math.ceil(context.runtime.clock.wallMs() + delayMs)
  const failure = failureOf(context, error)
  const next = {
    sinceMs,
    count,
    failedAt: decision.counts.failedAt,
    hangs: decision.counts.hangs,
    dueAt: untilMs,
  }
  await journal.write(name, withUndoFailure(record, failure, next))
  if (untilMs === undefined) {
    claimed.health.ended(healthIdOf(claimed, name))
    if (child?.isRemoved) return { kind: 'stuck', step: name, reason: failure.message }
    const limit =
      (next.hangs ?? 0) < HANGS_MAX ? 'for 23 hours' : `in ${HANGS_MAX} attempts that took an hour`
    return {
      kind: 'stuck',
      step: name,
      reason: `${name} could not be compensated ${limit}: ${failure.message}`,
      error,
    }
  }
  // A child reports its own failures.
  if (child === undefined) {
    const times = { failedAt: next.failedAt!, delayMs: delayMs! }
    reportRetry(claimed, { what: 'undo', name, attempt: count, error, ...times })
  }
  return { kind: 'waits', untilMs, step: name }
}
