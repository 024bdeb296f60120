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

/**
 * One worker's decisions on one version of a quota's row. Workers take turns, so that a large cost is not starved, and a
 * job may go ahead if that does not delay the first waiter (backfilling).
 */
export class QuotaTurn {
  readonly #quota: Quota
  readonly #worker: number
  readonly #nowMs: number
  readonly #before: Usage
  #usage: Usage
  readonly #waiters: readonly Waiter[]
  /** This worker's first job that must wait. */
  #reserved: Pick<Waiter, 'cost' | 'gate'> | undefined
  #hasHadTurn = false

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
    const behindOther =
      first === undefined || first.worker === this.#worker
        ? 0
        : Math.min(this.#behindMs(first.cost, cost), first.untilMs - this.#nowMs)
    return Math.max(this.#fitsInMs(cost), behindOther, this.#behindMs(this.#reserved?.cost ?? 0, cost))
  }

  /** Like `waitMs`, for a rate gate. Waiters pass it in order, or the one with the most latency would lose every race. */
  gateWaitMs(gate: string): number {
    const first = this.#waiters.find((each) => each.worker === this.#worker || each.gate === gate)
    return first === undefined || first.worker === this.#worker ? 0 : first.untilMs - this.#nowMs
  }

  take(cost: number): void {
    this.#hasHadTurn ||= this.#reserved === undefined
    this.#usage = decide(this.#usage, this.#quota.rate, cost, this.#nowMs).usage
  }

  /** Records that a job must wait. Later jobs may not delay the first such job. */
  reserve(cost: number, gate: string | undefined): void {
    this.#reserved ??= { cost, gate }
  }

  /** Returns the write, if any. The worker stays a waiter unless `waitMs` is 0: the last one, if its first job has started. */
  end(waitMs: number): Operation[] {
    const { cost = 0, gate } = this.#reserved ?? {}
    const hasTaken = this.#usage !== this.#before
    const at = this.#waiters.findIndex(({ worker }) => worker === this.#worker)
    const own = { worker: this.#worker, cost, gate, untilMs: Math.ceil(this.#nowMs + waitMs + OVERDUE_MS) }
    const isCurrent =
      at < 0
        ? waitMs === 0
        : waitMs > 0 &&
          this.#waiters[at]!.cost === cost &&
          this.#waiters[at]!.gate === gate &&
          Math.abs(this.#waiters[at]!.untilMs - own.untilMs) < OVERDUE_MS / 2
    if (isCurrent && !hasTaken) return []
    const waiters = this.#waiters.filter(({ worker }) => worker !== this.#worker)
    if (waitMs > 0) waiters.splice(this.#hasHadTurn || at < 0 ? waiters.length : at, 0, own)
    const { key, rate } = this.#quota
    return [{ kind: 'put', key, ...encodeUsage({ usage: this.#usage, waiters }, rate, this.#nowMs) }]
  }

  /** Returns 0 if taking `cost` does not delay a job that waits for `reserved` units, or else when both fit. */
  #behindMs(reserved: number, cost: number): number {
    const bothMs = this.#fitsInMs(reserved + cost)
    return bothMs > this.#fitsInMs(reserved) ? bothMs : 0
  }

  #fitsInMs(cost: number): number {
    const { rate } = this.#quota
    if (cost > rate.count) return Number.POSITIVE_INFINITY
    return decide(this.#usage, rate, cost, this.#nowMs).allowance.retryAfterMs
  }
}
