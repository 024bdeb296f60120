import type { HintedRow } from './hinted-row.ts'
import type { OfferTaker } from './job-offers.ts'
import type { KeyRange, KeyValueStore } from './key-value-store.ts'

/**
 * An optional capability of stores that can tell one waiting worker of a new job, where a watch would wake them all. Any
 * hint may be lost or wrong.
 */
export interface JobHints {
  /**
   * Joins the subscribers of a queue's range. For each row that a later commit puts there, at least one of them gets a hint.
   * Resolves to undefined if the store cannot deliver hints at present.
   */
  readonly subscribeToHints?:
    | ((range: KeyRange, listener: HintListener) => Promise<HintSubscription | undefined>)
    | undefined
}

export interface Hint {
  /**
   * `claim`: the subscriber should claim these rows. `scan`: the same, but the commit has put more rows than the hint names.
   * `standby`: another subscriber should claim them, and this one should soon check that it does. `reserve`: the same, but
   * there is a standby, so the check can wait.
   */
  readonly kind: 'claim' | 'scan' | 'standby' | 'reserve'
  readonly rows: readonly HintedRow[]
}

/** Whether the receiver of this hint must claim its rows, or pass them on. */
export const isAssignment = ({ kind }: Hint): boolean => kind === 'claim' || kind === 'scan'

export interface HintListener {
  /** A store that makes no offers ignores it. */
  readonly taker?: OfferTaker | undefined
  onHint(hint: Hint): void
  /** Called if the store ends the subscription, for example because its connection has broken. The worker reports `error`. */
  onEnd(error?: unknown): void
}

export interface HintSubscription {
  /** Reports that the subscriber has claimed a row. If no hint had asked it to, hints may be getting lost. */
  noticeClaim(wasAsked: boolean): void
  /** Returns those of the rows that still exist. Only a store that appoints standbys has it. */
  findWaiting?(rows: readonly HintedRow[]): Promise<readonly HintedRow[]>
  /** Reports that the subscriber is about to wait, so that no write of its own may soon show that it is ready for offers. */
  noticeIdle?(): void
  /** Ends the subscription, and sends the rows that it has not dealt with to other subscribers. */
  end(unclaimed: readonly HintedRow[]): void
}

export const jobHintsOf = (store: KeyValueStore): JobHints => store as JobHints
