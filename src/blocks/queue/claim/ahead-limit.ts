import type { ClaimedJob } from './claim-writer.ts'

/** A worker claims ahead the jobs that it would start within this time, and only if its jobs are shorter than that. */
const AHEAD_MS = 25
/** The limit and the concurrency add up to at most this. */
const CLAIMED_MAX = 400
/** A worker claims ahead only after this many ordinary jobs in a row. */
const STREAK_MIN = 64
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
  /** The time that the latest jobs have spent in their slots, and their number. */
  #busyMs = 0
  #endedCount = 0

  claimed(job: ClaimedJob): void {
    this.#streak = isOrdinary(job) ? Math.min(this.#streak + 1, 2 * CLAIMED_MAX) : 0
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

  /** Returns the limit for the next claim. At half of the streak, fewer jobs go back to the queue than have run. */
  next(concurrency: number): number {
    const meanMs = this.#busyMs / this.#endedCount
    if (this.#endedCount >= SAMPLES_MIN) {
      this.#busyMs /= 2
      this.#endedCount /= 2
    }
    if (this.#streak < STREAK_MIN || !(meanMs <= AHEAD_MS)) return 0
    const startable = (concurrency * AHEAD_MS) / meanMs
    return Math.max(0, Math.floor(Math.min(startable, this.#streak / 2, CLAIMED_MAX - concurrency)))
  }
}
