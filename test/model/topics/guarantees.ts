import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import {
  failsAtOnce,
  isOutOfTime,
  limitOf,
  mayBeUsedUp,
  misinformed,
  repeatedLastAttempts,
  retriedByTime,
} from '../harness/attempt-rules.ts'
import { skip } from '../harness/draw.ts'
import { isUndisputed } from '../harness/finished-work.ts'
import { type Attempt, hasSucceeded, runningAt, untilShutdown, type Work } from '../harness/handler.ts'
import type { World } from '../harness/world.ts'
import type { Setup } from './generator.ts'

/** One event in one consumer group. */
export interface Delivery extends Work {
  readonly key: string | undefined
  readonly isDuplicate: boolean
  isDeadLetter?: boolean
  /** The `runs` of its dead letter. */
  runs?: number
  /** The lines of the trace at which its dead letter was replayed. */
  readonly replays: number[]
}

/** What one consumer group saw. */
export type History = Setup['groups'][number] & {
  readonly deliveries: readonly Delivery[]
  readonly effects: ReadonlyMap<string, number>
  readonly world: World
}

/** A member that has lost its lease does not wait for its handlers beyond their timeouts, nor does the next owner. */
const untilLost = (attempt: Attempt): Attempt => ({
  ...attempt,
  end: Math.min(attempt.lost ?? Infinity, attempt.end),
})

/** The attempts of an event, by the number of replays before them. */
const roundsOf = ({ attempts, replays }: Delivery): Map<number, Attempt[]> =>
  Map.groupBy(attempts, ({ start }) => replays.filter((line) => line < start).length)

export const guarantees = defineGuarantees<History>('topics', {
  *'an event is retried until its time has passed or its attempts are used'({ deliveries, options, world }) {
    if (!world.environment.isVirtual) return
    for (const delivery of deliveries)
      for (const attempts of roundsOf(delivery).values())
        yield* retriedByTime(world, { ...delivery, attempts }, options)
  },

  *'a dead letter shows how often its handler ran'({ deliveries, world }) {
    // The runs that end with their process are estimated.
    if (world.crashes.length > 0) return
    for (const delivery of deliveries) {
      const started = roundsOf(delivery).get(delivery.replays.length)?.length ?? 0
      if (!delivery.isDeadLetter) continue
      yield APPLIED
      if (delivery.runs !== started) yield `${delivery.name} shows ${delivery.runs} of ${started} runs`
    }
  },

  *'a finished event is not redelivered while its member lives and no other has taken over'({
    deliveries,
    world,
  }) {
    for (const { name, attempts } of deliveries) {
      for (const [at, attempt] of attempts.entries()) {
        const next = attempts[at + 1]
        if (!hasSucceeded(attempt) || !isUndisputed(world, attempt, next?.start ?? attempt.end)) continue
        yield APPLIED
        if (next !== undefined) yield `${name} ran again`
      }
    }
  },

  *'every event is handled, or fails for a reason'({ deliveries, options, confirms, effects, world }) {
    const allowed = failsAtOnce(options) ? 1 : limitOf(options)
    for (const { name, attempts, isDuplicate, isDeadLetter } of deliveries) {
      const isHandled = confirms ? effects.has(name) : attempts.some(({ outcome }) => outcome === 'returns')
      const failures = attempts.filter((attempt) => !hasSucceeded(attempt)).length
      const mayFail =
        failures >= allowed ||
        (failures > 0 && isOutOfTime(world, { attempts }, options)) ||
        mayBeUsedUp(options, 0, Math.min(attempts.length, world.crashes.length))
      if (!isDuplicate && !mayFail) yield APPLIED
      if (isDeadLetter && !mayFail) yield `${name} is a dead letter with attempts left`
      if (!isDuplicate && !isHandled && !isDeadLetter && !(mayFail && options.onError === skip))
        yield `${name} is lost`
    }
  },

  *'an event takes effect once'({ deliveries, effects }) {
    for (const { name, attempts, isDuplicate, isDeadLetter } of deliveries) {
      if (effects.has(name)) yield APPLIED
      if ((effects.get(name) ?? 0) > (isDeadLetter ? 0 : 1)) yield `${name} was confirmed too often`
      if (isDuplicate && attempts.length > 0) yield `${name} is a duplicate, and was delivered`
    }
  },

  *'an event that runs out of attempts sees exactly one last attempt'({ deliveries, options, world }) {
    for (const delivery of deliveries) {
      const { name, replays, isDeadLetter } = delivery
      yield* misinformed(delivery, options)
      // A member that crashes has not stored its latest failures.
      if (world.crashes.length > 0) continue
      for (const [round, attempts] of roundsOf(delivery)) {
        yield* repeatedLastAttempts(world, { ...delivery, attempts }, options)
        const hasRunOut = (round < replays.length || isDeadLetter) && !failsAtOnce(options)
        if (!hasRunOut) continue
        yield APPLIED
        if (!attempts.at(-1)!.told.isLastAttempt) yield `${name} is a dead letter without a last attempt`
      }
    }
  },

  *'a member runs no more handlers than its concurrency, and a key runs one'({ deliveries, options }) {
    for (const { key, attempts } of deliveries) {
      for (const attempt of attempts) {
        const running = (among: readonly Delivery[]) =>
          runningAt(
            attempt,
            among
              .flatMap((each) => each.attempts)
              .map(untilShutdown)
              .map(untilLost),
            options.graceMs,
          )
        const { concurrency = 1 } = options
        const load = running(deliveries).filter(({ process }) => process === attempt.process).length
        if (load === concurrency) yield APPLIED
        if (load > concurrency) yield `${attempt.name} started in a full member`
        if (key !== undefined && running(deliveries.filter((each) => each.key === key)).length > 1)
          yield `${attempt.name} started beside another handler of its key`
      }
    }
  },

  *'the events of a key are handled in order'({ deliveries, world }) {
    const latest = new Map<string, number>()
    for (const { name, key, attempts, replays } of deliveries) {
      if (key === undefined || attempts.length === 0) continue
      if (latest.has(key)) yield APPLIED
      if (attempts[0]!.start < (latest.get(key) ?? 0)) yield `${name} overtook an earlier event`
      // A crash or a replay delivers an event again after later ones.
      latest.set(key, attempts.at(world.crashes.length > 0 || replays.length > 0 ? 0 : -1)!.start)
    }
  },
})
