import { backoffMs } from '../../../foundation/backoff.ts'

/**
 * The state of a circuit breaker. `closed`: calls pass. `open`: calls are rejected. `half-open`: a few trial calls test
 * whether the dependency has recovered.
 */
export type BreakerState = 'closed' | 'open' | 'half-open'

export interface BreakerOptions {
  /** The circuit breaker opens when this fraction of the calls in the last 10 seconds has failed (default 0.5). */
  readonly failureRate?: number
  /** The minimum number of calls in 10 seconds before the circuit breaker can open (default 20). */
  readonly callsMin?: number
  /**
   * How long the circuit breaker stays open before it becomes half-open (default 5,000). Three successful trial calls
   * then close it. Each failed trial doubles this time, up to a minute.
   */
  readonly restMs?: number
}

/** The outcome of a call. A call that its caller aborted says nothing about the health of the dependency. */
export type CallOutcome = 'success' | 'failure' | 'aborted'

const BUCKETS = 10
const BUCKET_MS = 1_000
const REST_MS_MAX = 60_000
/** The number of consecutive successful trial calls that close a half-open breaker. */
const TRIALS = 3

/**
 * A circuit breaker that is driven by the failure rate. It rejects calls to a failing dependency, so that callers fail
 * fast and the dependency can recover. It reads no clock and needs no timer: the caller passes the time.
 */
export class Breaker {
  readonly #failureRate: number
  readonly #callsMin: number
  readonly #restMs: number
  readonly #calls = new Uint32Array(BUCKETS)
  readonly #failures = new Uint32Array(BUCKETS)
  #bucket = 0
  #state: BreakerState = 'closed'
  /**
   * A counter that is incremented on every state change. The outcome of a call that was admitted under an earlier value
   * is ignored.
   */
  #period = 1
  #openUntilMs = 0
  /** How often the breaker has opened since it was last closed. */
  #openings = 0
  #trialsStarted = 0
  #trialsSucceeded = 0
  #lastTrialMs = 0

  constructor({ failureRate = 0.5, callsMin = 20, restMs = 5_000 }: BreakerOptions = {}) {
    this.#failureRate = failureRate
    this.#callsMin = callsMin
    this.#restMs = restMs
  }

  get state(): BreakerState {
    return this.#state
  }

  /** When an open breaker admits its first trial call. */
  get openUntilMs(): number {
    return this.#openUntilMs
  }

  /** Whether `enter` would admit a call now. */
  wouldAdmit(nowMs: number): boolean {
    if (this.#state === 'closed') return true
    if (this.#state === 'open') return nowMs >= this.#openUntilMs
    return this.#trialsStarted < TRIALS || nowMs - this.#lastTrialMs >= this.#restMs
  }

  /** Returns a permit to pass to `leave`, or 0 if the call is rejected. */
  enter(nowMs: number): number {
    if (this.#state === 'closed') return this.#period
    if (!this.wouldAdmit(nowMs)) return 0
    if (this.#state === 'open') this.#transitionTo('half-open')
    // Admit more trials, because those in flight may never finish. They still count if they do.
    else if (this.#trialsStarted >= TRIALS) this.#trialsStarted = 0
    this.#trialsStarted++
    this.#lastTrialMs = nowMs
    return this.#period
  }

  leave(permit: number, nowMs: number, outcome: CallOutcome): void {
    if (permit !== this.#period) return
    if (this.#state === 'half-open') return this.#endTrial(nowMs, outcome)
    if (outcome === 'aborted') return
    const bucket = this.#advanceTo(nowMs)
    this.#calls[bucket]!++
    if (outcome === 'success') return
    this.#failures[bucket]!++
    const calls = sum(this.#calls)
    if (calls >= this.#callsMin && sum(this.#failures) >= calls * this.#failureRate) this.#open(nowMs)
  }

  #endTrial(nowMs: number, outcome: CallOutcome): void {
    if (outcome === 'failure') return this.#open(nowMs)
    if (outcome === 'aborted') {
      this.#trialsStarted = Math.max(0, this.#trialsStarted - 1)
      return
    }
    if (++this.#trialsSucceeded < TRIALS) return
    this.#openings = 0
    this.#calls.fill(0)
    this.#failures.fill(0)
    this.#transitionTo('closed')
  }

  #open(nowMs: number): void {
    const backoff = { firstMs: this.#restMs, maxMs: Math.max(REST_MS_MAX, this.#restMs) }
    this.#openUntilMs = nowMs + backoffMs(backoff, this.#openings++)
    this.#transitionTo('open')
  }

  #transitionTo(state: BreakerState): void {
    this.#state = state
    this.#period++
    this.#trialsStarted = 0
    this.#trialsSucceeded = 0
  }

  /** Advances the sliding window, clears the expired buckets, and returns the index of the current one. */
  #advanceTo(nowMs: number): number {
    const bucket = Math.floor(nowMs / BUCKET_MS)
    const passed = Math.min(bucket - this.#bucket, BUCKETS)
    for (let i = 0; i < passed; i++) {
      this.#calls[(bucket - i) % BUCKETS] = 0
      this.#failures[(bucket - i) % BUCKETS] = 0
    }
    if (passed > 0) this.#bucket = bucket
    return this.#bucket % BUCKETS
  }
}

function sum(counts: Uint32Array): number {
  let all = 0
  for (let i = 0; i < BUCKETS; i++) all += counts[i]!
  return all
}
