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
 * The minimum pause before a contended key is updated again. Shorter pauses are skipped, because they are below the
 * timer resolution and every pause forces the transaction's function to run again.
 */
const PAUSE_MS_MIN = 1
const PAUSE_MS_MAX = 500
const FORGET_AFTER_MS = 2_000
const KEYS_MAX = 1_024

/** The statistics of a committed transaction, from which `ContentionPacer` estimates how contended its keys are. */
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
 * Makes processes take turns on a contended key, without any state in the store. After committing to the key, a process
 * pauses before updating it again; more recent conflicts mean a longer pause. All processes see about the same conflict
 * rate, so their pauses are similar, and only a few compete at any time. See `DESIGN.md`.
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
        // An unchanged version means that no other process has written the key since our last commit. Halve the
        // conflict estimate in that case, so that this process pauses less between its updates.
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
 * How long this process waits after a commit before it updates the contended key again. The pause grows quadratically
 * with the conflict rate, so that it is short for two competing processes but long enough for dozens.
 */
const pauseMs = ({ conflicts, attemptMs }: ContendedKey): number =>
  Math.min(2 * conflicts * (1 + conflicts) * attemptMs, PAUSE_MS_MAX)
