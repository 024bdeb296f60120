import type { BackoffMs } from '../../../src/blocks/core/failure-policy.ts'
import { deadLetter, retrySoon, skip, snooze } from './draw.ts'
import type { Attempt, Work } from './handler.ts'
import type { World } from './world.ts'

/** The circuit breaker opens when this many jobs or events fail, among the last `BREAKER_WINDOW` failures. */
export const BREAKER_JOBS = 5
const BREAKER_WINDOW = 9
const DEFAULT_OUTAGE_MS = 3_600_000

/** The options of a worker or a subscription, or of a job. */
export interface Policy {
  readonly name?: string | undefined
  readonly attempts?: number | undefined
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

export const limitOf = ({ attempts = 5 }: Policy): number => attempts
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
    if (told.attempt! > limit || told.isLastAttempt !== (told.attempt === limit))
      yield `${name} had isLastAttempt ${told.isLastAttempt} in attempt ${told.attempt} of ${limit}`
  }
}

/** Only a snooze or a shutdown repeats a last attempt, and what `isExcused` accepts. */
export function* repeatedLastAttempts(
  { name, attempts }: Work,
  { onError }: Policy,
  isExcused: (attempt: Attempt) => boolean = () => false,
): Generator<string> {
  for (const attempt of attempts.slice(0, -1)) {
    const { told, isSnoozed, shutDown, outcome } = attempt
    const mayRepeat = isSnoozed || shutDown !== undefined || (onError === snooze && outcome !== 'is killed')
    if (told.isLastAttempt && !mayRepeat && !isExcused(attempt)) yield `${name} ran after its last attempt`
  }
}

export function* earlyRetries(
  { skewMs }: World,
  { name, attempts }: Work,
  policy: Policy,
): Generator<string> {
  for (const [at, next] of attempts.slice(1).entries()) {
    const waitedMs = next.startMs - attempts[at]!.endMs
    if (hasFailed(attempts[at]!) && waitedMs < (fixedBackoffMs(policy) ?? 0) - skewMs)
      yield `${name} was retried after ${waitedMs} ms`
  }
}

/**
 * Yields the last attempts that started within `outageMs` of their first failure, although the failures in their process
 * had opened its circuit breaker. `all` is the work of one queue or consumer group.
 */
export function* probingLastAttempts(world: World, all: readonly Work[], worker: Policy): Generator<string> {
  const { outageMs = DEFAULT_OUTAGE_MS, onError } = worker
  // These failures are not reported to the breaker.
  if (failsAtOnce(worker) || onError === snooze) return
  const byEnd = all.flatMap(({ attempts }) => attempts).sort((left, right) => left.end - right.end)
  for (const { name, attempts, isHurried } of all) {
    if (isHurried) continue
    const last = attempts.find(({ told }) => told.isLastAttempt)
    if (last === undefined || last === attempts[0] || !hasFailed(attempts[0]!)) continue
    // A recovered job starts without asking the breaker.
    if (world.crashes.some(({ line }) => attempts[0]!.start < line && line < last.start)) continue
    if (last.startMs >= attempts[0]!.endMs + outageMs - world.skewMs) continue
    const before = byEnd.filter(({ process, end }) => process === last.process && end < last.start)
    // A failure in the same millisecond may have come after the claim.
    const failed = before
      .slice(before.findLastIndex((each) => !hasFailed(each)) + 1)
      .filter(({ endMs }) => endMs < last.startMs)
    const ids = new Set(failed.slice(-BREAKER_WINDOW).map(({ told }) => told.id))
    // The failures of a dead letter count only briefly.
    for (const { told } of before) if (told.isLastAttempt) ids.delete(told.id)
    if (ids.size >= BREAKER_JOBS) yield `${name} had its last attempt in an outage`
  }
}
