import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import type { Clock } from '../../runtime/clock.ts'
import type { AttemptCounts } from './failure-policy.ts'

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
/** How long the failures of a dead letter count. A backlog of last attempts thus opens the breaker, and old failures do not. */
const DEAD_LETTER_MS = 60_000
/** A success of one job name closes the breaker for another name only if that has had no failure for this long. */
const RECENT_FAILURE_MS = 60_000
/** Bounds the memory if every job has a name of its own. */
const NAMES_MAX = 1_000
/** The open breaker does not delay a job's first attempt and first retry. */
const UNHELD_ATTEMPTS = 2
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
  readonly name?: string | undefined
}

/** An open breaker, as one worker passes it to the next. */
export interface Outage {
  /** When it opened, in milliseconds since 1970. */
  readonly sinceMs: number
  readonly names: readonly string[]
  /** Whether it protects the last attempts of all names. */
  readonly isGeneral?: boolean
}

/** The most recent failures, the newest last. */
type Failures = readonly { readonly id: string; readonly untilMs: number }[]

function withFailure(failures: Failures, id: string, isLast: boolean, nowMs: number): Failures {
  const latest = { id, untilMs: isLast ? nowMs + DEAD_LETTER_MS : Number.POSITIVE_INFINITY }
  const before = failures.filter(({ untilMs }) => untilMs > nowMs)
  return [...before.map((each) => (each.id === id ? latest : each)), latest].slice(-WINDOW)
}

const showsOutage = (failures: Failures): boolean =>
  new Set(failures.map(({ id }) => id)).size >= DISTINCT_FAILURES

/**
 * The circuit breaker of job and event handlers. While it is open, failures do not count toward the retry limit, and a
 * job's second and later retries are delayed, except for one trial run (probe) at a time. First attempts are not
 * delayed, because the failures may affect only one tenant. Only a success closes the breaker. A last attempt is
 * never a probe: it waits until the breaker closes or `outageMs` has passed.
 *
 * Failures count separately for each job name, so that a broken kind of job does not hold back the others, and the
 * successes of the others do not hide its outage. While no job of any name succeeds, the breaker also protects the last
 * attempts of the other names: their jobs retry as usual, until the attempt before the last, which repeats as a probe.
 *
 * This breaker counts distinct failing jobs, whereas the breaker of service calls measures a failure rate. With a rate,
 * the retries of one poison job would open the breaker, and an outage of a quiet queue would not.
 */
export class CircuitBreaker {
  readonly #clock: Clock
  readonly #attempts: number
  readonly outageMs: number
  /** The failures of each job name, ordered by the time of the latest. */
  readonly #failed = new Map<string, { readonly failures: Failures; readonly latestAtMs: number }>()
  /** The failures of all names since the last success. */
  #sinceSuccess: Failures = []
  #isGeneral = false
  /** The job names for which the breaker is open. */
  readonly #openFor = new Set<string>()
  #hasSucceeded = false
  #openedAtMs = 0
  #probes = 0
  #probeIntervalMs = 0
  #probeAtMs = 0

  /** The breaker is disabled if `outageMs` is 0. */
  constructor(
    clock: Clock,
    { attempts, outageMs = 0 }: { readonly attempts: number; readonly outageMs?: number | undefined },
  ) {
    this.#clock = clock
    this.#attempts = attempts
    this.outageMs = outageMs
  }

  get isOpen(): boolean {
    return this.#isGeneral || this.#openFor.size > 0
  }

  get outage(): Outage | undefined {
    const sinceMs = this.#clock.wallMs() - (this.#clock.monotonicMs() - this.#openedAtMs)
    return this.isOpen ? { sinceMs, names: [...this.#openFor], isGeneral: this.#isGeneral } : undefined
  }

  /** Continues the outage that an earlier worker saw, beginning with a probe. */
  resume({ sinceMs, names, isGeneral = false }: Outage): void {
    if (this.outageMs === 0 || this.#hasSucceeded) return
    this.#isGeneral ||= isGeneral
    for (const name of names) {
      this.#openFor.add(name)
      if (!this.#failed.has(name))
        this.#failed.set(name, { failures: [], latestAtMs: Number.NEGATIVE_INFINITY })
    }
    this.#openedAtMs = this.#clock.monotonicMs() - (this.#clock.wallMs() - sinceMs)
  }

  /** The time until the open breaker lets the next probe (a trial retry) start; 0 if it may start now. */
  get probeInMs(): number {
    return Math.max(0, this.#probeAtMs - this.#clock.monotonicMs())
  }

  /**
   * Closes the breaker for this name, and for those that have not failed recently. If no job succeeded and the breaker
   * was open for this name too, the names probably share one outage, so it closes for all.
   */
  succeeded(name = ''): void {
    this.#hasSucceeded = true
    if (this.#failed.size === 0 && !this.#isGeneral) return
    const nowMs = this.#clock.monotonicMs()
    const isOver = this.#isGeneral && this.#openFor.has(name)
    // A name that is held back fails only in a probe, and the probe of a job with a key may start late.
    const recentMs = Math.max(RECENT_FAILURE_MS, this.isOpen ? 3 * this.#probeIntervalMs : 0)
    this.#forget(name)
    for (const [other, { latestAtMs }] of this.#failed) {
      if (!isOver && nowMs - latestAtMs < recentMs) break
      this.#forget(other)
    }
    this.#sinceSuccess = []
    this.#isGeneral = false
  }

  #forget(name: string): void {
    this.#failed.delete(name)
    this.#openFor.delete(name)
  }

  /** Whether the breaker is open for a job that has failed this often. */
  #isOpenFor({ name = '', counted, spared = 0, attempts = this.#attempts }: Retry): boolean {
    return this.#openFor.has(name) || (this.#isGeneral && counted + spared + 1 >= attempts)
  }

  /**
   * Records a failure, and returns whether it is attributed to an outage. After its last attempt, a job is no longer
   * failing, and helps to open the breaker only briefly. `job` includes this failure, and is omitted where there are no names.
   */
  failed(id: string, isLast: boolean, job: Retry = { counted: 0 }): boolean {
    const { name = '' } = job
    if (this.outageMs === 0) return false
    const nowMs = this.#clock.monotonicMs()
    const wasOpen = this.isOpen
    const failures = withFailure(this.#failed.get(name)?.failures ?? [], id, isLast, nowMs)
    this.#failed.delete(name)
    this.#failed.set(name, { failures, latestAtMs: nowMs })
    this.#sinceSuccess = withFailure(this.#sinceSuccess, id, isLast, nowMs)
    if (showsOutage(failures)) this.#openFor.add(name)
    this.#isGeneral ||= showsOutage(this.#sinceSuccess)
    if (this.#failed.size > NAMES_MAX) this.#forget(this.#failed.keys().next().value!)
    if (this.isOpen && !wasOpen) {
      this.#openedAtMs = nowMs
      this.#probes = 0
      this.startProbe()
    }
    return this.#isOpenFor(job)
  }

  /**
   * Whether the open breaker delays this retry.
   *
   * A first retry waits only if it is the last attempt, because a single failure may be unrelated to the outage. A job
   * that has been failing for `outageMs` stops waiting, and uses up its remaining attempts.
   */
  holdsBack(retry: Retry): boolean {
    const { counted, spared = 0, failedAt } = retry
    if (!this.#isOpenFor(retry) || failedAt === undefined) return false
    if (counted + spared < UNHELD_ATTEMPTS && this.canProbe(retry)) return false
    return this.#clock.wallMs() - failedAt < this.outageMs
  }

  /** Whether this retry may serve as a probe: it is not a last attempt. */
  canProbe({ counted, attempts = this.#attempts }: Retry): boolean {
    return counted + 1 < attempts
  }

  /**
   * Ranks a job as a candidate for the next probe; the lowest rank is chosen. Jobs with few attempts come first, so
   * that a job with one transient failure does not wait for those that never succeed. The jobs that failed most
   * recently come last, so that one new job does not get every probe. With `failedAt`, the jobs that have not
   * been a probe yet come before all others, the newest first, because the older ones are more likely to keep failing.
   */
  probeRank(id: string, attempts: number, failedAt?: number): number {
    if (failedAt !== undefined && attempts <= UNHELD_ATTEMPTS) return -failedAt
    const recency = this.#sinceSuccess.slice(1 - DISTINCT_FAILURES).findLastIndex((each) => each.id === id)
    return recency === -1 ? attempts : Number.MAX_SAFE_INTEGER - DISTINCT_FAILURES + recency
  }

  startProbe(): void {
    const nowMs = this.#clock.monotonicMs()
    const intervalMs = Math.max(
      backoffMs(PROBE_BACKOFF, this.#probes++),
      PROBE_SHARE * (nowMs - this.#openedAtMs),
    )
    this.#probeIntervalMs = Math.min(intervalMs, PROBE_INTERVAL_MS_MAX)
    this.#probeAtMs = nowMs + this.#probeIntervalMs
  }
}
