import type { CallOptions, KeyValueStore } from './key-value-store.ts'

/** How much of its storage quota a store has used. A figure that the store does not reveal is omitted. */
export interface StoreSpace {
  /** Whether the store refuses new data. */
  readonly isFull: boolean
  readonly sizeBytes?: number
  readonly quotaBytes?: number
}

export interface SpaceReport {
  readonly space: StoreSpace
  /** What an operator should do, if the store is full or nearly full. */
  readonly warning?: string
}

/** A store with a storage quota. It still serves reads when it is full, so a read does not show its health. */
export interface ReportsSpace {
  reportSpace(options?: CallOptions): Promise<SpaceReport>
}

export const reportsSpace = (store: KeyValueStore): store is KeyValueStore & ReportsSpace =>
  'reportSpace' in store
