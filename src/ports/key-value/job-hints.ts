import type { KeyValueStore } from './key-value-store.ts'

/** An optional capability of stores that learn of some new jobs sooner than their watches do. Any hint may be lost or wrong. */
export interface JobHints {
  /** The listener receives the key of the job's row. It returns true if it is about to claim from that queue. */
  onNewJob?(listener: (key: Uint8Array) => boolean): Disposable
}

export const jobHintsOf = (store: KeyValueStore): JobHints => store as JobHints
