import type { Claim } from '../core/claim/claim.ts'

/** One run of a schedule. */
export interface ScheduledRun extends Claim {
  /** Stays the same when the run is restarted after its process has died. Use it as an idempotency key. */
  readonly id: string
  readonly dueAt: Date
}
