import { types } from 'node:util'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { CAUSES_MAX, isStepFailure } from '../attempt/step-result.ts'
import type { Journal } from '../storage/journal.ts'

/** An error in code that an earlier run got past, or a stored value that the code cannot read. */
export interface ReplayFailure {
  readonly error: unknown
  /** The recorded step that the replay did not get past. Undefined if the input could not be read. */
  readonly step: string | undefined
}

/**
 * Returns the steps at which the function last waited. Journals of earlier releases do not record them, and neither do
 * those of sagas that have never waited.
 */
export function frontierOf({ run: { frontier, generation }, steps }: Journal): readonly string[] {
  const orders = new Set(frontier?.generation === generation ? frontier?.orders : [])
  return [...steps].filter(([, { order }]) => orders.has(order)).map(([name]) => name)
}

/**
 * Returns the name of the first step in the journal that this replay has not called yet. With `lock`, only steps that
 * began while the saga function held that lock are considered.
 */
export function unreachedStep(
  { steps }: Journal,
  called: ReadonlyMap<string, unknown>,
  lock?: string,
): string | undefined {
  const unreached = [...steps].filter(
    ([name, { inside, locks }]) =>
      inside === undefined &&
      !called.has(name) &&
      (lock === undefined || (Array.isArray(locks) && locks.includes(lock))),
  )
  return unreached.sort(([, left], [, right]) => left.order - right.order)[0]?.[0]
}

/**
 * Classifies an error by walking its `cause` chain: `step` for the stored failure of a step, `transient` for a
 * transient Dure error, and otherwise `unknown`.
 */
export function originOf(error: unknown): 'step' | 'transient' | 'unknown' {
  try {
    for (let each = error, depth = 0; each && depth < CAUSES_MAX; each = (each as Error).cause, depth++) {
      if (isStepFailure(each)) return 'step'
      if (isTransient(each) || hasCode(each, 'not-acquired')) return 'transient'
    }
  } catch {
    // A value whose `cause` cannot be read is classified like any other thrown value.
  }
  return 'unknown'
}

/**
 * Decides whether an error of the saga function is a replay failure. If so, returns the recorded step that the replay did
 * not get past. `hasReturned` says whether the function has received the outcome of a step, and `hasAdvanced`
 * whether it has done more than replay.
 */
export function blockedStep(
  journal: Journal,
  error: unknown,
  called: ReadonlyMap<string, unknown>,
  hasReturned: (step: string) => boolean,
  hasAdvanced: boolean,
): string | undefined {
  const steps = [...journal.steps]
    .filter(([, { inside }]) => inside === undefined)
    .sort(([, left], [, right]) => left.order - right.order)
  const frontier = frontierOf(journal)
  const added = steps.slice(steps.findLastIndex(([name]) => frontier.includes(name)) + 1)
  // If the function is past a later wait, then new code has removed the frontier.
  const isRemoved =
    !isBug(error) && added.some(([name, { untilMs }]) => untilMs !== undefined && hasReturned(name))
  if (frontier.length > 0 && !frontier.some(hasReturned) && !isRemoved) {
    // A step that new code has added may fail the saga, like any other step.
    if (originOf(error) === 'step' && added.some(([, { end = {} }]) => 'failed' in end)) return undefined
    return unreachedStep(journal, called) ?? frontier[0]
  }
  if (originOf(error) === 'step') return undefined
  // The function is past a wait, so the earlier steps that it has not called were removed from the code.
  const passed = steps.findLastIndex(
    ([name, { untilMs }]) => (untilMs !== undefined || frontier.includes(name)) && hasReturned(name),
  )
  const requiredFrom = hasAdvanced ? (journal.run.repaired?.nextOrder ?? 0) : 0
  return steps.find(
    ([name, { order }], at) =>
      !called.has(name) && order >= requiredFrom && (at > passed || (!isRemoved && frontier.includes(name))),
  )?.[0]
}

/** Whether JavaScript itself raises such errors for faulty code, so that this is unlikely to be a decision to fail. */
const isBug = (error: unknown): boolean =>
  types.isNativeError(error) && (error instanceof TypeError || error instanceof ReferenceError)

/**
 * Like `blockedStep`, for a run that has only replayed its journal. The previous worker may have been in a step without a
 * record. A shutdown stores its name, but after a crash only the kind of error shows that the code is at fault.
 */
export function interruptedStep(
  { run, steps, claimed }: Journal,
  error: unknown,
  called: ReadonlyMap<string, unknown>,
): string | undefined {
  if (originOf(error) === 'step') return undefined
  const step = run.interrupted?.generation === run.generation ? run.interrupted?.step : undefined
  if (step !== undefined && !called.has(step)) return step
  const last = [...called.keys()].at(-1)
  const isResumed = claimed.isRecovered || run.replayFailures !== undefined
  return isResumed && last !== undefined && steps.get(last)?.end !== undefined && isBug(error)
    ? `after ${last}`
    : undefined
}

export const describeReplayFailure = ({ error, step }: ReplayFailure): string =>
  step === undefined
    ? `the input cannot be read: ${errorText(error)}`
    : `the replay failed before it reached the step ${step}, which this saga has begun: ${errorText(error)}`
