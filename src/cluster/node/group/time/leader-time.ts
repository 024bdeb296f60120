import { DureError } from '../../../../foundation/errors.ts'
import type { LogIndex } from '../../../../foundation/ids.ts'
import { mark } from '../../../../foundation/marks.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import { encodeCommand } from '../../../wire/command/codec.ts'
import { LogClock } from './log-clock.ts'

/**
 * While any key or lease can expire, the leader checks for expiries at least this often. The interval must be well
 * below one second, because `LogClock` advances by at most one second per reading and would otherwise run slow.
 */
const CHECK_INTERVAL_MS_MAX = 250

/** The part of the state machine that `LeaderTime` reads. */
export interface Expiring {
  readonly logTimeMs: number
  readonly nextDueMs: number | undefined
}

/**
 * Maintains log time, the replicated clock against which keys and leases expire, on the leader. It timestamps
 * proposals, and proposes `advance-time` when an expiry is due and no other command is pending. At most one such
 * proposal is in flight, and there are none if nothing can expire.
 */
export class LeaderTime {
  readonly #runtime: Runtime
  readonly #stateMachine: Expiring
  readonly #wake: () => void
  readonly #whenAllowed: (resume: () => void) => void
  readonly #clock = new LogClock()
  #isLeading = false
  #isDue = false
  /** The token and log index of the `advance-time` proposal in flight, until it is applied. */
  #token: number | undefined
  #index: LogIndex | undefined
  #timer: Timer | undefined

  /**
   * `wake` schedules a call of `Group.runIteration`, which checks `isDue`. `whenAllowed` lets the caller delay expiry:
   * it receives a callback, and keys expire only after that callback is called.
   */
  constructor(
    runtime: Runtime,
    stateMachine: Expiring,
    wake: () => void,
    whenAllowed = (resume: () => void) => resume(),
  ) {
    this.#whenAllowed = whenAllowed
    this.#runtime = runtime
    this.#stateMachine = stateMachine
    this.#wake = wake
  }

  /** Whether an expiry is due and needs a command that advances log time. */
  get isDue(): boolean {
    return this.#isDue
  }

  nowMs(): number {
    return this.#clock.read(this.#runtime.clock.monotonicMs(), this.#stateMachine.logTimeMs)
  }

  /**
   * Advances the leader's expiry clock to `monotonicMs`. It must be called frequently, because the clock counts at most
   * one second between readings.
   */
  passed(monotonicMs: number): void {
    if (this.#isLeading) this.#clock.read(monotonicMs, this.#stateMachine.logTimeMs)
  }

  /** Called when this node becomes the leader. Log time continues from `resumedMs` if that is ahead of the log. */
  start(resumedMs = 0): void {
    this.stop()
    this.#isLeading = true
    this.#clock.start(this.#runtime.clock.monotonicMs(), Math.max(resumedMs, this.#stateMachine.logTimeMs))
    this.#check()
  }

  /** Called when this node loses leadership or shuts down. */
  stop(): void {
    this.#isLeading = false
    this.#isDue = false
    this.#token = undefined
    this.#index = undefined
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Called when other commands are about to be proposed, whose timestamps also advance log time. */
  isServed(): void {
    this.#isDue = false
  }

  /** Returns the encoded `advance-time` command, and records that it is being proposed under `token`. */
  propose(token: number): Uint8Array {
    mark('node/log-time-proposed')
    this.#isDue = false
    this.#token = token
    return encodeCommand({ kind: 'advance-time', logTimeMs: Math.floor(this.nowMs()) })
  }

  appended(token: number, index: LogIndex): void {
    if (token === this.#token) this.#index = index
  }

  /**
   * Called when the Raft core refuses a proposal. If it was `advance-time`, it is retried when the clock is next read.
   */
  refused(token: number): void {
    if (token === this.#token) this.#token = undefined
  }

  /** Called when all log entries up to `index` have been applied. */
  applied(index: LogIndex): void {
    if (!this.#isLeading) return
    if (this.#index !== undefined && index >= this.#index) {
      this.#token = undefined
      this.#index = undefined
      // Check again immediately, because more keys may have expired than one log entry can remove.
      this.#check()
    } else if (this.#timer === undefined) {
      this.#check()
    }
  }

  #check(): void {
    const dueMs = this.#nextDueMs()
    if (dueMs === undefined) return
    const leftMs = dueMs - this.nowMs()
    if (leftMs <= 0 && this.#token === undefined) {
      this.#whenAllowed(() => {
        this.#isDue = this.#isLeading && this.#token === undefined
        this.#wake()
      })
    }
    this.#timer ??= this.#runtime.timer(
      leftMs > 0 ? Math.min(leftMs, CHECK_INTERVAL_MS_MAX) : CHECK_INTERVAL_MS_MAX,
      () => {
        this.#timer = undefined
        this.#check()
      },
    )
  }

  /**
   * The log time of the next expiry, if any. If a row cannot be read, the node stops, as it would while applying an
   * entry.
   */
  #nextDueMs(): number | undefined {
    try {
      return this.#stateMachine.nextDueMs
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      return this.#runtime.abort(error)
    }
  }
}
