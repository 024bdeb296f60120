import type { Claim } from '../core/claim/claim.ts'

/** One run of a schedule. */
export interface ScheduledRun extends Claim {
  /** The id of the run. It stays the same when the run is restarted after a crash, so use it as an idempotency key. */
  readonly id: string
  readonly dueAt: Date
}
