import { backoffMs, type JitteredBackoff } from '../../../foundation/backoff.ts'
import { concatBytes } from '../../../foundation/bytes.ts'
import { described } from '../../../foundation/text/described.ts'
import type { Cursor } from '../../../ports/key-value/cursor.ts'
import type { Comparison, KeyRange } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import { type BlockContext, backoffTimers, pause, pollTimers } from '../../core/block-context.ts'
import { reportTrouble } from '../../core/monitor.ts'
import type { OnTrouble } from '../../core/trouble.ts'
import { Occurrences } from '../occurrences.ts'
import { type Firing, fireSchedules } from './fire-schedules.ts'
import type { ScheduledQueue } from './scheduled-queue.ts'
import { SCHEDULES_PER_PAGE, timerOf } from './stored-schedule-rows.ts'

/** The longest wait between checks of the wall clock, which may be adjusted. Such a check does not read the store. */
const CLOCK_CHECK_MS = 30_000
/**
 * The backoff after a commit conflict. All workers wake at a due time and try to fire the same schedules; those that
 * lose back off, so that the winner can continue without further conflicts.
 */
const CONFLICT_BACKOFF: JitteredBackoff = { firstMs: 50, maxMs: 2_000, jitter: 'equal' }

interface RunnerOptions {
  readonly queue: ScheduledQueue
  /** The queue worker's background task. The schedule runner's failures appear under it in `dure.health()`. */
  readonly parent: BackgroundTask
  readonly onTrouble: OnTrouble | undefined
  readonly signal: AbortSignal
  /** Called after each pass over the due schedules, also one that failed or found none. */
  readonly onPass?: () => void
}

/** Fires the stored schedules of a queue until the signal is aborted. Never rejects. */
export function runSchedules(context: BlockContext, options: RunnerOptions): Promise<void> {
  return new ScheduleRunner(context, options).run()
}

/** Whether a schedule of the queue is due, and has yet to fire. */
export async function hasDueSchedule(
  { store, runtime }: BlockContext,
  queue: ScheduledQueue,
): Promise<boolean> {
  for await (const { key } of store.range(prefixRange(queue.rowKey('cron-timer')), { limit: 1 }))
    return (timerOf(key)?.atMs ?? 0) <= runtime.clock.wallMs()
  return false
}

class ScheduleRunner {
  readonly #context: BlockContext
  readonly #signal: AbortSignal
  readonly #timers: KeyRange
  readonly #task: BackgroundTask
  readonly #firing: Firing
  readonly #onPass: RunnerOptions['onPass']
  #conflicts = 0

  constructor(context: BlockContext, { queue, parent, onTrouble, signal, onPass }: RunnerOptions) {
    const where = `queue ${queue.name}`
    this.#context = context
    this.#signal = signal
    this.#onPass = onPass
    this.#timers = prefixRange(queue.rowKey('cron-timer'))
    this.#task = new BackgroundTask(context, { where, action: 'fire its schedules', parent, onTrouble })
    const onBroken = (id: string, error: unknown): void => {
      const summary = `the schedule ${described(id)} cannot fire until it is put again`
      reportTrouble(context, onTrouble, { kind: 'failed', where, error, summary })
    }
    this.#firing = { context, queue, occurrences: new Occurrences(), onBroken }
  }

  run(): Promise<void> {
    return this.#task.loop(this.#signal, () => this.#step().finally(this.#onPass))
  }

  /** Fires all schedules that are due. If there are none, waits until the next schedule becomes due. */
  async #step(): Promise<void> {
    const { store, runtime } = this.#context
    const signal = this.#signal
    const cursor = await store.cursor({ signal })
    let page = await this.#scan(this.#timers.from)
    if (page.due.length === 0) {
      this.#task.succeeded()
      this.#onPass?.()
      return this.#wait(cursor, page.nextMs)
    }
    while (page.due.length > 0 && !signal.aborted) {
      if (!(await fireSchedules(this.#firing, page.due)))
        return pause(
          backoffTimers(runtime),
          backoffMs(CONFLICT_BACKOFF, this.#conflicts++, runtime.random.next()),
          signal,
        )
      this.#conflicts = 0
      this.#task.succeeded()
      if (page.due.length < SCHEDULES_PER_PAGE) return
      // Read the next page from after the last timer. Starting from the beginning would make the store skip over the
      // tombstones of all the timers that were just deleted.
      page = await this.#scan(concatBytes([page.due.at(-1)!.key, Uint8Array.of(0)]))
    }
  }

  /**
   * Reads a page of timers that are due. `nextMs` is the time of the first timer that is not due yet, or infinity if
   * the page contains none.
   */
  async #scan(from: Uint8Array): Promise<{ readonly due: readonly Comparison[]; readonly nextMs: number }> {
    const { store, runtime } = this.#context
    const options = { limit: SCHEDULES_PER_PAGE, pageSize: SCHEDULES_PER_PAGE, signal: this.#signal }
    const due: Comparison[] = []
    for await (const { key, version } of store.range({ from, to: this.#timers.to }, options)) {
      const atMs = timerOf(key)?.atMs ?? 0
      if (atMs > runtime.clock.wallMs()) return { due, nextMs: atMs }
      due.push({ key, version })
    }
    return { due, nextMs: Number.POSITIVE_INFINITY }
  }

  /**
   * Waits until a schedule's timer is due. A watch reports newly added timers, so the store is not polled meanwhile.
   */
  async #wait(from: Cursor, firstMs: number): Promise<void> {
    const { store, runtime } = this.#context
    const ended = new AbortController()
    const end = (): void => ended.abort()
    let nextMs = firstMs
    let timer: Timer | undefined
    const arm = (): void => {
      timer?.cancel()
      const leftMs = nextMs - runtime.clock.wallMs()
      if (leftMs <= 0 || this.#signal.aborted) end()
      else if (Number.isFinite(leftMs))
        timer = pollTimers(runtime, Math.ceil(leftMs)).timer(Math.ceil(Math.min(leftMs, CLOCK_CHECK_MS)), arm)
    }
    this.#signal.addEventListener('abort', end, { once: true })
    arm()
    try {
      for await (const { kind, key } of store.watch(this.#timers, { from, signal: ended.signal })) {
        const atMs = timerOf(key)?.atMs ?? 0
        if (kind !== 'put' || atMs >= nextMs) continue
        nextMs = atMs
        arm()
      }
    } catch (error) {
      if (!ended.signal.aborted) throw error
    } finally {
      timer?.cancel()
      this.#signal.removeEventListener('abort', end)
    }
  }
}
