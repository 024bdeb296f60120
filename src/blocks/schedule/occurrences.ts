import { type DueTimes, dateOf, parseDueTimes, type Timing } from './due-times.ts'

/** The time of an occurrence that does not exist. It is the largest time that the key of a timer can hold. */
export const NEVER = 2 ** 48 - 1
/** With `catchUp: 'never'`, an occurrence counts as missed once it is this late. */
const LATE_MS = 60_000
const EXPRESSIONS_MAX = 1_000

/** The occurrences of an earlier cron expression or interval, from `firstAt` up to and including `untilAt`. */
interface Period {
  readonly when: string
  readonly firstAt: number
  readonly untilAt: number
}

/** All occurrences of a schedule, across the changes of its cron expression or interval. */
export interface Timetable {
  readonly settings: Timing
  /** The first occurrence after the schedule was created or changed. */
  readonly firstAt: number
  /** The occurrences that were due, and had not run, when it was changed; the oldest first. */
  readonly overdue?: readonly Period[] | undefined
}

/** How far a schedule has come in its timetable. */
export interface Progress {
  /** The cron expression or interval from which `dueAt` was computed. */
  readonly when: string
  /** The time of the next occurrence, or `NEVER`. */
  readonly dueAt: number
  /** All occurrences up to this time have run or were skipped. Every future `dueAt` is after it. */
  readonly passedAt?: number | undefined
}

interface Expression {
  readonly times: DueTimes
  /** A cached result: for every time from `fromMs` until just before `nextMs`, the next occurrence is `nextMs`. */
  fromMs: number
  nextMs: number
}

/**
 * Decides which occurrences of a schedule run, for `dure.schedule` and for stored schedules. Times are cached, because
 * evaluating a cron expression in a time zone is slow and many schedules share an expression.
 */
export class Occurrences {
  readonly #expressions = new Map<string, Expression>()

  /** Returns the timetable of a schedule that starts at `nowMs`. */
  start(times: DueTimes, settings: Timing, nowMs: number): Timetable {
    this.#expressionOf(times.text, times)
    return { settings, firstAt: this.#after(times.text, nowMs) }
  }

  /** Returns `timetable` with the occurrences of its predecessor that are due at `nowMs`, so that a change loses none. */
  inherit(timetable: Timetable, before: Timetable, { dueAt }: Progress, nowMs: number): Timetable {
    if (dueAt > nowMs) return timetable
    const { when } = before.settings
    const overdue = before.overdue?.filter(({ untilAt }) => untilAt >= dueAt) ?? []
    let firstAt = overdue.length === 0 ? dueAt : before.firstAt
    // Repeated changes to one expression extend its period, so that the list stays short.
    if (overdue.at(-1)?.when === when) firstAt = overdue.pop()!.firstAt
    return { ...timetable, overdue: [...overdue, { when, firstAt, untilAt: nowMs }] }
  }

  /** Returns `stored`, unless it is missing or predates a change. The next occurrence then follows from the timetable. */
  current<Stored extends Progress>(timetable: Timetable, stored: Stored | undefined): Stored | Progress {
    const { settings, firstAt, overdue = [] } = timetable
    const { when } = settings
    const passedAt = stored?.passedAt ?? 0
    const pending = overdue.filter(({ untilAt }) => untilAt > passedAt)
    if (stored?.when === when && pending.every((period) => period.when === when)) return stored
    if (pending.length > 0) return { ...stored, ...this.skipTo(timetable, passedAt) }
    return { ...stored, when, dueAt: firstAt > passedAt ? firstAt : this.#after(when, passedAt) }
  }

  /** Skips the occurrences that `catchUp` drops at `nowMs`. Returns `progress` itself if there are none. */
  catchUp(timetable: Timetable, progress: Progress, nowMs: number): Progress {
    const isMissed = timetable.settings.catchUp === 'never' && nowMs - progress.dueAt > LATE_MS
    return isMissed ? this.skipTo(timetable, nowMs - LATE_MS) : progress
  }

  /** The progress after the occurrence at `dueAt` has run. Unless `catchUp` is `all`, it stands for all up to `nowMs`. */
  afterRun(timetable: Timetable, dueAt: number, nowMs: number): Progress & { readonly passedAt: number } {
    return this.skipTo(timetable, timetable.settings.catchUp === 'all' ? dueAt : Math.max(dueAt, nowMs))
  }

  /** The progress after all occurrences up to `passedAt`. Overdue occurrences come first. */
  skipTo(timetable: Timetable, passedAt: number): Progress & { readonly passedAt: number } {
    const { settings, firstAt, overdue = [] } = timetable
    for (const period of overdue) {
      const dueAt = this.#within(period, passedAt)
      if (dueAt <= period.untilAt) return { when: period.when, dueAt, passedAt }
    }
    const { when } = settings
    const dueAt = overdue.length > 0 && firstAt > passedAt ? firstAt : this.#after(when, passedAt)
    return { when, dueAt, passedAt }
  }

  /** The time from the occurrence at `dueAt` to the next one. */
  intervalAfter(timetable: Timetable, dueAt: number): number {
    return this.skipTo(timetable, dueAt).dueAt - dueAt
  }

  /** The last occurrence up to `untilMs`, given that there is one at `dueAt`. It bisects, because there may be millions. */
  last(timetable: Timetable, dueAt: number, untilMs: number): number {
    let [low, high] = [dueAt, untilMs]
    while (this.skipTo(timetable, low).dueAt <= high) {
      const middle = Math.floor((low + high) / 2)
      const found = this.skipTo(timetable, middle).dueAt
      if (found <= high) low = found
      else high = middle
    }
    return low
  }

  #expressionOf(when: string, parsed?: DueTimes): Expression {
    let known = this.#expressions.get(when)
    if (known === undefined) {
      if (this.#expressions.size === EXPRESSIONS_MAX) this.#expressions.clear()
      known = { times: parsed ?? parseDueTimes(when), fromMs: 0, nextMs: 0 }
      this.#expressions.set(when, known)
    }
    return known
  }

  /** The first occurrence of an expression after `ms`, or `NEVER`. */
  #after(when: string, ms: number): number {
    const known = this.#expressionOf(when)
    if (ms < known.fromMs || ms >= known.nextMs) {
      known.nextMs = Math.min(known.times.after(ms) ?? NEVER, NEVER)
      known.fromMs = ms
    }
    return known.nextMs
  }

  #within({ when, firstAt, untilAt }: Period, ms: number): number {
    if (firstAt > ms) return firstAt
    try {
      return ms < untilAt ? this.#after(when, ms) : NEVER
    } catch {
      // This process cannot evaluate the earlier expression, and the change that replaced it must repair the schedule.
      return NEVER
    }
  }
}

/** Returns the id of the run or job for a schedule's occurrence at `dueAt`. It is also the job's idempotency key. */
export const occurrenceId = (id: string, dueAt: number): string => `${id}/${dateOf(dueAt).toISOString()}`
