import type { BackoffMs } from '../../../src/blocks/core/failure-policy.ts'
import { APPLIED, type Findings } from '../../support/guarantee.ts'
import { deadLetter, HOUR_MS, retrySoon, skip, snooze } from './draw.ts'
import type { Attempt, Work } from './handler.ts'
import type { World } from './world.ts'

export const DEFAULT_RETRY_FOR_MS = 23 * HOUR_MS
const DEFAULT_CRASHES = 4
/** A retry that starts late, as after a pause, uses at most this much more of the time, or a tenth of `retryForMs`. */
const LATE_MS_MAX = 5 * 60_000

/** The options of a worker or a subscription, or of a job. */
export interface Policy {
  readonly name?: string | undefined
  readonly retryForMs?: number | undefined
  readonly attempts?: number | undefined
  readonly crashes?: number | undefined
  readonly backoffMs?: BackoffMs | undefined
  readonly onError?: unknown
}

/** A job's own options replace those of its worker. */
export const policyOf = (worker: Policy, own: Policy): Policy => ({
  ...worker,
  name: own.name,
  attempts: own.attempts ?? worker.attempts,
  backoffMs: own.backoffMs ?? worker.backoffMs,
})

export const limitOf = ({ attempts }: Policy): number => attempts ?? Infinity

/** The one rule: work is retried by time, unless `attempts` is set. If both are set, both limit it. */
const retryForMsOf = ({ attempts, retryForMs }: Policy): number =>
  retryForMs ?? (attempts === undefined ? DEFAULT_RETRY_FOR_MS : Infinity)
const isTimed = (policy: Policy): boolean => retryForMsOf(policy) < Infinity

/** The limit of the default backoff, for work that has been failing for this long. The drawn backoffs are shorter. */
export const longestBackoffMs = (failingMs: number): number => Math.max(5 * 60_000, failingMs / 10)

/** Whether this many failures and crashes may use up the attempts or the crashes that a policy allows. */
export const mayBeUsedUp = (policy: Policy, failures: number, crashes: number): boolean =>
  failures + Math.max(0, crashes - (policy.crashes ?? 0)) >= limitOf(policy) ||
  (isTimed(policy) && crashes > (policy.crashes ?? DEFAULT_CRASHES))

/** Whether the last attempt of some work may have started after its time was up. */
export const isOutOfTime = (world: World, { attempts }: Pick<Work, 'attempts'>, policy: Policy): boolean =>
  usedTimes(world, attempts, policy).some(({ mostMs }) => mostMs >= retryForMsOf(policy))

/** How much of its retry time some work has used when an attempt starts. The model does not know each due time, so these are bounds. */
export interface UsedTime {
  readonly leastMs: number
  readonly mostMs: number
}

interface TimingOptions {
  /** Whether each failure is stored at once, and only a snooze starts the time again. */
  readonly isContinuous?: boolean
  /** Whether nothing can have delayed a retry beyond its due time. */
  readonly isPunctual?: (failed: Attempt, next: Attempt) => boolean
}

/**
 * Returns the used time at the start of each attempt. It counts from the start of the first failed attempt since the last
 * snooze, without the pauses. A crash alone does not start it.
 */
export function usedTimes(
  world: World,
  attempts: readonly Attempt[],
  policy: Policy,
  { isContinuous = true, isPunctual }: TimingOptions = {},
): UsedTime[] {
  const { skewMs } = world
  const lateMsMax = Math.min(LATE_MS_MAX, retryForMsOf(policy) / 10)
  let leastMs: number | undefined
  let mostMs: number | undefined
  return attempts.map((next, at) => {
    const attempt = attempts[at - 1]
    if (attempt === undefined) return { leastMs: 0, mostMs: 0 }
    const { startMs, endMs, abortMs, outcome, shutDown } = attempt
    // An outcome is lost if its worker crashes or is cut off before it is stored.
    const isStored = shutDown === undefined && !mayHaveCrashed(world, attempt, next)
    const maySnooze = attempt.isSnoozed === true || policy.onError === snooze
    const spanMs = next.startMs - startMs

    if (maySnooze && isStored && outcome === 'throws' && abortMs === Infinity) mostMs = undefined
    else if (mostMs !== undefined || outcome !== 'is killed' || abortMs < Infinity) {
      const failingMs = (mostMs ?? 0) + endMs - startMs
      const latestMs = isStored ? failingMs + longestBackoffMs(failingMs) + lateMsMax + 2 * skewMs : Infinity
      mostMs = Math.min((mostMs ?? 0) + spanMs, latestMs)
    }

    if (maySnooze) leastMs = undefined
    else if (isContinuous && isStored && hasFailed(attempt)) {
      const countedUntilMs = endMs + (fixedBackoffMs(policy) ?? 0) + lateMsMax - skewMs
      leastMs =
        (leastMs ?? 0) + (isPunctual?.(attempt, next) ? spanMs : Math.min(spanMs, countedUntilMs - startMs))
    }
    // Times are stored in whole milliseconds.
    return { leastMs: (leastMs ?? 0) - skewMs - at, mostMs: mostMs === undefined ? 0 : mostMs + skewMs + at }
  })
}

/** Yields the attempts that were the last before their time was up, or were not the last after it. */
export function* retriedByTime(world: World, work: Work, policy: Policy, options?: TimingOptions): Findings {
  const retryForMs = retryForMsOf(policy)
  if (!isTimed(policy)) return
  for (const [at, { leastMs, mostMs }] of usedTimes(world, work.attempts, policy, options).entries()) {
    const { told } = work.attempts[at]!
    if (leastMs > 0) yield APPLIED
    if (told.isLastAttempt && told.attempt! < limitOf(policy) && mostMs < retryForMs)
      yield `${work.name} had its last attempt with time and attempts left`
    if (!told.isLastAttempt && leastMs > retryForMs) yield `${work.name} was retried after its time`
  }
}

export const failsAtOnce = ({ onError }: Policy): boolean => onError === deadLetter || onError === skip

/** Whether an attempt failed by throwing, without having been aborted or snoozed. */
export const hasFailed = ({ outcome, abortMs, isSnoozed }: Attempt): boolean =>
  outcome === 'throws' && abortMs === Infinity && !isSnoozed

/** The delay after a failed attempt, if it is a fixed one. */
export const fixedBackoffMs = ({ backoffMs, onError }: Policy): number | undefined =>
  typeof backoffMs === 'number' && onError !== retrySoon && onError !== snooze ? backoffMs : undefined

/** Yields the attempts whose handler got a wrong `name`, `attempt` or `isLastAttempt`. A job's default name is its queue's. */
export function* misinformed({ name, attempts }: Work, policy: Policy, queue?: string): Generator<string> {
  const limit = limitOf(policy)
  for (const { told } of attempts) {
    if (told.name !== (policy.name ?? queue)) yield `${name} had the name ${told.name}`
    const mayBeEarly = isTimed(policy) && told.isLastAttempt === true
    if (told.attempt! > limit || (told.isLastAttempt !== (told.attempt === limit) && !mayBeEarly))
      yield `${name} had isLastAttempt ${told.isLastAttempt} in attempt ${told.attempt} of ${limit}`
  }
}

export const mayHaveCrashed = ({ crashes }: World, attempt: Attempt, next: Attempt): boolean =>
  crashes.some(({ line }) => attempt.start < line && line < next.start)

/** Only a snooze, a shutdown or an allowed crash repeats a last attempt, and what `isExcused` accepts. */
export function* repeatedLastAttempts(
  world: World,
  { name, attempts }: Work,
  policy: Policy,
  isExcused: (attempt: Attempt) => boolean = () => false,
): Generator<string> {
  const { onError, crashes } = policy
  for (const [at, attempt] of attempts.slice(0, -1).entries()) {
    const { told, isSnoozed, shutDown, outcome } = attempt
    const mayRepeat = isSnoozed || shutDown !== undefined || (onError === snooze && outcome !== 'is killed')
    // These options allow crashes that use no attempt.
    const mayBeFree =
      (isTimed(policy) || crashes !== undefined) && mayHaveCrashed(world, attempt, attempts[at + 1]!)
    if (told.isLastAttempt && !mayRepeat && !mayBeFree && !isExcused(attempt))
      yield `${name} ran after its last attempt`
  }
}

export function* earlyRetries(world: World, work: Work, policy: Policy): Findings {
  const { name, attempts } = work
  const { skewMs } = world
  const used = usedTimes(world, attempts, policy)
  for (const [at, next] of attempts.slice(1).entries()) {
    // The last attempt starts when the time is up.
    if (used[at + 1]!.mostMs >= retryForMsOf(policy)) return
    const waitedMs = next.startMs - attempts[at]!.endMs
    if (!hasFailed(attempts[at]!)) continue
    const leastMs = (fixedBackoffMs(policy) ?? 0) - skewMs
    if (leastMs > 0) yield APPLIED
    if (waitedMs < leastMs) yield `${name} was retried after ${waitedMs} ms`
  }
}
