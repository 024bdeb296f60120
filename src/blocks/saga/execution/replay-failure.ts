import type { BlockContext } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { DEFAULT_ATTEMPTS, retryDelayMs, SAGA_STUCK_AFTER_MS } from '../../core/failure-policy.ts'
import { logOf } from '../../core/monitor.ts'
import { isStepFailure } from '../step/step-result.ts'
import type { Journal } from '../storage/journal.ts'
import type { RunRecord } from '../storage/saga-rows.ts'

const CAUSES_MAX = 5

/**
 * An error that the saga function threw outside any step during a replay, before it reached the recorded step `step`.
 * An earlier run executed the same code without an error.
 */
export interface ReplayFailure {
  readonly error: unknown
  readonly step: string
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
 * Whether a saga whose replay threw `error` is retried later instead of compensated. With `isStrict`, errors of unknown
 * origin are not retried, so that a saga function that is not deterministic fails at once.
 */
export function isRetried(error: unknown, run: RunRecord, isStrict: boolean): boolean {
  const origin = originOf(error)
  if (origin !== 'unknown') return origin === 'transient'
  return !isStrict && (run.replayFailures?.count ?? 0) + 1 < DEFAULT_ATTEMPTS
}

export const describeReplayFailure = ({ error, step }: ReplayFailure): string =>
  `the replay failed before it reached the step ${step}, which this saga has begun: ${errorText(error)}`

/**
 * Logs a failed replay, and returns the run record that schedules the saga's next attempt with backoff. Returns
 * undefined once the replays have been failing for a day.
 */
export function retryReplay(
  context: BlockContext,
  { run, claimed }: Journal,
  failure: ReplayFailure,
): RunRecord | undefined {
  const nowMs = context.runtime.clock.wallMs()
  const sinceMs = Math.max(run.replayFailures?.sinceMs ?? nowMs, run.retriedAt ?? 0)
  if (nowMs - sinceMs >= SAGA_STUCK_AFTER_MS) return undefined
  const count = (run.replayFailures?.count ?? 0) + 1
  if (Number.isInteger(Math.log2(count))) {
    const where = `saga ${claimed.saga}/${claimed.id}`
    logOf(context).warn(
      { event: 'replay-retrying', where, step: failure.step, attempt: count, err: failure.error },
      `${where}: will be retried after attempt ${count}, because ${describeReplayFailure(failure)}`,
    )
  }
  const dueAt = Math.ceil(nowMs + retryDelayMs(context.runtime, count))
  return { ...run, dueAt, waitsFor: [`replay ${failure.step}`], replayFailures: { sinceMs, count } }
}
