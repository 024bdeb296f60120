import { APPLIED, defineGuarantees, type Findings } from '../../support/guarantee.ts'
import {
  DEFAULT_RETRY_FOR_MS,
  hasFailed,
  longestBackoffMs,
  mayBeUsedUp,
  type UsedTime,
  usedTimes,
} from '../harness/attempt-rules.ts'
import { HOUR_MS } from '../harness/draw.ts'
import { type Attempt, hasSucceeded } from '../harness/handler.ts'
import type { World } from '../harness/world.ts'
import { KINDS, type Kind, type Plan, type Setup } from './generator.ts'

const DEFAULT_TIMEOUT_MS = HOUR_MS
const TIMEOUTS_MAX = 3
/** How long due work may wait for an idle worker. */
const START_WITHIN_MS = 1_500
/** How long the other workers may need to take over from one that has exited. */
const RECOVERY_MS = 30_000

export interface Task {
  readonly name: string
  readonly kind: Kind
  readonly plan: Plan
  readonly attempts: Attempt[]
  /** It is `given up` if it is a dead letter, or if its run waits for an operator. */
  end?: 'done' | 'given up' | 'compensated'
}

export interface History {
  readonly world: World
  readonly setup: Setup
  readonly tasks: Task[]
  readonly pauses: { readonly fromMs: number; toMs: number }[]
}

/** Whether no pause, backlog or change of workers can have delayed a retry. */
function isPunctual({ world, setup, pauses }: History, failed: Attempt, next: Attempt): boolean {
  const periods = [...pauses, ...world.downtimes]
  return (
    setup.concurrency > 1 &&
    !periods.some(({ fromMs, toMs }) => fromMs <= next.startMs && toMs + RECOVERY_MS >= failed.startMs)
  )
}

const usedTimesOf = ({ attempts }: Task, history: History): UsedTime[] =>
  usedTimes(history.world, attempts, {}, { isPunctual: (failed, next) => isPunctual(history, failed, next) })

const hasTimedOut = ({ abortCode }: Attempt): boolean => abortCode === 'timeout'

/** Whether the third default timeout or the fifth crash may have ended the retries. */
const mayHaveOtherLimit = ({ attempts }: Task, { world }: History): boolean =>
  attempts.filter(hasTimedOut).length >= TIMEOUTS_MAX || mayBeUsedUp({}, 0, world.crashes.length)

function* outageOnlyDelays(task: Task, history: History): Findings {
  const { name, attempts, end } = task
  if (end === 'done' && !attempts.some(hasSucceeded)) yield `${name} is done, but never succeeded`
  if (mayHaveOtherLimit(task, history)) return
  const usedMs = usedTimesOf(task, history).at(-1)?.mostMs ?? 0
  // Only a pause or a snooze lets the retries last longer.
  if (attempts.length > 0 && attempts.at(-1)!.startMs - attempts[0]!.startMs > 24 * HOUR_MS) yield APPLIED
  if (end !== 'done' && usedMs < DEFAULT_RETRY_FOR_MS)
    yield `${name} was ${end} after ${attempts.length} attempts, and at most ${usedMs} ms of its time`
}

function* retriesEnd(task: Task, history: History): Findings {
  const { name, attempts, end } = task
  if (end === 'given up' && !mayHaveOtherLimit(task, history)) yield APPLIED
  const used = usedTimesOf(task, history)
  for (const [at, next] of attempts.slice(1).entries()) {
    const failed = attempts[at]!
    if (used[at]!.leastMs > DEFAULT_RETRY_FOR_MS && hasFailed(failed) && isPunctual(history, failed, next))
      yield `${name} was retried after its time`
  }
}

function* backoffIsBounded(task: Task, history: History): Findings {
  const { name, attempts } = task
  for (const [at, next] of attempts.slice(1).entries()) {
    const failed = attempts[at]!
    if (!hasFailed(failed) || !isPunctual(history, failed, next)) continue
    const waitedMs = next.startMs - failed.endMs - history.world.skewMs
    yield APPLIED
    if (waitedMs > longestBackoffMs(failed.endMs - attempts[0]!.startMs) + START_WITHIN_MS)
      yield `${name} was retried after ${waitedMs} ms`
  }
}

function* abortedAfterAnHour({ name, plan, attempts }: Task): Findings {
  if (plan.kind !== 'is slow' || plan.signal === 'is ignored') return
  for (const attempt of attempts) {
    const ranMs = Math.min(attempt.abortMs, attempt.endMs) - attempt.startMs
    if (hasTimedOut(attempt)) yield APPLIED
    if (hasTimedOut(attempt) ? Math.abs(ranMs - DEFAULT_TIMEOUT_MS) > 1 : ranMs > DEFAULT_TIMEOUT_MS + 1)
      yield `${name} ran for ${ranMs} ms without an abort`
  }
}

function* slowHandlerIsKept(task: Task, history: History): Findings {
  const { name, attempts, end } = task
  for (const [at, attempt] of attempts.entries()) {
    const next = attempts[at + 1]
    const isCrashed = history.world.crashes.some(
      ({ line }) => attempt.start < line && line < (next?.start ?? Infinity),
    )
    // A close that runs out of time hands the work over, whatever its handler does.
    if (isCrashed || attempt.outcome === 'is killed' || attempt.shutDown !== undefined) continue
    if (attempt.endMs > attempt.startMs + DEFAULT_TIMEOUT_MS) yield APPLIED
    if (next !== undefined && next.start < attempt.end) yield `${name} ran twice at once`
    if (hasSucceeded(attempt) && (next !== undefined || end !== 'done')) yield `${name} lost its result`
  }
}

function* thirdTimeoutEnds({ name, attempts, end }: Task, { world }: History): Findings {
  const counted = attempts.filter(
    (each) => hasTimedOut(each) && each.outcome !== 'is killed' && each.shutDown === undefined,
  )
  if (counted.length < TIMEOUTS_MAX || world.crashes.length > 0) return
  yield APPLIED
  if (end !== 'given up') yield `${name} is ${end}`
}

function* onlyDecisionCompensates({ name, end }: Task): Findings {
  if (end === 'given up') yield APPLIED
  if (end === 'compensated') yield `${name} was compensated`
}

/** Declares a law once for each kind of handler, so that each has a count of its own. */
const lawFor = (kinds: readonly Kind[], law: string, check: (task: Task, history: History) => Findings) =>
  kinds.flatMap((kind) =>
    defineGuarantees<History>('defaults', {
      *[`${law} (${kind})`](history: History) {
        for (const task of history.tasks) if (task.kind === kind) yield* check(task, history)
      },
    }),
  )

export const guarantees = [
  ...lawFor(['step'], 'a run whose retries have ended is not compensated', onlyDecisionCompensates),
  ...lawFor(
    KINDS,
    'work is retried for 23 hours since its last snooze, without its pauses',
    outageOnlyDelays,
  ),
  ...lawFor(KINDS, 'the retries end after that time', retriesEnd),
  ...lawFor(
    KINDS,
    'the backoff is at most five minutes, or a tenth of the time spent failing',
    backoffIsBounded,
  ),
  ...lawFor(KINDS, 'the signal of a handler aborts after an hour', abortedAfterAnHour),
  ...lawFor(
    KINDS,
    'a slow handler runs alone, and keeps its result unless it has seen an abort',
    slowHandlerIsKept,
  ),
  ...lawFor(KINDS, 'the third default timeout ends the retries', thirdTimeoutEnds),
]
