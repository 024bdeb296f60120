import { hasCode, isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { CAUSES_MAX, isStepFailure } from '../attempt/step-result.ts'
import type { Journal } from '../storage/journal.ts'

/** An error or a change in code that an earlier run got past, or a stored value that the code cannot read. */
export interface ReplayFailure {
  readonly error: unknown
  /** The recorded step that the replay did not get past. Undefined if the input could not be read. */
  readonly step: string | undefined
  /** What changed code did in the run's past, such as `returns`. Unlike an error, that would happen in every replay. */
  readonly change?: string | undefined
  /** Set if the options of `step` were refused. The run need not have begun that step. */
  readonly isRefused?: boolean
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

/** Whether JavaScript itself raises such errors for faulty code, so that this is unlikely to be a decision to fail. */
const isBug = (error: unknown): boolean =>
  Error.isError(error) && (error instanceof TypeError || error instanceof ReferenceError)

/**
 * After a crash, the previous worker may have been in a step without a record. Only the kind of error then shows that
 * changed code is at fault. Returns the place that the replay did not get past.
 */
export function bugAfterCrash(
  { run, steps, claimed }: Journal,
  error: unknown,
  called: ReadonlyMap<string, unknown>,
): string | undefined {
  const last = [...called.keys()].at(-1)
  const isResumed = claimed.isRecovered || run.replayFailures !== undefined
  return isResumed && last !== undefined && isBug(error) && hasEnded(steps, last)
    ? `after ${last}`
    : undefined
}

/** A sleep outside a race does not count. It stores its end only at times, and that must not decide how a run fails. */
function hasEnded(steps: Journal['steps'], step: string): boolean {
  const { end, kind, order = 0 } = steps.get(step) ?? {}
  if (end === undefined || kind !== 'sleep') return end !== undefined
  return [...steps.values()].some(
    ({ firstOrder = Infinity, order: last }) => firstOrder <= order && order < last,
  )
}

const WAYS_OUT =
  'if it branches on a value such as Date.now(), read that value in a step. If its code has changed, roll back, put the change behind steps.patched, or accept it with retry({ acceptChanges: true })'

export function describeReplayFailure({ error, step, change, isRefused }: ReplayFailure): string {
  if (isRefused) return `the step ${step} is refused until its options are corrected: ${errorText(error)}`
  if (change !== undefined)
    return `the function ${change} before it is back at the step ${step}, where this run had stopped: ${WAYS_OUT}${change.startsWith('fails') ? '. If a step failed in an outage, retry() runs it again' : ''}`
  return step === undefined
    ? `the input cannot be read: ${errorText(error)}`
    : `the replay failed before it reached the step ${step}, which this saga has begun: ${errorText(error)}`
}
