import { NEVER } from '../queue/job-rows.ts'
import { type DueTimes, dateOf, parseDueTimes } from '../schedule/due-times.ts'
import type { Definition, State } from './stored-schedule-rows.ts'

const EXPRESSIONS_MAX = 1_000

interface Expression {
  readonly times: DueTimes
  /** A cached result: for every time from `fromMs` until just before `nextMs`, the next occurrence is `nextMs`. */
  fromMs: number
  nextMs: number
}

/**
 * Computes the times at which schedules fire. Results are cached, because evaluating a cron expression in a time zone
 * is slow and many schedules share an expression.
 */
export class Occurrences {
  readonly #expressions = new Map<string, Expression>()

  /** The first occurrence after `ms`, or `NEVER`. */
  after(when: string, ms: number): number {
    let known = this.#expressions.get(when)
    if (known === undefined) {
      if (this.#expressions.size === EXPRESSIONS_MAX) this.#expressions.clear()
      known = { times: parseDueTimes(when), fromMs: 0, nextMs: 0 }
      this.#expressions.set(when, known)
    }
    if (ms < known.fromMs || ms >= known.nextMs) {
      known.nextMs = Math.min(known.times.after(ms) ?? NEVER, NEVER)
      known.fromMs = ms
    }
    return known.nextMs
  }

  /**
   * Returns a schedule's effective state. The stored state may be missing, or outdated because `schedules.put` has
   * since changed the cron expression or interval. In both cases, the next occurrence is derived from the definition.
   */
  stateOf({ settings: { when }, firstAt }: Definition, stored: State | undefined): State {
    if (stored?.when === when) return stored
    const passedAt = stored?.passedAt ?? 0
    return { ...stored, when, dueAt: firstAt > passedAt ? firstAt : this.after(when, passedAt) }
  }
}

/** Returns the id, and idempotency key, of the job that a schedule adds for its occurrence at `dueAt`. */
export const jobIdOf = (id: string, dueAt: number): string => `${id}/${dateOf(dueAt).toISOString()}`
