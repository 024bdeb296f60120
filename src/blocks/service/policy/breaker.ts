import { backoffMs } from '../../../foundation/backoff.ts'

/** `closed`: calls go through. `open`: none does. `half-open`: a few try whether it works again. */
export type BreakerState = 'closed' | 'open' | 'half-open'

export interface BreakerOptions {
  /** Opens when this share of the calls of the last 10 seconds failed; 0.5 by default. */
  readonly failureRate?: number
  /** Fewer calls than this in 10 seconds open nothing; 20 by default. */
  readonly callsMin?: number
  /** How long it stays open the first time; 5,000 by default. Each failed trial doubles it, up to a minute. */
  readonly restMs?: number
}

/** How a call ended. One that its own caller gave up says nothing about the other side. */
export type CallEnd = 'success' | 'failure' | 'neither'

const BUCKETS = 10
const BUCKET_MS = 1_000
const REST_MS_MAX = 60_000
/** So many succeed one after the other before all are let through. */
const TRIALS = 3

/**
 * Stops calls of what fails anyway, so that callers know at once and the other side can recover. It reads no clock and needs no timer: every
 * call says what time it is.
 */
export class Breaker {
  readonly #failureRate: number
  readonly #callsMin: number
  readonly #restMs: number
  readonly #calls = new Uint32Array(BUCKETS)
  readonly #failures = new Uint32Array(BUCKETS)
  #bucket = 0
  #state: BreakerState = 'closed'
  /** Grows with each change of state. A call that began before one says nothing about what is now. */
  #period = 1
  #untilMs = 0
  /** How often it has opened since it was last closed. */
  #openings = 0
  #trialsBegun = 0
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

  /** When an open one lets the first trial through. */
  get untilMs(): number {
    return this.#untilMs
  }

  /** Whether `enter` would let a call through now. */
  isPassable(nowMs: number): boolean {
    if (this.#state === 'closed') return true
    if (this.#state === 'open') return nowMs >= this.#untilMs
    return this.#trialsBegun < TRIALS || nowMs - this.#lastTrialMs >= this.#restMs
  }

  /** A pass to give back to `leave`, or 0: this call must not be made. */
  enter(nowMs: number): number {
    if (this.#state === 'closed') return this.#period
    if (!this.isPassable(nowMs)) return 0
    // Trials that never ended do not keep it half open for ever.
    if (this.#state === 'open' || this.#trialsBegun >= TRIALS) this.#change('half-open')
    this.#trialsBegun++
    this.#lastTrialMs = nowMs
    return this.#period
  }

  leave(pass: number, nowMs: number, end: CallEnd): void {
    if (pass !== this.#period) return
    if (this.#state === 'half-open') return this.#endTrial(nowMs, end)
    if (end === 'neither') return
    const bucket = this.#turnTo(nowMs)
    this.#calls[bucket]!++
    if (end === 'success') return
    this.#failures[bucket]!++
    const calls = sum(this.#calls)
    if (calls >= this.#callsMin && sum(this.#failures) >= calls * this.#failureRate) this.#open(nowMs)
  }

  #endTrial(nowMs: number, end: CallEnd): void {
    if (end === 'failure') return this.#open(nowMs)
    if (end === 'neither') {
      this.#trialsBegun--
      return
    }
    if (++this.#trialsSucceeded < TRIALS) return
    this.#openings = 0
    this.#calls.fill(0)
    this.#failures.fill(0)
    this.#change('closed')
  }

  #open(nowMs: number): void {
    const backoff = { firstMs: this.#restMs, maxMs: Math.max(REST_MS_MAX, this.#restMs) }
    this.#untilMs = nowMs + backoffMs(backoff, this.#openings++)
    this.#change('open')
  }

  #change(state: BreakerState): void {
    this.#state = state
    this.#period++
    this.#trialsBegun = 0
    this.#trialsSucceeded = 0
  }

  /** The bucket of now; those that time has passed since are empty again. */
  #turnTo(nowMs: number): number {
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
