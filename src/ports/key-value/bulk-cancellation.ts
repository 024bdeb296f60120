import type { CallOptions, KeyRange, KeyValueStore } from './key-value-store.ts'

/** The text before a job's id in its row, between the id and the time of its addition, and before that time in its outcome. */
export const JOB_TEXT = { beforeId: '{"id":"', beforeTime: '","addedAt":', outcomeStart: '{"job":[' } as const
export const TIME_DIGITS = 13
/** A job's trace has this start and a fixed length. It differs from job to job, and is not part of the outcome. */
export const TRACE_FIELD = { start: ',"trace":"', length: 66 } as const

/** How to cancel the jobs whose metadata differs only in their id, the time of their addition, and their trace. */
export interface CancellationTemplate {
  /** The metadata after the time, without the trace. */
  readonly metadata: string
  /** The outcome after the time, its TTL, and whether it may share a page. Absent if the jobs keep no outcome. */
  readonly outcome?: { readonly rest: string; readonly ttlMs: number; readonly isPageable: boolean }
}

export interface BulkCancellation {
  /** Rows of waiting jobs. Only the first `limit` are read. */
  readonly range: KeyRange
  readonly limit: number
  /** The number of bytes before the id in a job's key. */
  readonly idOffset: number
  /** With a job's id or the name of a page, this is the key of its outcome. */
  readonly outcomePrefix: Uint8Array
  readonly templates: readonly CancellationTemplate[]
}

export interface BulkCancelled {
  readonly count: number
  /** The last key that was read. Absent at the end of the range. */
  readonly lastKey?: Uint8Array
}

/** An optional capability of stores that can cancel jobs without sending them to the client. */
export interface BulkCancellations {
  /** Deletes the jobs that match a template and stores their outcomes, in one commit. Other rows stay. */
  cancelInBulk?(request: BulkCancellation, options?: CallOptions): Promise<BulkCancelled>
}

export const bulkCancellationsOf = (store: KeyValueStore): BulkCancellations => store as BulkCancellations
