import type { HintedRow } from './hinted-row.ts'
import type { CallOptions, Comparison, KeyValueStore, StoredRow } from './key-value-store.ts'

/** An optional capability of stores that make offers. */
export interface OfferRevocations {
  /** Moves a job of this queue that no worker has accepted yet back to the waiting ones, because it looks like a running job. */
  revokeOffer?(queuePrefix: Uint8Array, options?: CallOptions): Promise<void>
}

export const offerRevocationsOf = (store: KeyValueStore): OfferRevocations => store as OfferRevocations

/**
 * A subscriber to hints that would rather get new jobs already claimed. A store that supports this claims a queue's only new
 * job in the transaction that adds it, and offers it. Unless the subscriber accepts it soon, the store moves it back.
 */
export interface OfferTaker {
  /** Whether a new job could start at once. The store asks before each of its writes, and so before each claim. */
  readonly isReady: boolean
  /** Called while `isReady` is true. The store uses the permit until that becomes false. */
  grant(): Permit
}

/** What the store needs to claim jobs for a worker. */
export interface Permit {
  /** The label of the claims. The store replaces the 12 digits after its `@` with the time of each. */
  readonly label: Uint8Array
  /** No job is offered unless this holds. The row must be attached to a lease. */
  readonly fencingRow: Comparison
  /** If set, the only job of an idle key is offered too, while the row of the queue's limits has this version; see `KeyStarts`. */
  readonly limitsVersion: number | undefined
  /** Aborts when that lease has ended. */
  readonly signal: AbortSignal
  /** Called only while `isReady` is true. It returns false to decline, and must otherwise call `accept`. */
  onOffer(offer: Offer): boolean
  /** Called if the store has lost its record of offers, or may have done so in an outage that has ended the lease. */
  onLost(): void
}

export interface Offer {
  /**
   * Resolves to the job's `run` row, without its label. It resolves to undefined if there is no such offer any more, or while one
   * of the rows `ahead` exists. After an error, call it again until the permit's signal aborts.
   */
  accept(ahead: readonly HintedRow[]): Promise<StoredRow | undefined>
}
