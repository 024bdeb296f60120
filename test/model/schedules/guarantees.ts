import { APPLIED, defineGuarantees } from '../../support/guarantee.ts'
import {
  earlyRetries,
  fixedBackoffMs,
  hasFailed,
  limitOf,
  mayHaveCrashed,
  misinformed,
  repeatedLastAttempts,
  usedTimes,
} from '../harness/attempt-rules.ts'
import { runningAt, untilShutdown, type Work } from '../harness/handler.ts'
import type { World } from '../harness/world.ts'
import type { Setup } from './generator.ts'

/** The time that workers need to take over from one that has crashed, and to catch up. */
const RECOVERY_MS = 30_000

/** A time during which a schedule was active with one interval. */
export interface Period {
  readonly everyMs: number
  readonly fromMs: number
  toMs: number
  /** Pausing or deleting a schedule drops the occurrences that it has missed. Changing it does not. */
  droppedMs: number
}

/** What happened to one schedule. */
export interface History {
  readonly name: string
  readonly world: World
  readonly options: Setup['stored'] & NonNullable<Setup['inCode']>
  readonly isExclusive: boolean
  readonly periods: Period[]
  /** By the time of the occurrence. */
  readonly runs: Map<number, Work>
  effects: ReadonlyMap<string, number>
}

const isCalm = ({ skewMs, downtimes }: World, atMs: number): boolean =>
  skewMs === 0 &&
  !downtimes.some(({ fromMs, toMs }) => fromMs - RECOVERY_MS <= atMs && atMs <= toMs + RECOVERY_MS)

export const guarantees = defineGuarantees<History>('schedules', {
  *'an occurrence takes effect once'({ runs, effects }) {
    for (const { name } of runs.values()) {
      if (effects.has(name)) yield APPLIED
      if ((effects.get(name) ?? 0) > 1) yield `${name} was confirmed twice`
    }
  },

  *'the runs of an exclusive schedule do not overlap'({ runs, isExclusive, options }) {
    const attempts = [...runs.values()].flatMap((run) => run.attempts).map(untilShutdown)
    for (const attempt of attempts) {
      if (isExclusive && runs.size > 1 && attempt.endMs > attempt.startMs) yield APPLIED
      if (isExclusive && runningAt(attempt, attempts, options.graceMs).length > 1)
        yield `${attempt.name} started beside another run`
    }
  },
})

/** Only a stored schedule adds jobs. */
export const jobGuarantees = defineGuarantees<History>('schedules', {
  *'the jobs of a schedule have its name, attempts and backoffMs'({ runs, options, world }) {
    for (const run of runs.values()) {
      if (run.attempts.length > 0 && (options.name ?? options.attempts) !== undefined) yield APPLIED
      yield* misinformed(run, options, 'digests')
      yield* repeatedLastAttempts(world, run, options)
      yield* earlyRetries(world, run, options)
    }
  },
})

/** These need exact times. */
export const timedGuarantees = defineGuarantees<History>('schedules', {
  *'a schedule runs only at its occurrences, and not after they have expired'({
    runs,
    periods,
    options,
    world,
  }) {
    const { skewMs } = world
    const { spreadMs = 0, expiresInMs = Infinity } = options
    for (const [dueMs, { name, attempts }] of runs) {
      const isDue = ({ everyMs, fromMs, toMs }: Period): boolean =>
        dueMs % everyMs === 0 && dueMs >= fromMs - skewMs - spreadMs && dueMs <= toMs + skewMs
      yield APPLIED
      if (!periods.some(isDue)) yield `${name} is not an occurrence`
      const lateMs = (attempts[0]?.startMs ?? dueMs) - dueMs
      if (lateMs < -skewMs) yield `${name} started early`
      // With `once`, one job also stands for later occurrences.
      const mayBeLate = (options.catchUp ?? 'once') === 'once' || world.crashes.length > 0
      if (!mayBeLate && lateMs > spreadMs + expiresInMs + skewMs) yield `${name} had expired`
    }
  },

  *'a failed run is retried until nine tenths of its interval are over, or as often as its attempts allow'({
    name: schedule,
    runs,
    periods,
    options,
    world,
  }) {
    const { attempts: limit, retryForMs, spreadMs = 0 } = options
    const marginMs = world.skewMs + spreadMs
    const isInCode = schedule === 'report'
    for (const [dueMs, { name, attempts }] of runs) {
      // The interval may have changed meanwhile. The next occurrence may then follow at once, or after two intervals.
      const intervals = periods.map(({ everyMs }) => everyMs)
      const hasChanged = new Set(intervals).size > 1
      const shortestMs = 0.9 * Math.min(...intervals.map((everyMs) => everyMs - (dueMs % everyMs)))
      const longestMs = 0.9 * Math.max(...intervals) * (hasChanged ? 2 : 1)
      const used = usedTimes(world, attempts, {
        ...options,
        retryForMs: Math.min(retryForMs ?? Infinity, shortestMs),
      })
      for (const [at, failed] of attempts.entries()) {
        const next = attempts[at + 1]
        if (!hasFailed(failed) || (next !== undefined && mayHaveCrashed(world, failed, next))) continue
        if (next !== undefined) {
          yield APPLIED
          if (failed.told.attempt! >= limitOf(options)) yield `${name} was retried without attempts left`
          if (limit === undefined && used[at]!.leastMs > longestMs) yield `${name} was retried after its time`
          // No backlog can delay the retry of a schedule in code, so all the time since its first attempt counts.
          const isPunctual =
            isInCode &&
            world.crashes.length === 0 &&
            attempts.slice(0, at + 1).every((each) => hasFailed(each) && isCalm(world, each.startMs))
          if (limit === undefined && isPunctual && failed.startMs - attempts[0]!.startMs > longestMs)
            yield `${name} was retried after its interval`
          continue
        }
        const retryMs = failed.endMs + (fixedBackoffMs(options) ?? 1_000 * 2 ** (failed.told.attempt! - 1))
        const isAllowed =
          limit === undefined
            ? failed.startMs - attempts[0]!.startMs + marginMs + 1_000 < shortestMs
            : failed.told.attempt! < limit
        const isRemoved = periods.every(({ toMs }) => toMs <= retryMs + marginMs + 1_000)
        if (isAllowed && retryForMs === undefined && !isRemoved && isCalm(world, retryMs))
          yield `${name} was not retried`
      }
    }
  },

  *'an occurrence runs unless an option drops it'({ name, runs, periods, options, world }) {
    const marginMs = world.skewMs + (options.spreadMs ?? 0)
    // An earlier job that ended later existed at `dueMs`, unless no worker had been up to add it.
    const mayOverlap = (dueMs: number): boolean =>
      [...runs].some(([earlierMs, run]) => {
        const isMissed = world.workers.every((worker) =>
          world.downtimes.some(
            (down) =>
              down.name === worker.name && down.fromMs < earlierMs - marginMs && dueMs + marginMs < down.toMs,
          ),
        )
        return (
          earlierMs < dueMs &&
          !isMissed &&
          dueMs <= (run.attempts.at(-1)?.endMs ?? Infinity) + marginMs + 1_000
        )
      })
    for (const { everyMs, fromMs, toMs, droppedMs } of periods) {
      for (
        let dueMs = (Math.floor((fromMs + marginMs) / everyMs) + 1) * everyMs;
        dueMs < toMs - marginMs;
        dueMs += everyMs
      ) {
        // Another run may also be waiting for its retry.
        const isBusy = [...runs].some(
          ([otherMs, { attempts }]) =>
            otherMs !== dueMs &&
            attempts[0] &&
            attempts[0].startMs <= dueMs + marginMs &&
            dueMs <= attempts.at(-1)!.endMs + 1_000,
        )
        const catchesUp =
          options.catchUp === 'all' &&
          options.expiresInMs === undefined &&
          !(options.overlap === 'skip' && mayOverlap(dueMs)) &&
          [...runs.keys()].some((laterMs) => dueMs < laterMs && laterMs < droppedMs - marginMs)
        if (!catchesUp && (!isCalm(world, dueMs) || isBusy)) continue
        yield APPLIED
        if (!runs.has(dueMs)) yield `${name} did not run for ${world.timeOf(dueMs)}`
      }
    }
  },
})
