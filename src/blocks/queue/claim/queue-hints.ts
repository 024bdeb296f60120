import { equalBytes } from '../../../foundation/bytes.ts'
import type { HintedRow } from '../../../ports/key-value/hinted-row.ts'
import {
  type Hint,
  type HintSubscription,
  isAssignment,
  jobHintsOf,
} from '../../../ports/key-value/job-hints.ts'
import type { OfferTaker } from '../../../ports/key-value/job-offers.ts'
import type { BlockContext, BlockRuntime } from '../../core/block-context.ts'
import { nextTick, SharedTimers } from '../../core/shared-timers.ts'
import { kindOf, partRange, positionOf, rowKey } from '../job-rows.ts'
import { DISTANT_MS } from './job-scanner.ts'

/** How long after its last job a worker keeps its subscription. It then watches the queue, which needs no periodic scans. */
const ACTIVE_MS = 30_000
/** The chosen worker has at least this long to claim a row. */
const GRACE_MS = 100
/** The other workers then check it at the next multiple of this interval, together with those of other hints. */
const CHECK_INTERVAL_MS = { standby: 100, reserve: 1_000 }
/** The longest interval between two scans of a subscribed worker. Every worker finds a job that is due later than this. */
export const HINTED_POLL_MS = 5_000
/** The maximum number of keys that a worker remembers to pass them on, and to check them. */
const KEYS_MAX = 16
const CHECKED_KEYS_MAX = 64

/** The periodic reads of all queues of a client fall on the same ticks, and share a request. */
const timers = new WeakMap<BlockRuntime, SharedTimers>()

/** The time from which a new row can be claimed, on the wall clock. A notice has no due time. */
export const dueAtOf = (key: Uint8Array): number =>
  kindOf(key) === 'new' ? 0 : (positionOf(key)?.dueAt ?? 0)

/**
 * A worker's subscription to the hints of its queue. The others leave a row to the chosen worker for a while, so that one
 * must claim it or pass it on.
 */
export class QueueHints {
  readonly #context: BlockContext
  readonly #queue: string
  readonly #onOwnHint: () => void
  #subscription: HintSubscription | undefined
  #activeUntilMs = Number.NEGATIVE_INFINITY
  /** The hints that the worker has not looked at yet. */
  #unread: Hint[] = []
  /** The rows that this worker is expected to claim. */
  #unclaimed: HintedRow[] = []
  /** The rows that another worker is expected to claim, each with the time at which this one checks that it has. */
  #standby: { readonly row: HintedRow; readonly atMs: number }[] = []
  /** Why the store has ended the subscription. The next attempt to subscribe throws it, so that the worker backs off. */
  #error: unknown
  #isBusy = false
  #endWait: (() => void) | undefined

  /** `onHint` is called for each hint that asks for a claim, also if it is passed on. */
  constructor(context: BlockContext, queue: string, onHint: () => void) {
    this.#onOwnHint = onHint
    this.#context = context
    this.#queue = queue
  }

  /** Whether the store has hints, and the queue has had a job recently. */
  get isUseful(): boolean {
    return jobHintsOf(this.#context.store).subscribeToHints !== undefined && this.#nowMs < this.#activeUntilMs
  }

  get isSubscribed(): boolean {
    return this.#subscription !== undefined
  }

  get hasUnread(): boolean {
    return this.#unread.length > 0
  }

  /** The due rows that other workers were asked to claim, and may not have claimed yet. */
  get leftToOthers(): HintedRow[] {
    const nowMs = this.#context.runtime.clock.wallMs()
    return this.#standby.map(({ row }) => row).filter(({ key }) => dueAtOf(key) <= nowMs)
  }

  /** Records that the queue has a new row. A job that is not due soon does not make it active. */
  noticeRow(key: Uint8Array): void {
    if (!this.#isDistant(key)) this.#activeUntilMs = this.#nowMs + ACTIVE_MS
  }

  /** If it succeeds, every row that a later scan does not see causes a hint to some worker. */
  async subscribe(taker?: OfferTaker): Promise<void> {
    const error = this.#error
    this.#error = undefined
    if (error !== undefined) throw error
    const range = { from: rowKey(this.#queue, 'job'), to: partRange(this.#queue, 'next').to }
    this.#subscription = await jobHintsOf(this.#context.store).subscribeToHints?.(range, {
      taker,
      onHint: (hint) => this.#onHint(hint),
      onEnd: (error) => {
        this.#error = error
        this.#reset()
      },
    })
  }

  unsubscribe(): void {
    if (this.#subscription === undefined) return
    this.#subscription.end(this.#unclaimed)
    this.#reset()
  }

  /** See `HintSubscription.noticeClaim`. */
  noticeClaim(wasAsked: boolean): void {
    this.#activeUntilMs = this.#nowMs + ACTIVE_MS
    this.#subscription?.noticeClaim(wasAsked)
  }

  take(): readonly Hint[] {
    return this.#unread.splice(0)
  }

  /** Forgets the rows that a claim has taken. If it left none, the other due rows of earlier hints are gone too. */
  claimed(keys: readonly Uint8Array[], mayHaveMore: boolean): void {
    if (this.#unclaimed.length === 0) return
    for (const claimed of keys) {
      // Several rows may have the same start, and a claimed row accounts for only one of them.
      const at = this.#unclaimed.findIndex(({ key }) => equalBytes(claimed.subarray(0, key.length), key))
      if (at >= 0) this.#unclaimed.splice(at, 1)
    }
    const nowMs = this.#context.runtime.clock.wallMs()
    const mayBeWaiting = (row: HintedRow): boolean =>
      mayHaveMore || dueAtOf(row.key) > nowMs || this.#unread.some((hint) => hint.rows.includes(row))
    this.#unclaimed = this.#unclaimed.filter(mayBeWaiting)
  }

  /** Passes all hints on until `ended` resolves. The first one ends the subscription, so a full worker gets no more. */
  whileBusy(ended: Promise<void>): Promise<void> {
    if (this.#unclaimed.length > 0) this.unsubscribe()
    if (!this.isSubscribed) return ended
    this.#isBusy = true
    return ended.finally(() => (this.#isBusy = false))
  }

  /**
   * Waits for a hint, the signal, or the time of the next scan. Returns the rows that another worker should have claimed
   * by now, and has not.
   */
  async wait(untilMs: number, signal: AbortSignal): Promise<readonly HintedRow[]> {
    this.#subscription?.noticeIdle?.()
    while (this.isSubscribed && !this.hasUnread && !signal.aborted && this.#nowMs < untilMs) {
      const overdue = await this.#checkStandby()
      if (overdue.length > 0) return overdue
      await this.#pause(Math.min(untilMs, ...this.#standby.map(({ atMs }) => atMs)), signal)
    }
    return []
  }

  async #checkStandby(): Promise<readonly HintedRow[]> {
    const nowMs = this.#nowMs
    const rows = this.#standby.filter(({ atMs }) => atMs <= nowMs).map(({ row }) => row)
    if (rows.length === 0) return []
    this.#standby = this.#standby.filter(({ atMs }) => atMs > nowMs)
    return (await this.#subscription?.findWaiting?.(rows)) ?? []
  }

  #pause(untilMs: number, signal: AbortSignal): Promise<void> | undefined {
    if (!this.isSubscribed || this.hasUnread || signal.aborted) return undefined
    const { runtime } = this.#context
    if (!timers.has(runtime)) timers.set(runtime, new SharedTimers(runtime))
    return new Promise((resolve) => {
      const end = (): void => {
        timer.cancel()
        signal.removeEventListener('abort', end)
        this.#endWait = undefined
        resolve()
      }
      const timer = timers.get(runtime)!.at(untilMs, end)
      signal.addEventListener('abort', end)
      this.#endWait = end
    })
  }

  #onHint(hint: Hint): void {
    if (hint.kind !== 'scan' && hint.rows.every(({ key }) => this.#isDistant(key))) return
    for (const row of hint.rows) {
      this.noticeRow(row.key)
      const dueInMs = Math.max(0, dueAtOf(row.key) - this.#context.runtime.clock.wallMs())
      if (dueInMs > HINTED_POLL_MS) continue
      // With more rows than can be remembered, the first few are enough to wake the next workers.
      if (hint.kind === 'standby' || hint.kind === 'reserve') {
        const atMs = nextTick(this.#nowMs + dueInMs + GRACE_MS, CHECK_INTERVAL_MS[hint.kind])
        if (this.#standby.length < CHECKED_KEYS_MAX) this.#standby.push({ row, atMs })
      } else if (this.#unclaimed.length < KEYS_MAX) this.#unclaimed.push(row)
    }
    if (isAssignment(hint)) {
      this.#onOwnHint()
      this.#unread.push(hint)
      // A worker that does not look at its hints, for example while it waits for a rate limit, is busy too.
      if (this.#isBusy || this.#unread.length > KEYS_MAX) this.unsubscribe()
    }
    this.#endWait?.()
  }

  #isDistant(key: Uint8Array): boolean {
    return dueAtOf(key) - this.#context.runtime.clock.wallMs() > DISTANT_MS
  }

  #reset(): void {
    this.#subscription = undefined
    this.#unread = []
    this.#unclaimed = []
    this.#standby = []
    this.#endWait?.()
  }

  get #nowMs(): number {
    return this.#context.runtime.clock.monotonicMs()
  }
}
