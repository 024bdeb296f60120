import { concatBytes, utf8 } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { BackgroundTask } from '../../core/background-task.ts'
import { pause } from '../../core/block-context.ts'
import { waitForChange } from '../../core/rows/wait-for-change.ts'
import { afterMicrotasks } from '../../core/scheduling.ts'
import { type Quota, QuotaTurn } from '../../limiter/quota-turn.ts'
import { isExpired, type QueueRef, rowKey, type StoredJob } from '../job-rows.ts'
import { readStartGates } from './start-gates.ts'

/** Few enough for the gates of their keys to fit into one commit. */
const JOBS_PER_COMMIT = 32
const POLL_MS = 60_000
/** A job that its key's rate limit delays for longer returns to the queue, so that it does not block other keys. */
const KEY_WAIT_MS_MAX = 1_000

export type Verdict = 'start' | 'requeue' | 'expire'

interface Entry {
  /** The job, without its current attempt. */
  readonly job: StoredJob
  readonly cost: number
  /** Called when the job cannot start at once. */
  readonly onWait: () => void
}

interface Options extends QueueRef {
  readonly quota: Quota
  readonly perSecond: number | undefined
  readonly task: BackgroundTask
  readonly closing: AbortSignal
}

/** The claimed jobs of one worker that need units of a limiter. They get them in order. */
export class QuotaLine {
  /** Resolves when the line is empty, and the worker is no longer among the limiter's waiters. */
  serving: Promise<unknown> | undefined
  readonly #options: Options
  readonly #worker: number
  readonly #entries = new Map<Entry, (verdict: Verdict) => void>()
  #changed = new AbortController()
  #isWaiting = false

  constructor(options: Options) {
    this.#options = options
    this.#worker = options.context.runtime.random.id()
  }

  /** Resolves to `start` once the job's cost is taken, and to `requeue` if the signal fires or the queue is paused. */
  enter(entry: Entry, signal: AbortSignal): Promise<Verdict> {
    return new Promise((resolve) => {
      if (signal.aborted) return resolve('requeue')
      const leave = (verdict: Verdict): void => {
        this.#entries.delete(entry)
        this.#changed.abort()
        resolve(verdict)
      }
      signal.addEventListener('abort', () => leave('requeue'))
      this.#entries.set(entry, leave)
      this.#changed.abort()
      this.serving ??= this.#serve()
    })
  }

  async #serve(): Promise<void> {
    const { context, task, closing } = this.#options
    await afterMicrotasks(context.runtime)
    while (this.#entries.size > 0 || this.#isWaiting) {
      try {
        await this.#round()
        task.succeeded()
      } catch (error) {
        // If the worker cannot withdraw from the waiters, its position expires.
        if (closing.aborted) break
        this.#isWaiting = true
        for (const { onWait } of this.#entries.keys()) onWait()
        await pause(context.runtime, task.failed(error), closing)
      }
    }
    this.serving = undefined
  }

  /** Starts the first jobs that fit, in one commit. If there is nothing to write, waits until that may have changed. */
  async #round(): Promise<void> {
    const { context, queue, quota } = this.#options
    const { store, runtime } = context
    const { signal } = (this.#changed = new AbortController())
    const from = this.#isWaiting ? await store.cursor() : undefined
    const first = [...this.#entries.keys()].slice(0, JOBS_PER_COMMIT)
    const keys = [quota.key, rowKey(queue, 'halt')]
    const [[usage, halt], gates] = await Promise.all([
      getMany(store, keys),
      readStartGates(
        this.#options,
        first.map(({ job }) => job.group),
      ),
    ])
    const nowMs = runtime.clock.wallMs()
    for (const [{ job }, leave] of this.#entries) {
      if (halt!.exists) leave('requeue')
      else if (this.#isWaiting && isExpired(job, nowMs)) leave('expire')
    }
    const turn = new QuotaTurn(quota, this.#worker, usage!.value)
    const starting: Entry[] = []
    let waitMs = 0
    for (const entry of first.filter((each) => this.#entries.has(each))) {
      const { job, cost } = entry
      if ((waitMs = turn.waitMs(cost) || gates.queueWaitMs()) > 0) break
      if (gates.keyWaitMs(job.group) > KEY_WAIT_MS_MAX) {
        this.#entries.get(entry)!('requeue')
        continue
      }
      if ((waitMs = gates.keyWaitMs(job.group)) > 0) break
      turn.take(cost)
      gates.take(job.group)
      starting.push(entry)
    }
    const operations = [...turn.end(waitMs), ...gates.operations()]
    const comparisons = [{ key: quota.key, version: usage!.version }, ...gates.comparisons]
    if (operations.length > 0 && !(await store.commit({ comparisons, operations })).committed) return
    for (const entry of starting) this.#entries.get(entry)?.('start')
    this.#isWaiting = waitMs > 0
    if (!this.#isWaiting) return
    let dueInMs = waitMs
    for (const { job, onWait } of this.#entries.keys()) {
      onWait()
      if (isExpired(job, nowMs + dueInMs)) dueInMs = Math.max(0, job.expiresAt! + 1 - nowMs)
    }
    if (from === undefined || operations.length > 0) return
    const ranges = keys.map((key) => ({ from: key, to: concatBytes([key, utf8('\0')]) }))
    await waitForChange(context, ranges, { from, waitMs: Math.min(dueInMs, POLL_MS), dueInMs, signal })
  }
}
