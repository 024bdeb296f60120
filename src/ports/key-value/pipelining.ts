import type { KeyValueStore } from './key-value-store.ts'

/** An optional capability of stores that send concurrent commits together. */
export interface Pipelining {
  /** Whether commits take effect in the order of their calls, even if the caller does not await the earlier ones. */
  readonly keepsCommitOrder?: boolean
}

export const keepsCommitOrder = (store: KeyValueStore): boolean =>
  (store as Pipelining).keepsCommitOrder === true
