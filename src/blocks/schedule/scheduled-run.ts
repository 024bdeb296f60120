import type { Claim } from '../core/claim/claim.ts'

/** One run of a schedule. */
export interface ScheduledRun extends Claim {
  /** The id of the run. It stays the same when the run is retried, or restarted after a crash, so use it as an idempotency key. */
  readonly id: string
  readonly dueAt: Date
  /** The number of this attempt, starting at 1. An attempt whose process died counts too, unless `crashes` allows it. */
  readonly attempt: number
}
