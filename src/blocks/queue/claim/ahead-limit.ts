import type { ClaimedJob } from './claim-writer.ts'

/** A worker claims ahead the jobs that it would start within this time, and only if its jobs are shorter than that. */
const AHEAD_MS = 25
/** The limit and the concurrency add up to at most this. */
const CLAIMED_MAX = 400
/** A worker claims ahead only after this many ordinary jobs in a row. */
const STREAK_MIN = 64
/**
 * A job that is not ordinary wastes the claim that takes it ahead. So after one, a worker also waits for enough ordinary jobs
 * to fill its slots this often.
 */
const ROUNDS_AFTER_SPECIAL = 6
/** The mean duration follows at least this many jobs. */
const SAMPLES_MIN = 16

/**
 * Whether a job may start from a claim that was made ahead. Recovery does not count such a start, so the job must allow
 * another one, and nothing may depend on whether it has started.
 */
export const isOrdinary = (job: ClaimedJob): boolean =>
  job.begun === 1 &&
  job.attempts !== 1 &&
  !job.isRecovering &&
  job.group === undefined &&
  job.expiresAt === undefined &&
  job.debounce === undefined &&
  job.uniqueKey === undefined &&
  job.scheduledFor === undefined

/** Derives from a worker's latest jobs how many it may claim beyond its concurrency. */
export class AheadLimit {
  #streak = 0
  /** The ordinary jobs since the latest one that was not. */
  #sinceSpecial = Infinity
  /** The time that the latest jobs have spent in their slots, and their number. */
  #busyMs = 0
  #endedCount = 0

  claimed(job: ClaimedJob): void {
    const isSpecial = !isOrdinary(job)
    this.#streak = isSpecial ? 0 : Math.min(this.#streak + 1, 2 * CLAIMED_MAX)
    this.#sinceSpecial = isSpecial ? 0 : this.#sinceSpecial + 1
  }

  ended(durationMs: number): void {
    this.#busyMs += durationMs
    this.#endedCount++
  }

  /** A worker that keeps catching up has no backlog, and would only take jobs from idle workers. */
  caughtUp(): void {
    this.#streak >>= 1
  }

  reset(): void {
    this.#streak = 0
  }

  /** Returns the limit for the next claim. It is at most half of the streak, which bounds the jobs that go back. */
  next(concurrency: number): number {
    const meanMs = this.#busyMs / this.#endedCount
    if (this.#endedCount >= SAMPLES_MIN) {
      this.#busyMs /= 2
      this.#endedCount /= 2
    }
    if (this.#streak < STREAK_MIN || !(meanMs <= AHEAD_MS)) return 0
    if (this.#sinceSpecial < ROUNDS_AFTER_SPECIAL * concurrency) return 0
    const startable = (concurrency * AHEAD_MS) / meanMs
    return Math.max(0, Math.floor(Math.min(startable, this.#streak / 2, CLAIMED_MAX - concurrency)))
  }
}
