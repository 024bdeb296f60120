import { PATCH_PREFIX, type StepRecord } from '../storage/saga-rows.ts'

/** The distance between the ranks of events within one millisecond. It is a power of two, so that sums are exact. */
const RANK_STEP = 2 ** -10

/**
 * Returns the position of a step's end among the events of its run. Unless a `rank` is stored, that is its end time. A
 * sleep comes after the other steps that ended in the same millisecond.
 */
export function rankOf({ rank, kind, end, endedAt, untilMs = 0, beganAt = 0 }: Partial<StepRecord>): number {
  if (rank !== undefined) return rank
  if (kind === 'sleep' || end === undefined) return Math.max(endedAt ?? untilMs, beganAt) + 0.5
  return endedAt ?? beganAt
}

/** The order that a journal has stored for the events of one timeline, and its continuation. */
export class Ranks {
  readonly #isCalled: (step: string) => boolean
  /** The recorded steps that the function may not have called yet, the earliest last. */
  readonly #uncalled: { readonly name: string; readonly rank: number }[] = []
  /** The last event that every earlier sleep has preceded, whether or not the end of that sleep is stored. */
  #afterAllSleeps = 0
  /** The rank of the latest event. */
  last = 0

  /** `inside` is the step whose handler makes the calls, or undefined for the saga function. */
  constructor(
    steps: ReadonlyMap<string, StepRecord>,
    inside: string | undefined,
    isCalled: (step: string) => boolean,
  ) {
    this.#isCalled = isCalled
    for (const [name, record] of steps) {
      if (record.inside !== inside || record.isConfirmed || name.startsWith(PATCH_PREFIX)) continue
      const rank = rankOf(record)
      this.#uncalled.push({ name, rank })
      if (record.end === undefined) continue
      this.last = Math.max(this.last, rank)
      if (!record.isConcurrent) this.#afterAllSleeps = Math.max(this.#afterAllSleeps, rank)
    }
    this.#uncalled.sort((left, right) => right.rank - left.rank)
  }

  /** Returns a rank after all others, even if the clock has gone back. */
  next(preferred = 0): number {
    this.last = Math.max(preferred, this.last + RANK_STEP)
    return this.last
  }

  /** Whether the function has called every recorded step that precedes this rank. */
  isNext(rank: number): boolean {
    while (this.#uncalled.length > 0 && this.#isCalled(this.#uncalled.at(-1)!.name)) this.#uncalled.pop()
    return rank < (this.#uncalled.at(-1)?.rank ?? Number.POSITIVE_INFINITY)
  }

  /**
   * Whether a later event shows that this sleep has returned, although its end is not stored. `calledAfter` is the event
   * after which the function has called the sleep.
   */
  hasPassed(sleep: StepRecord, calledAfter: number): boolean {
    return this.#afterAllSleeps > Math.max(rankOf(sleep), calledAfter)
  }
}
