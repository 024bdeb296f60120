import type { Cron } from 'croner'
import { checkNames, checkOptions, type Misplaced, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { createCron } from './create-cron.ts'

/** When a schedule runs: by a cron expression, or at a fixed interval. */
export type When =
  | {
      /**
       * Five fields: minute, hour, day of month, month and day of week. An optional sixth field in front is the second.
       */
      readonly cron: string
      /** An IANA time zone such as `Asia/Seoul`. Defaults to UTC. */
      readonly timeZone?: string
    }
  | { readonly everyMs: number }

/** The catch-up policy: which missed occurrences still run. */
export type CatchUp = 'once' | 'all' | 'never'

/** The options that `dure.schedule` and stored schedules share. */
export interface TimingOptions {
  /**
   * How to handle the occurrences that were missed while no process ran the schedule. `once` (the default) runs the first
   * of them, `all` runs each, and `never` skips those that are more than a minute late.
   */
  readonly catchUp?: CatchUp | undefined
}

/** A validated `When` with its `TimingOptions`. Stored schedules keep it as JSON, so the fields must not be renamed. */
export interface Timing {
  /** The cron expression or the interval, in the text form of `DueTimes.text`. */
  readonly when: string
  readonly catchUp: CatchUp
}

export interface DueTimes {
  /** The human-readable definition. It is stored, and compared to detect that the definition has changed. */
  readonly text: string
  /** The first due time after `ms`, or undefined if there is none. */
  after(ms: number): number | undefined
}

const whenNames = { cron: true, timeZone: true, everyMs: true } as const

export const timingNames: Names<TimingOptions> = { catchUp: true }
const IN_WHEN = 'pass "timeZone" beside "cron", in the second argument'
/** Advice for the fields of `When` that were passed as options. */
export const belongInWhen = { tz: IN_WHEN, timezone: IN_WHEN, timeZone: IN_WHEN }

/**
 * Throws `invalid` for a definition that is ambiguous, cannot be parsed, or never fires. `elsewhere` has advice for the
 * caller's other options.
 */
export function dueTimesOf(
  when: When,
  call = 'dure.schedule(name, when)',
  elsewhere: Misplaced = {},
): DueTimes {
  const misplaced = { ...elsewhere, tz: { meant: 'timeZone' } }
  checkNames<object>('the times of a schedule', when, whenNames, misplaced)
  const given: { readonly cron?: string; readonly timeZone?: string | undefined; readonly everyMs?: number } =
    when
  const { cron, timeZone = 'UTC', everyMs } = given
  if (cron !== undefined && everyMs !== undefined)
    refuseArgument('the schedule has both cron and everyMs', 'use one of them')
  if ('everyMs' in when && cron === undefined) {
    checkOptions(call, when, { everyMs: true }, { timeZone: 'it applies only to cron' })
    if (!(everyMs !== undefined && Number.isSafeInteger(everyMs) && everyMs >= limits.ttlMsMin)) {
      refuseArgument(
        `everyMs is ${described(everyMs)}`,
        `use a whole number of milliseconds, at least ${limits.ttlMsMin}`,
      )
    }
    return intervalTimes(everyMs)
  }
  // Reject a null or empty time zone, such as one from a nullable database column. It would select the local time zone
  // of whichever machine computes the next occurrence.
  if (typeof timeZone !== 'string' || timeZone === '')
    refuseArgument(
      `timeZone is ${described(timeZone)}`,
      "use a name such as 'Asia/Seoul', or omit it for UTC",
    )
  if (typeof cron !== 'string') {
    refuseArgument(`cron is ${described(cron)}`, "use { cron: '0 3 * * *' } or { everyMs: 60_000 }")
  }
  // AWS puts the year last instead of the second first. It requires a ? in one of its two day fields.
  const fields = cron.trim().split(/\s+/)
  if (fields.length === 6 && (fields[2] === '?' || fields[4] === '?'))
    refuseArgument(
      `cron is ${described(cron)}, which looks like an expression of AWS, but the first of six fields is the second here`,
      'remove the year, replace ? with *, and write the days of the week as names',
    )
  const times = cronTimes(cron, timeZone)
  if (times.after(0) !== undefined) return times
  return refuseArgument(
    `cron is ${described(cron)}, which never fires`,
    'check the day of the month and the month',
  )
}

export function timingOf(times: DueTimes, { catchUp = 'once' }: TimingOptions): Timing {
  if (!['once', 'all', 'never'].includes(catchUp))
    refuseArgument(`catchUp is ${described(catchUp)}`, 'use "once", "all" or "never"')
  return { when: times.text, catchUp }
}

/** Parses a `DueTimes.text` back into the schedule definition. */
export function whenOf(text: string): When {
  const everyMs = /^every (\d+) ms$/.exec(text)?.[1]
  if (everyMs !== undefined) return { everyMs: Number(everyMs) }
  const split = text.lastIndexOf(' ')
  return { cron: text.slice(0, split), timeZone: text.slice(split + 1) }
}

/** Rebuilds a schedule's `DueTimes` from its stored `DueTimes.text`. */
export function parseDueTimes(text: string): DueTimes {
  const when = whenOf(text)
  return 'everyMs' in when ? intervalTimes(when.everyMs) : cronTimes(when.cron, when.timeZone!)
}

const intervalTimes = (everyMs: number): DueTimes => ({
  text: `every ${everyMs} ms`,
  after: (ms) => (Math.floor(ms / everyMs) + 1) * everyMs,
})

function cronTimes(cron: string, timeZone: string): DueTimes {
  const times = parse(cron, timeZone)
  return { text: `${cron} ${timeZone}`, after: (ms) => times.nextRun(new Date(ms))?.getTime() }
}

/** The highest value of each field: second, minute, hour, day of month, month, day of week and year. */
const FIELD_ENDS = [59, 59, 23, 31, 12, 7, 9999]

/**
 * Rewrites a step that has only a start, such as `5/10`, as the range that it means: `5-59/10`. Croner's own option for
 * this (`sloppyRanges`) silently ignores a start that is out of range.
 */
function withRangeEnds(cron: string): string {
  const fields = cron.trim().split(/\s+/)
  const ends = fields.length === 5 ? FIELD_ENDS.slice(1) : FIELD_ENDS
  return fields.map((field, at) => field.replace(/(?<=^|,)(\w+)\//g, `$1-${ends[at]}/`)).join(' ')
}

function parse(cron: string, timezone: string): Cron {
  try {
    const times = createCron(withRangeEnds(cron), timezone)
    // The cron library (Croner) validates the time zone only when it computes a run time, so compute one now.
    times.nextRun(new Date(0))
    return times
  } catch (cause) {
    const message = `cron is ${described(cron)} in ${described(timezone)}, which cannot be parsed: ${(cause as Error).message}`
    throw new DureError('invalid', message, { cause })
  }
}

/** Converts a timestamp for handlers and for display. */
export const dateOf = (ms: number): Date => new Date(ms)
