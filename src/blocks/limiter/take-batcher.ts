import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { withoutRecording } from '../../ports/key-value/handler-writes.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { aborted, type BlockContext, backoffTimers, pause } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'
import { collectCurrentTick } from '../core/scheduling.ts'
import { encodeUsage, usageOf } from './limiter-rows.ts'
import { type Allowance, decide, type Rate } from './sliding-window.ts'
import { UsageClock } from './usage-clock.ts'

const TIMEOUT_MS = 5_000
const CONFLICT_BACKOFF: JitteredBackoff = { firstMs: 2, maxMs: 50, jitter: 'full' }

interface Take {
  readonly rate: Rate
  readonly cost: number
  readonly deadlineMs: number
  /** Whether this call's usage is being written by a commit that is in flight. */
  isSent: boolean
  readonly resolve: (allowance: Allowance) => void
  readonly reject: (error: unknown) => void
}

/**
 * Group commit for the limiters of one process. A key has one request in flight at a time. The calls that arrive
 * meanwhile are decided together, in arrival order, with one read and one compare-and-set.
 */
export class TakeBatcher {
  readonly clock: UsageClock
  readonly #context: BlockContext
  /** For each key that is being processed, the `take` calls that still wait for their result. */
  readonly #waiting = new Map<string, Set<Take>>()

  constructor(context: BlockContext) {
    this.#context = context
    this.clock = new UsageClock(context.runtime)
  }

  take(key: Uint8Array, rate: Rate, cost: number, options: CallOptions): Promise<Allowance> {
    const { runtime } = this.#context
    const { signal, timeoutMs = TIMEOUT_MS } = options
    if (signal?.aborted) return Promise.reject(aborted(signal))
    const name = text(key)
    const waiting = this.#waiting.get(name) ?? new Set<Take>()
    if (!this.#waiting.has(name)) {
      this.#waiting.set(name, waiting)
      // Usage that a failover has lost is no reason to repeat a handler.
      void withoutRecording(() => this.#serve(key, waiting))
    }
    return new Promise((resolve, reject) => {
      const giveUp = (code: 'timeout' | 'aborted', message: string): void =>
        take.reject(
          new DureError(code, message, {
            outcome: take.isSent ? 'unknown' : 'failed',
            retryable: code === 'timeout' && !take.isSent,
            cause: signal?.reason,
          }),
        )
      const onAbort = (): void => giveUp('aborted', 'the signal of this call was aborted')
      const timer = runtime.timer(timeoutMs, () =>
        giveUp('timeout', `the limiter got no answer from the store within ${timeoutMs} ms`),
      )
      const settling =
        <Value>(settle: (value: Value) => void) =>
        (value: Value): void => {
          waiting.delete(take)
          timer.cancel()
          signal?.removeEventListener('abort', onAbort)
          settle(value)
        }
      const take: Take = {
        rate,
        cost,
        deadlineMs: runtime.clock.monotonicMs() + timeoutMs,
        isSent: false,
        resolve: settling(resolve),
        reject: settling(reject),
      }
      signal?.addEventListener('abort', onAbort, { once: true })
      waiting.add(take)
    })
  }

  /** Warns if a key was last used with another period, because the shorter one discards the usage of the longer one. */
  checkPeriod(key: Uint8Array, lastMs: number | undefined, { perMs }: Rate): void {
    if (lastMs === undefined || lastMs === perMs) return
    const where = `limiter ${text(key).split('\0')[1]}`
    const message = `${where}: a key is used with a perMs of both ${lastMs} and ${perMs}, so the longer period is not enforced: unless a deploy is changing it, give each limit its own name`
    logOf(this.#context).warnOnce({ event: 'limits-changed', where }, message, `limits-changed ${where}`)
  }

  /** Decides the waiting `take` calls of one key, batch by batch, until none is left. Never rejects. */
  async #serve(key: Uint8Array, waiting: Set<Take>): Promise<void> {
    const { runtime } = this.#context
    await collectCurrentTick()
    for (let conflicts = 0; waiting.size > 0;) {
      const batch = [...waiting]
      try {
        conflicts = (await this.#attempt(key, batch, waiting)) ? 0 : conflicts + 1
      } catch (error) {
        // If a commit failed, reject only the calls whose usage it was writing, and retry the others in the next
        // iteration. If the error came before any commit, reject the whole batch.
        const sent = batch.filter(({ isSent }) => isSent)
        for (const take of sent.length > 0 ? sent : batch) take.reject(error)
      }
      if (conflicts > 0 && waiting.size > 0)
        await pause(backoffTimers(runtime), backoffMs(CONFLICT_BACKOFF, conflicts - 1, runtime.random.next()))
    }
    this.#waiting.delete(text(key))
  }

  /**
   * Decides a batch of calls, and stores the key's new usage. Returns false if another process has changed the row
   * first.
   */
  async #attempt(key: Uint8Array, batch: readonly Take[], waiting: ReadonlySet<Take>): Promise<boolean> {
    const { store, runtime } = this.#context
    const deadlineMs = batch.reduce((latest, take) => Math.max(latest, take.deadlineMs), 0)
    const call = (): CallOptions => ({
      timeoutMs: Math.max(1, Math.ceil(deadlineMs - runtime.clock.monotonicMs())),
    })
    const { value, version } = await store.get(key, call())
    let { usage, waiters, perMs } = usageOf(key, value)
    const nowMs = this.clock.nowMs(key, usage)
    let rate: Rate | undefined
    const decided: (readonly [Take, Allowance])[] = []
    for (const take of batch.filter((each) => waiting.has(each))) {
      this.checkPeriod(key, perMs, take.rate)
      perMs = take.rate.perMs
      const next = decide(usage, take.rate, take.cost, nowMs)
      take.isSent = next.usage !== usage
      if (take.isSent) rate = take.rate
      usage = next.usage
      decided.push([take, next.allowance])
    }
    if (rate !== undefined) {
      const operations = [{ kind: 'put', key, ...encodeUsage({ usage, waiters }, rate, nowMs) } as const]
      const { committed } = await store.commit({ comparisons: [{ key, version }], operations }, call())
      for (const take of batch) take.isSent = false
      if (!committed) return false
    }
    for (const [take, allowance] of decided) take.resolve(allowance)
    return true
  }
}
