import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import type { Clock } from '../../runtime/clock.ts'
import type { AttemptCounts } from './failure-policy.ts'
import { DEFAULT_OUTAGE_MS } from './failure-policy.ts'

/**
 * The breaker opens when this many different jobs fail without a success between them, because the cause is then
 * probably a service that they all need.
 */
const DISTINCT_FAILURES = 5
/**
 * The number of recent failures that the breaker remembers. Forgetting older ones prevents a few jobs that always fail
 * from adding up to an apparent outage, so those jobs still reach their retry limit.
 *
 * The size guarantees that a real outage is detected. In an outage, each job fails once per round of retries, in random
 * order. A window of 2n - 1 failures is the smallest that always includes n from the same round, and so from n
 * different jobs.
 */
const WINDOW = 2 * DISTINCT_FAILURES - 1
const PROBE_BACKOFF: Backoff = { firstMs: 1_000, maxMs: 5_000 }
/** In a longer outage, the time between probes is this share of its duration so far. It also bounds the delay of the recovery. */
const PROBE_SHARE = 0.2
const PROBE_INTERVAL_MS_MAX = 5 * 60_000
/** How often a worker looks again at the retries that are held back, if no probe is due earlier. */
export const HELD_BACK_CHECK_MS = 5_000

/** A job or an event that waits for a retry. */
export interface Retry extends AttemptCounts {
  /** Its own attempt limit, if it has one. */
  readonly attempts?: number | undefined
}

/**
 * The circuit breaker of job and event handlers. While it is open, failures do not count toward the retry limit, and a
 * job's second and later retries are delayed, except for one trial run (probe) at a time. First attempts are not
 * delayed, because the failures may affect only one tenant. Only a success closes the breaker. A last attempt is
 * never a probe: it waits until the breaker closes or `outageMs` has passed.
 *
 * This breaker counts distinct failing jobs, whereas the breaker of service calls measures a failure rate. With a rate,
 * the retries of one poison job would open the breaker, and an outage of a quiet queue would not.
 */
export class CircuitBreaker {
  readonly #clock: Clock
  readonly #attempts: number
  readonly #outageMs: number
  /** Ids of the jobs or events that failed most recently, the newest last. */
  #failed: string[] = []
  #isOpen = false
  #openedAtMs = 0
  #probes = 0
  #probeAtMs = 0

  /** The breaker is disabled if `outageMs` is 0, or if `attempts` is 1 (jobs are never retried). */
  constructor(
    clock: Clock,
    {
      attempts,
      outageMs = DEFAULT_OUTAGE_MS,
    }: { readonly attempts: number; readonly outageMs?: number | undefined },
  ) {
    this.#clock = clock
    this.#attempts = attempts
    this.#outageMs = attempts === 1 ? 0 : outageMs
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** The time until the open breaker lets the next probe (a trial retry) start; 0 if it may start now. */
  get probeInMs(): number {
    return Math.max(0, this.#probeAtMs - this.#clock.monotonicMs())
  }

  succeeded(): void {
    if (this.#failed.length > 0) this.#failed = []
    this.#isOpen = false
  }

  /** Records a failure. If `isOpen` is true afterwards, the failure is attributed to an outage. */
  failed(id: string): void {
    if (this.#outageMs === 0) return
    this.#failed = [...this.#failed, id].slice(-WINDOW)
    if (this.#isOpen || new Set(this.#failed).size < DISTINCT_FAILURES) return
    this.#isOpen = true
    this.#openedAtMs = this.#clock.monotonicMs()
    this.#probes = 0
    this.startProbe()
  }

  /**
   * Whether the open breaker delays this retry.
   *
   * A first retry waits only if it is the last attempt, because a single failure may be unrelated to the outage. A job
   * that has been failing for `outageMs` stops waiting, and uses up its remaining attempts.
   */
  holdsBack(retry: Retry): boolean {
    const { counted, spared = 0, failedAt } = retry
    if (!this.#isOpen || failedAt === undefined) return false
    if (counted + spared < 2 && this.canProbe(retry)) return false
    return this.#clock.wallMs() - failedAt < this.#outageMs
  }

  /** Whether this retry may serve as a probe: it is not a last attempt. */
  canProbe({ counted, attempts = this.#attempts }: Retry): boolean {
    return counted + 1 < attempts
  }

  /**
   * Ranks a job as a candidate for the next probe; the lowest rank is chosen. Jobs with few attempts come first, so
   * that a job with one transient failure does not wait for those that never succeed. The jobs that failed most
   * recently come last, so that one new job does not get every probe.
   */
  probeRank(id: string, attempts: number): number {
    const recency = this.#failed.slice(1 - DISTINCT_FAILURES).lastIndexOf(id)
    return recency === -1 ? attempts : Number.MAX_SAFE_INTEGER - DISTINCT_FAILURES + recency
  }

  startProbe(): void {
    const nowMs = this.#clock.monotonicMs()
    const intervalMs = Math.max(
      backoffMs(PROBE_BACKOFF, this.#probes++),
      PROBE_SHARE * (nowMs - this.#openedAtMs),
    )
    this.#probeAtMs = nowMs + Math.min(intervalMs, PROBE_INTERVAL_MS_MAX)
  }
}
