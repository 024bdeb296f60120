/**
 * The clock advances by at most this much between two readings, so that a paused leader does not expire leases when it
 * resumes.
 */
const STEP_MS_MAX = 1_000

/**
 * The leader's clock for log time, the replicated time against which keys and leases expire. It continues from the
 * applied log time at the rate of the monotonic clock. No wall clock is involved, so a clock jump cannot expire a
 * lease. Time without a leader is not counted.
 *
 * ```ts
 * clock.start(nowMs, stateMachine.logTimeMs)
 * const logTimeMs = clock.read(nowMs, stateMachine.logTimeMs)
 * ```
 *
 * Log time never gains on real time: a leader starts from the applied time and adds at most the time that passes. So at
 * least a lease's TTL passes between the entries that grant and expire it, whichever nodes lead, given monotonic clocks
 * of about one rate (compare Gray and Cheriton, _Leases_, 1989, section 5).
 *
 * A pause counts as at most one second. If the leader's machine was suspended, the lease holders may have been
 * suspended too, or unable to reach it, so they get a chance to renew.
 */
export class LogClock {
  #logTimeMs = 0
  #readMs = 0

  /** Called when this node becomes the leader. */
  start(nowMs: number, appliedMs: number): void {
    this.#logTimeMs = appliedMs
    this.#readMs = nowMs
  }

  /** The current log time. `appliedMs` can be ahead, because entries of earlier leaders may be applied late. */
  read(nowMs: number, appliedMs: number): number {
    const stepMs = nowMs - this.#readMs
    if (stepMs > 0) {
      this.#logTimeMs += Math.min(stepMs, STEP_MS_MAX)
      this.#readMs = nowMs
    }
    if (this.#logTimeMs < appliedMs) this.#logTimeMs = appliedMs
    return this.#logTimeMs
  }
}
