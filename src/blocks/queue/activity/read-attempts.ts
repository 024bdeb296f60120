import type { ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../../core/block-context.ts'
import {
  ActivityTally,
  activityKey,
  type KeyActivity,
  MINUTE_MS,
  MINUTES,
  minuteOfKey,
} from './activity-tally.ts'
import { type Histogram, quantileMs } from './histogram.ts'

/** Latency percentiles, accurate to within 10%. Values under a millisecond are reported as 0. */
export interface Latency {
  readonly medianMs: number
  readonly p95Ms: number
}

export interface ActivitySummary {
  /** Attempts that succeeded. */
  readonly done: number
  /** Attempts that threw or timed out, whether or not the job is retried. */
  readonly failed: number
  /** The wait from when a job was due until its attempt started. Undefined if there were no attempts. */
  readonly wait: Latency | undefined
  readonly run: Latency | undefined
}

export interface RecentAttempts {
  /** The last 60 minutes, oldest first. An attempt belongs to the minute in which it ended. */
  readonly minutes: readonly (ActivitySummary & { readonly startAtMs: number })[]
  readonly total: ActivitySummary
  /** The job keys with the most attempts. Their counts are lower bounds. */
  readonly busiestKeys: readonly KeyActivity[]
}

/**
 * Reads the statistics of all job attempts on a queue in the last hour. Its cost does not depend on the number of
 * workers.
 */
export async function readAttempts(
  { store, runtime }: BlockContext,
  queue: string,
  keyCount: number,
  options?: ReadOptions,
): Promise<RecentAttempts> {
  const first = Math.floor(runtime.clock.wallMs() / MINUTE_MS) - MINUTES + 1
  const minutes = Array.from({ length: MINUTES }, () => new ActivityTally())
  const total = new ActivityTally()
  const range = {
    from: activityKey(queue, Math.max(first, 0), 0),
    to: activityKey(queue, first + MINUTES, 0),
  }
  for await (const { key, value } of store.range(range, options)) {
    minutes[minuteOfKey(key) - first]?.merge(value)
    total.merge(value)
  }
  return {
    minutes: minutes.map((tally, at) => ({ startAtMs: (first + at) * MINUTE_MS, ...summaryOf(tally) })),
    total: summaryOf(total),
    busiestKeys: total.busiestKeys(keyCount),
  }
}

const summaryOf = ({ done, failed, wait, run }: ActivityTally): ActivitySummary => ({
  done,
  failed,
  wait: latencyOf(wait),
  run: latencyOf(run),
})

function latencyOf(histogram: Histogram): Latency | undefined {
  const medianMs = quantileMs(histogram, 0.5)
  return medianMs === undefined ? undefined : { medianMs, p95Ms: quantileMs(histogram, 0.95)! }
}
