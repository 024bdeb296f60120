import type { ClaimedRow, ClaimRequest, ClaimResult } from './claim.ts'
import type { KeyValueStore } from './key-value-store.ts'
import type { Version } from './version.ts'

/**
 * An optional capability of stores that can start the job of a key in the claim that takes the key's turn or notice. It only
 * saves work: the store may move any of these rows as usual, and the worker then serves the key.
 */
export interface KeyStarts {
  /** The first selection of `request` takes notices, and the second, if any, jobs and turns. */
  claimAndStart?(request: ClaimRequest, keys: KeyStartRequest): Promise<KeyStartResult>
}

export interface KeyStartRequest {
  /** The start of the keys of all rows of the queue. */
  readonly queuePrefix: Uint8Array
  /** The version of the queue's limits, which allow each key one slot and have no rate. If it has changed, no key is served. */
  readonly limitsVersion: Version
  /** How many jobs may start, including those without a key. */
  readonly free: number
  /** The worker's time in whole milliseconds, and a sequence number within it. */
  readonly now: { readonly atMs: number; readonly order: number }
}

/** `selected` lists only the rows that were moved. */
export type KeyStartResult = ClaimResult & { readonly served?: ServedKeys | undefined }

/** The keys of the rows that one selection has moved or served, in its order. */
export interface Taken {
  readonly rows: readonly Pick<ClaimedRow, 'key'>[]
  readonly mayHaveMore: boolean
}

export interface ServedKeys {
  /** One element for each selection. */
  readonly taken: readonly Taken[]
  readonly started: readonly StartedJob[]
  /** For each priority, the first turn of the keys that got no slot. */
  readonly turns: readonly Uint8Array[]
}

/** A started job, with the key of the row in which it waited, and the value of its `run` row without the label. */
export interface StartedJob extends ClaimedRow {
  /** Whether its key was idle, and has no other job. */
  readonly isOnly: boolean
  /** Whether another job of its key is due. */
  readonly hasNext: boolean
}

export const keyStartsOf = (store: KeyValueStore): KeyStarts => store as KeyStarts
