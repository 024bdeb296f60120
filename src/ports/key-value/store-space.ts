import type { CallOptions, KeyValueStore } from './key-value-store.ts'

/** How much of its storage quota a store has used. A figure that the store does not reveal is omitted. */
export interface StoreSpace {
  /** Whether the store refuses new data. */
  readonly isFull: boolean
  readonly sizeBytes?: number
  readonly quotaBytes?: number
}

export interface SpaceReport {
  readonly space?: StoreSpace
  /** The share of PostgreSQL's notification queue that is in use, from 0 to 1. */
  readonly notificationQueueUsage?: number
  /** What an operator should do, if either is full or nearly full. */
  readonly warning?: string
}

/** The report of a store with a storage quota. */
export interface QuotaReport extends SpaceReport {
  readonly space: StoreSpace
}

/** A store in which something can fill up. It still serves reads then, so a read does not show its health. */
export interface ReportsSpace {
  reportSpace(options?: CallOptions): Promise<SpaceReport>
}

export const reportsSpace = (store: KeyValueStore): store is KeyValueStore & ReportsSpace =>
  'reportSpace' in store
