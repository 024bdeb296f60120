import type { Operation } from '../../ports/key-value/key-value-store.ts'
import { encodeUsage, usageOf, type Waiter } from './limiter-rows.ts'
import { decide, type Rate, type Usage } from './sliding-window.ts'
import type { UsageClock } from './usage-clock.ts'

/** A worker that has not come back this long after it was due is presumed dead, and loses its position. */
const OVERDUE_MS = 10_000

/** The key of a limiter from which workers take the costs of their jobs. */
export interface Quota {
  readonly key: Uint8Array
  readonly rate: Rate
  readonly clock: UsageClock
}

/** One worker's decisions on one version of a quota's row. Workers take turns, so that a large cost is not starved. */
export class QuotaTurn {
  readonly #quota: Quota
  readonly #worker: number
  readonly #nowMs: number
  readonly #before: Usage
  #usage: Usage
  readonly #waiters: readonly Waiter[]

  constructor(quota: Quota, worker: number, value: Uint8Array | undefined) {
    const { usage, waiters = [] } = usageOf(quota.key, value)
    this.#quota = quota
    this.#worker = worker
    this.#nowMs = quota.clock.nowMs(quota.key, usage)
    this.#usage = this.#before = usage
    this.#waiters = waiters.filter(({ untilMs }) => untilMs > this.#nowMs)
  }

  /** Returns 0 if this cost can be taken, or else when to ask again if the row does not change. */
  waitMs(cost: number): number {
    const [first] = this.#waiters
    if (first !== undefined && first.worker !== this.#worker) return first.untilMs - this.#nowMs
    return decide(this.#usage, this.#quota.rate, cost, this.#nowMs).allowance.retryAfterMs
  }

  take(cost: number): void {
    this.#usage = decide(this.#usage, this.#quota.rate, cost, this.#nowMs).usage
  }

  /** Returns the write, if any. The worker stays a waiter unless `waitMs` is 0: the last one, if it has taken units. */
  end(waitMs: number): Operation[] {
    const hasTaken = this.#usage !== this.#before
    const at = this.#waiters.findIndex(({ worker }) => worker === this.#worker)
    const own = { worker: this.#worker, untilMs: Math.ceil(this.#nowMs + waitMs + OVERDUE_MS) }
    const isCurrent =
      at < 0
        ? waitMs === 0
        : waitMs > 0 && Math.abs(this.#waiters[at]!.untilMs - own.untilMs) < OVERDUE_MS / 2
    if (isCurrent && !hasTaken) return []
    const waiters = this.#waiters.filter(({ worker }) => worker !== this.#worker)
    if (waitMs > 0) waiters.splice(hasTaken || at < 0 ? waiters.length : at, 0, own)
    const { key, rate } = this.#quota
    return [{ kind: 'put', key, ...encodeUsage({ usage: this.#usage, waiters }, rate, this.#nowMs) }]
  }
}
