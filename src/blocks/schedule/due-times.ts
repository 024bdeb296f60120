import { Cron } from 'croner'
import type { Misplaced, Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import type { BlockContext } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'

/** Times by the clock on the wall, or at equal distances. */
export type When =
  | {
      /** Minute, hour, day of the month, month, day of the week; with seconds before them if there are six fields. */
      readonly cron: string
      /** Such as `Asia/Seoul`; UTC by default. */
      readonly timeZone?: string
    }
  | { readonly everyMs: number }

export interface DueTimes {
  /** The definition as people read it; another text is another schedule. */
  readonly text: string
  /** The first one after `ms`; undefined when there is none. */
  after(ms: number): number | undefined
}

const cronNames: Names<Extract<When, { cron: string }>> = { cron: true, timeZone: true }
const everyNames: Names<Extract<When, { everyMs: number }>> = { everyMs: true }
const misplaced: Misplaced = { timezone: { meant: 'timeZone' } }

const foreign = { tz: 'use "timeZone"' }
const call = 'dure.schedule(name, when)'

/** Throws `invalid` for a definition that cannot be read, or that never fires. */
export function dueTimesOf(context: Pick<BlockContext, 'runtime' | 'monitor'>, when: When): DueTimes {
  if (typeof when === 'object' && when !== null && 'everyMs' in when) {
    checkOptionNames(context, when, { call, names: everyNames })
    const { everyMs } = when
    if (!(Number.isSafeInteger(everyMs) && everyMs >= limits.ttlMsMin)) {
      refuseArgument(`everyMs is ${described(everyMs)}`, `use milliseconds from ${limits.ttlMsMin} on`)
    }
    return intervalTimes(everyMs)
  }
  checkOptionNames(context, when, { call, names: cronNames, misplaced, foreign })
  const { cron, timeZone = 'UTC' } = when
  if (typeof cron !== 'string') {
    refuseArgument(`cron is ${described(cron)}`, "give { cron: '0 3 * * *' } or { everyMs: 60_000 }")
  }
  const times = cronTimes(cron, timeZone)
  if (times.after(0) !== undefined) return times
  return refuseArgument(
    `cron is ${described(cron)}, which never fires`,
    'check the day of the month and the month',
  )
}

/** The inverse of `DueTimes.text`. */
export function dueTimesOfText(text: string): DueTimes {
  const everyMs = /^every (\d+) ms$/.exec(text)?.[1]
  if (everyMs !== undefined) return intervalTimes(Number(everyMs))
  const split = text.lastIndexOf(' ')
  return cronTimes(text.slice(0, split), text.slice(split + 1))
}

const intervalTimes = (everyMs: number): DueTimes => ({
  text: `every ${everyMs} ms`,
  after: (ms) => (Math.floor(ms / everyMs) + 1) * everyMs,
})

function cronTimes(cron: string, timeZone: string): DueTimes {
  const times = parse(cron, timeZone)
  return { text: `${cron} ${timeZone}`, after: (ms) => times.nextRun(new Date(ms))?.getTime() }
}

function parse(cron: string, timezone: string): Cron {
  try {
    const times = new Cron(cron, { timezone })
    // A time zone is looked at when it is used.
    times.nextRun(new Date(0))
    return times
  } catch (cause) {
    const message = `cron is ${described(cron)} in ${described(timezone)}, which cannot be read: ${(cause as Error).message}`
    throw new DureError('invalid', message, { cause })
  }
}

/** For the functions of users, and for what is printed. */
export const dateOf = (ms: number): Date => new Date(ms)
