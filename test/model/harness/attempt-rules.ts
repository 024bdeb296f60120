import type { BackoffMs } from '../../../src/blocks/core/failure-policy.ts'
import { APPLIED, type Findings } from '../../support/guarantee.ts'
import { deadLetter, retrySoon, skip, snooze } from './draw.ts'
import type { Attempt, Work } from './handler.ts'
import type { World } from './world.ts'

/** The circuit breaker opens when this many jobs or events fail, among the last `BREAKER_WINDOW` failures. */
export const BREAKER_JOBS = 5
const BREAKER_WINDOW = 9
const DEFAULT_OUTAGE_MS = 3_600_000
const DEFAULT_CRASHES = 4

/** The options of a worker or a subscription, or of a job. */
export interface Policy {
  readonly name?: string | undefined
  readonly retryForMs?: number | undefined
  readonly attempts?: number | undefined
  readonly crashes?: number | undefined
  readonly backoffMs?: BackoffMs | undefined
  readonly outageMs?: number | undefined
  readonly onError?: unknown
}

/** A job's own options replace those of its worker. */
export const policyOf = (worker: Policy, own: Policy): Policy => ({
  ...worker,
  name: own.name,
  attempts: own.attempts ?? worker.attempts,
  backoffMs: own.backoffMs ?? worker.backoffMs,
})

export const limitOf = ({ attempts, retryForMs }: Policy): number =>
  attempts ?? (retryForMs === undefined ? 5 : Infinity)
export const outageMsOf = ({ outageMs, retryForMs }: Policy): number =>
  outageMs ?? (retryForMs === undefined ? DEFAULT_OUTAGE_MS : 0)

/** Whether this many failures and crashes may use up the attempts or the crashes that a policy allows. */
export const mayBeUsedUp = (policy: Policy, failures: number, crashes: number): boolean =>
  failures + Math.max(0, crashes - (policy.crashes ?? 0)) >= limitOf(policy) ||
  (policy.retryForMs !== undefined && crashes > (policy.crashes ?? DEFAULT_CRASHES))

/** Whether an attempt was told that its time is up. `retriedByTime` checks that it was. */
export const isOutOfTime = ({ attempts }: Pick<Work, 'attempts'>, { retryForMs }: Policy): boolean =>
  retryForMs !== undefined && attempts.some(({ told }) => told.isLastAttempt)

/** The earliest time at which `retryForMs` may have passed on some clock. A crash alone does not start that period. */
function earliestDeadlineMs(
  { skewMs }: World,
  { attempts }: Work,
  { retryForMs = Infinity }: Policy,
): number {
  const first = attempts.find(
    ({ isSnoozed, outcome, abortMs }) => abortMs < Infinity || (!isSnoozed && outcome !== 'is killed'),
  )
  return Math.min(first?.endMs ?? Infinity, first?.abortMs ?? Infinity) + retryForMs - skewMs
}

/** Yields the attempts that were the last before `retryForMs` had passed, or were not after it. `isPrompt` says that failures are stored at once. */
export function* retriedByTime(world: World, work: Work, policy: Policy, isPrompt = true): Findings {
  const { retryForMs, onError } = policy
  if (retryForMs === undefined) return
  const failed = work.attempts.find(hasFailed)
  // A failure is lost if its worker crashes or is cut off before it is stored.
  const next = failed && work.attempts[work.attempts.indexOf(failed) + 1]
  const isStored =
    isPrompt && onError !== snooze && next !== undefined && !mayHaveCrashed(world, failed!, next)
  if (isStored) yield APPLIED
  for (const { told, startMs } of work.attempts) {
    if (
      told.isLastAttempt &&
      told.attempt! < limitOf(policy) &&
      startMs < earliestDeadlineMs(world, work, policy)
    )
      yield `${work.name} had its last attempt with time and attempts left`
    if (!told.isLastAttempt && isStored && startMs > (failed?.endMs ?? Infinity) + retryForMs + world.skewMs)
      yield `${work.name} was retried after its time`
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
    const mayBeEarly = policy.retryForMs !== undefined && told.isLastAttempt === true
    if (told.attempt! > limit || (told.isLastAttempt !== (told.attempt === limit) && !mayBeEarly))
      yield `${name} had isLastAttempt ${told.isLastAttempt} in attempt ${told.attempt} of ${limit}`
  }
}

const mayHaveCrashed = ({ crashes }: World, attempt: Attempt, next: Attempt): boolean =>
  crashes.some(({ line }) => attempt.start < line && line < next.start)

/** Only a snooze, a shutdown or an allowed crash repeats a last attempt, and what `isExcused` accepts. */
export function* repeatedLastAttempts(
  world: World,
  { name, attempts }: Work,
  { onError, retryForMs, crashes }: Policy,
  isExcused: (attempt: Attempt) => boolean = () => false,
): Generator<string> {
  for (const [at, attempt] of attempts.slice(0, -1).entries()) {
    const { told, isSnoozed, shutDown, outcome } = attempt
    const mayRepeat = isSnoozed || shutDown !== undefined || (onError === snooze && outcome !== 'is killed')
    // These options allow crashes that use no attempt.
    const mayBeFree =
      (retryForMs ?? crashes) !== undefined && mayHaveCrashed(world, attempt, attempts[at + 1]!)
    if (told.isLastAttempt && !mayRepeat && !mayBeFree && !isExcused(attempt))
      yield `${name} ran after its last attempt`
  }
}

export function* earlyRetries(world: World, work: Work, policy: Policy): Findings {
  const { name, attempts } = work
  const { skewMs } = world
  for (const [at, next] of attempts.slice(1).entries()) {
    // The last attempt starts when the time is up.
    if (next.startMs >= earliestDeadlineMs(world, work, policy)) return
    const waitedMs = next.startMs - attempts[at]!.endMs
    if (!hasFailed(attempts[at]!)) continue
    const leastMs = (fixedBackoffMs(policy) ?? 0) - skewMs
    if (leastMs > 0) yield APPLIED
    if (waitedMs < leastMs) yield `${name} was retried after ${waitedMs} ms`
  }
}

/**
 * Yields the last attempts that started within `outageMs` of their first failure, although the failures in their process
 * had opened its circuit breaker. `all` is the work of one queue or consumer group.
 */
export function* probingLastAttempts(world: World, all: readonly Work[], worker: Policy): Findings {
  const outageMs = outageMsOf(worker)
  // These failures are not reported to the breaker.
  if (failsAtOnce(worker) || worker.onError === snooze) return
  const byEnd = all.flatMap(({ attempts }) => attempts).sort((left, right) => left.end - right.end)
  for (const work of all) {
    const { name, attempts, isHurried } = work
    if (isHurried) continue
    const last = attempts.find(({ told }) => told.isLastAttempt)
    if (last === undefined || last === attempts[0] || !hasFailed(attempts[0]!)) continue
    const isHeld = (moment: Moment): boolean => {
      // The breaker holds back only the last of the allowed attempts.
      if (worker.retryForMs !== undefined && moment.startMs >= earliestDeadlineMs(world, work, worker))
        return false
      // A recovered job starts without asking the breaker.
      if (world.crashes.some(({ line }) => attempts[0]!.start < line && line < moment.start)) return false
      return moment.startMs < attempts[0]!.endMs + outageMs - world.skewMs && isBreakerOpen(byEnd, moment)
    }
    // The guarantee applies if a failure left one attempt, which was not allowed to follow immediately.
    for (const { told, process, end, endMs } of attempts.filter(hasFailed))
      if (told.attempt === last.told.attempt! - 1 && isHeld({ process, start: end + 1, startMs: endMs + 1 }))
        yield APPLIED
    if (isHeld(last)) yield `${name} had its last attempt in an outage`
  }
}

/** Where and when an attempt starts, or could start. */
type Moment = Pick<Attempt, 'process' | 'start' | 'startMs'>

function isBreakerOpen(byEnd: readonly Attempt[], moment: Moment): boolean {
  const before = byEnd.filter(({ process, end }) => process === moment.process && end < moment.start)
  // A failure in the same millisecond may have come after the claim.
  const failed = before
    .slice(before.findLastIndex((each) => !hasFailed(each)) + 1)
    .filter(({ endMs }) => endMs < moment.startMs)
  const ids = new Set(failed.slice(-BREAKER_WINDOW).map(({ told }) => told.id))
  // The failures of a dead letter count only briefly.
  for (const { told } of before) if (told.isLastAttempt) ids.delete(told.id)
  return ids.size >= BREAKER_JOBS
}
