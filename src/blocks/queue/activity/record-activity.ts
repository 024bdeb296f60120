import type { CallOptions } from '../../../ports/key-value/key-value-store.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import { outsideTrace } from '../../../tracing/own-io.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { errorText } from '../../core/error-text.ts'
import { logOf, type Monitor, monitorOf } from '../../core/monitor.ts'
import { SharedTimers } from '../../core/shared-timers.ts'
import { partRange } from '../job-rows.ts'
import {
  ActivityTally,
  activityKey,
  type EndedAttempt,
  MINUTE_MS,
  MINUTES,
  minuteOfKey,
  SHARDS,
} from './activity-tally.ts'

/**
 * The range of the random delay before queue statistics are written. The jitter keeps workers that started together
 * from writing at the same time.
 */
const FLUSH_DELAY_MS = { min: 5_000, max: 10_000 } as const
/** Maximum time that a shutdown waits for queue statistics to be written. */
const CLOSE_TIMEOUT_MS = 1_000

/** For each client, the recorders that hold unwritten queue statistics, by queue name. */
const recorders = new WeakMap<Monitor, Map<string, ActivityRecorder>>()
/** All queues of a client write at the same time, so that they can share their requests. */
const nextFlushes = new WeakMap<Monitor, { atMs: number; readonly timers: SharedTimers }>()

/**
 * Counts a job attempt in memory. The counts are stored within 10 seconds, or earlier if `flushActivity` is called or
 * the client closes.
 */
export function recordAttempt(context: BlockContext, queue: string, attempt: EndedAttempt): void {
  if (context.runtime.statisticsTimer === undefined) return
  const monitor = monitorOf(context)
  const byQueue = recorders.get(monitor) ?? new Map<string, ActivityRecorder>()
  let recorder = byQueue.get(queue)
  if (recorder === undefined) {
    const created = new ActivityRecorder(context, queue, () => {
      if (monitor.closables.delete(created)) byQueue.delete(queue)
    })
    recorders.set(monitor, byQueue.set(queue, created))
    monitor.closables.add(created)
    recorder = created
  }
  recorder.add(attempt)
}

/** Stores what this client has counted for the queue. Never rejects. */
export const flushActivity = (context: BlockContext, queue: string): Promise<void> | undefined =>
  recorders.get(monitorOf(context))?.get(queue)?.close()

/** Removes a job key from the stored statistics. Another client may still store counts of its last 10 seconds. */
export async function forgetKey(
  context: BlockContext,
  queue: string,
  jobKey: string,
  call: CallOptions,
): Promise<void> {
  const { store, runtime } = context
  await flushActivity(context, queue)
  for await (const { key, value, version } of store.range(partRange(queue, 'activity'), call)) {
    const tally = new ActivityTally().merge(value)
    if (!tally.forget(jobKey)) continue
    const ttlMs = Math.max(
      Math.ceil((minuteOfKey(key) + MINUTES) * MINUTE_MS - runtime.clock.wallMs()),
      MINUTE_MS,
    )
    const operations = [{ kind: 'put', key, value: tally.encode(), ttlMs }] as const
    const { committed } = await store.commit({ comparisons: [{ key, version }], operations }, call)
    if (!committed) return forgetKey(context, queue, jobKey, call)
  }
}

/**
 * Collects one client's job statistics for one queue in memory, and periodically adds them to stored rows that all
 * clients share.
 */
class ActivityRecorder {
  readonly #context: BlockContext
  readonly #queue: string
  readonly #onIdle: () => void
  /** The attempt statistics that are not stored yet, by minute. */
  readonly #pending = new Map<number, ActivityTally>()
  #timer: Timer | undefined
  #flushing: Promise<void> = Promise.resolve()
  #shard = 0

  constructor(context: BlockContext, queue: string, onIdle: () => void) {
    this.#context = context
    this.#queue = queue
    this.#onIdle = onIdle
  }

  add(attempt: EndedAttempt): void {
    this.#tallyOf(Math.floor(this.#context.runtime.clock.wallMs() / MINUTE_MS)).add(attempt)
    this.#schedule()
  }

  /** Writes the statistics that are not stored yet, and waits at most a second for that. Never rejects. */
  close({ timeoutMs = CLOSE_TIMEOUT_MS }: { readonly timeoutMs?: number } = {}): Promise<void> {
    const waitMs = Math.min(timeoutMs, CLOSE_TIMEOUT_MS)
    return new Promise((resolve) => {
      const timer = this.#context.runtime.timer(waitMs, resolve)
      void this.#flush(waitMs).then(() => {
        timer.cancel()
        resolve()
      })
    })
  }

  #tallyOf(minute: number): ActivityTally {
    let tally = this.#pending.get(minute)
    if (tally === undefined) this.#pending.set(minute, (tally = new ActivityTally()))
    return tally
  }

  #schedule(): void {
    if (this.#timer !== undefined) return
    const { runtime } = this.#context
    const monitor = monitorOf(this.#context)
    const { clock, random, statisticsTimer } = runtime
    const next = nextFlushes.get(monitor) ?? {
      atMs: 0,
      timers: new SharedTimers({ clock, timer: statisticsTimer!.bind(runtime) }),
    }
    nextFlushes.set(monitor, next)
    if (next.atMs <= clock.monotonicMs())
      next.atMs = clock.monotonicMs() + random.integer(FLUSH_DELAY_MS.min, FLUSH_DELAY_MS.max)
    this.#timer = next.timers.at(next.atMs, () => void outsideTrace(() => this.#flush(FLUSH_DELAY_MS.min)))
  }

  #flush(timeoutMs: number): Promise<void> {
    this.#flushing = this.#flushing.then(async () => {
      this.#timer?.cancel()
      this.#timer = undefined
      const tallies = [...this.#pending]
      this.#pending.clear()
      await Promise.all(tallies.map(([minute, tally]) => this.#store(minute, tally.encode(), timeoutMs)))
      if (this.#pending.size === 0) this.#onIdle()
      else this.#schedule()
    })
    return this.#flushing
  }

  /**
   * Adds one minute's statistics to a stored row. If the write definitely failed, the statistics go back into
   * `#pending` for a retry. If its outcome is unknown, they are dropped, so that nothing is counted twice.
   */
  async #store(minute: number, sums: Uint8Array, timeoutMs: number): Promise<void> {
    const { store, runtime } = this.#context
    const ttlMs = Math.ceil((minute + MINUTES) * MINUTE_MS - runtime.clock.wallMs())
    if (ttlMs <= 0) return
    let mayBeStored = false
    try {
      for (let attempt = 0; attempt < SHARDS; attempt++) {
        const key = activityKey(this.#queue, minute, this.#shard)
        const { value: stored, version } = await store.get(key, { timeoutMs })
        const value = stored === undefined ? sums : new ActivityTally().merge(stored).merge(sums).encode()
        mayBeStored = true
        const { committed } = await store.commit(
          { comparisons: [{ key, version }], operations: [{ kind: 'put', key, value, ttlMs }] },
          { timeoutMs },
        )
        if (committed) return
        mayBeStored = false
        this.#shard = runtime.random.integer(0, SHARDS - 1)
      }
    } catch (err) {
      const where = `queue ${this.#queue}`
      // Log a store outage only at debug level, because the workers already report it.
      logOf(this.#context)[isTransient(err) || hasCode(err, 'closed') ? 'debug' : 'warn'](
        { event: 'activity-not-stored', where, err },
        `${where}: its activity statistics could not be stored: ${errorText(err)}`,
      )
      if (mayBeStored || !isTransient(err)) return
    }
    this.#tallyOf(minute).merge(sums)
  }
}
