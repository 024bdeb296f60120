import type { Version } from '../../ports/key-value/version.ts'
import type { Clock } from '../../runtime/clock.ts'

/** The weight of the latest transaction in the moving averages of a key. */
const SMOOTHING = 1 / 8
/**
 * The most conflicts that one transaction adds to a key's moving average, so that one unlucky transaction does not
 * cause long pauses.
 */
const CONFLICTS_MAX = 6
/** A key stops counting as contended when its average number of conflicts per transaction falls below this. */
const CONFLICTS_MIN = 0.05
/**
 * The shortest pause on a contended key. Shorter ones are skipped: timers cannot wait less, and each pause costs
 * another run of the transaction's function.
 */
const PAUSE_MS_MIN = 1
const PAUSE_MS_MAX = 500
const FORGET_AFTER_MS = 2_000
const KEYS_MAX = 1_024

/** What `ContentionPacer` needs to know about a transaction that has committed. */
export interface PacedCommit {
  /** The keys that the transaction both read and wrote, with the versions that it read. */
  readonly updates: ReadonlyMap<string, Version>
  readonly version: Version
  /** For each key, how many attempts of the transaction failed because another process had written that key. */
  readonly conflicts: ReadonlyMap<string, number> | undefined
  /** The duration of the attempt that committed. */
  readonly attemptMs: number
}

interface ContendedKey {
  /** The moving average of the conflicts per transaction. */
  readonly conflicts: number
  readonly attemptMs: number
  /** The version and the time of this process's last commit. */
  readonly version: Version
  readonly committedMs: number
}

/**
 * Makes processes take turns on a contended key, without any state in the store. After a commit, this process leaves
 * the key to the others for a pause that grows with its recent conflicts. All contenders see about the same conflict
 * rate, so their pauses are similar, and only a few of them compete at any time. See `DESIGN.md`.
 */
export class ContentionPacer {
  readonly #clock: Clock
  /** The contended keys, ordered by when this process last committed to them. */
  readonly #keys = new Map<string, ContendedKey>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether no key is contended. Callers check this first, so that uncontended transactions do no other work. */
  get isIdle(): boolean {
    return this.#keys.size === 0
  }

  /** Returns how much longer a transaction that updates these keys should wait, or 0. */
  remainingMs(keys: Iterable<string>): number {
    const nowMs = this.#clock.monotonicMs()
    let remainingMs = 0
    for (const name of keys) {
      const key = this.#keys.get(name)
      if (key !== undefined) remainingMs = Math.max(remainingMs, key.committedMs + pauseMs(key) - nowMs)
    }
    return remainingMs < PAUSE_MS_MIN ? 0 : remainingMs
  }

  onCommit({ updates, version, conflicts, attemptMs }: PacedCommit): void {
    const committedMs = this.#clock.monotonicMs()
    this.#forgetOldKeys(committedMs)
    for (const [name, readVersion] of updates) {
      const before = this.#keys.get(name)
      const average = smoothed(before?.conflicts ?? 0, Math.min(conflicts?.get(name) ?? 0, CONFLICTS_MAX))
      const key: ContendedKey = {
        // If no other process has written the key since this process last did, the pause was unnecessary, so halve the
        // conflict estimate to shorten the next one.
        conflicts: before?.version === readVersion ? average / 2 : average,
        attemptMs: smoothed(before?.attemptMs ?? attemptMs, attemptMs),
        version,
        committedMs,
      }
      this.#keys.delete(name)
      if (key.conflicts >= CONFLICTS_MIN) this.#keys.set(name, key)
    }
  }

  #forgetOldKeys(nowMs: number): void {
    for (const [name, { committedMs }] of this.#keys) {
      if (this.#keys.size < KEYS_MAX && nowMs - committedMs < FORGET_AFTER_MS) return
      this.#keys.delete(name)
    }
  }
}

const smoothed = (average: number, latest: number): number => average + SMOOTHING * (latest - average)

/**
 * How long this process waits after a commit before it updates the contended key again. The pause is quadratic in the
 * conflict rate, so that it stays short for two contenders and still spreads out dozens of them.
 */
const pauseMs = ({ conflicts, attemptMs }: ContendedKey): number =>
  Math.min(2 * conflicts * (1 + conflicts) * attemptMs, PAUSE_MS_MAX)
