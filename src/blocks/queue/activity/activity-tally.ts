import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { rowKey } from '../job-rows.ts'
import { addDuration, addHistogram, type Histogram } from './histogram.ts'

export const MINUTE_MS = 60_000
/** How many minutes of queue statistics are kept, including the current one. */
export const MINUTES = 60
/**
 * The statistics of each queue and minute are spread over up to this many rows, to reduce contention. After a write
 * conflict, a worker switches to a random one.
 */
export const SHARDS = 8
const KEYS_PER_ROW = 20
/**
 * Maximum number of job keys counted in memory. When it is reached, the half of the keys with the fewest attempts is
 * dropped.
 */
const KEYS_IN_MEMORY_MAX = 1_000

/** An attempt whose handler has returned or failed. */
export interface EndedAttempt {
  readonly key: string | undefined
  readonly isFailed: boolean
  /** The wait from when the job was due until the attempt started. Undefined if it is not known. */
  readonly waitMs: number | undefined
  readonly runMs: number | undefined
}

export interface KeyActivity {
  readonly key: string
  readonly done: number
  readonly failed: number
}

/** The JSON value of an `activity` row. */
interface StoredTally {
  readonly done: number
  readonly failed: number
  readonly wait: Histogram
  readonly run: Histogram
  readonly keys: readonly KeyActivity[]
}

/** The key of an activity row. `minute` is the number of minutes since the Unix epoch. */
export const activityKey = (queue: string, minute: number, shard: number): Uint8Array =>
  rowKey(queue, 'activity', `${minute.toString(16).padStart(8, '0')}\0${shard}`)

export const minuteOfKey = (key: Uint8Array): number => Number.parseInt(text(key).split('\0')[3]!, 16)

/**
 * Statistics of a set of job attempts: counts, latency histograms and the busiest job keys. Its size is bounded, and
 * two tallies can be merged.
 */
export class ActivityTally {
  done = 0
  failed = 0
  readonly wait: Histogram = {}
  readonly run: Histogram = {}
  #keys = new Map<string, { readonly key: string; done: number; failed: number }>()

  add({ key, isFailed, waitMs, runMs }: EndedAttempt): void {
    if (isFailed) this.failed++
    else this.done++
    if (waitMs !== undefined) addDuration(this.wait, waitMs)
    if (runMs !== undefined) addDuration(this.run, runMs)
    if (key !== undefined) this.#addKey(key, isFailed ? 0 : 1, isFailed ? 1 : 0)
  }

  /**
   * Adds the statistics from a stored row to this tally. Throws `corrupt` if the value was not produced by `encode`.
   */
  merge(value: Uint8Array): this {
    try {
      const { done, failed, wait, run, keys } = JSON.parse(text(value)) as StoredTally
      if (!Number.isInteger(done + failed)) throw new Error('it has no counts')
      this.done += done
      this.failed += failed
      addHistogram(this.wait, wait)
      addHistogram(this.run, run)
      for (const each of keys) this.#addKey(each.key, each.done, each.failed)
      return this
    } catch (cause) {
      const problem = 'a row with the activity of a queue is malformed: something other than Dure wrote it'
      throw new DureError('corrupt', problem, { cause })
    }
  }

  /** Removes a job key, and returns whether it was counted. The totals stay. */
  forget(key: string): boolean {
    return this.#keys.delete(key)
  }

  encode(): Uint8Array {
    const { done, failed, wait, run } = this
    const stored: StoredTally = { done, failed, wait, run, keys: this.busiestKeys(KEYS_PER_ROW) }
    return utf8(JSON.stringify(stored))
  }

  /**
   * Returns the job keys with the most attempts. Their counts are lower bounds, because a key that was dropped to bound
   * memory starts again from zero.
   */
  busiestKeys(count: number): KeyActivity[] {
    return [...this.#keys.values()]
      .sort((left, right) => right.done + right.failed - left.done - left.failed)
      .slice(0, count)
  }

  #addKey(key: string, done: number, failed: number): void {
    const counts = this.#keys.get(key)
    if (counts !== undefined) {
      counts.done += done
      counts.failed += failed
      return
    }
    if (this.#keys.size === KEYS_IN_MEMORY_MAX)
      this.#keys = new Map(this.busiestKeys(KEYS_IN_MEMORY_MAX / 2).map((each) => [each.key, each]))
    this.#keys.set(key, { key, done, failed })
  }
}
