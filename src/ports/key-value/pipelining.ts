import type { KeyValueStore } from './key-value-store.ts'

/** Optional capabilities of stores that can send concurrent commits together. */
export interface Pipelining {
  /** Whether commits take effect in the order of their calls, even if the caller does not await the earlier ones. */
  readonly keepsCommitOrder?: boolean
  /** Whether `prefersSharedCalls` would hold for every key while calls are queued, although the store omits that method. */
  readonly sharesCallsInBursts?: boolean
}

export const sharesCallsInBursts = (store: KeyValueStore): boolean =>
  (store as Pipelining).sharesCallsInBursts === true

export const keepsCommitOrder = (store: KeyValueStore): boolean =>
  (store as Pipelining).keepsCommitOrder === true
