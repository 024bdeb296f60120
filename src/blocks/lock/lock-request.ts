import type { Comparison } from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import type { Session } from '../core/claim/claim-session.ts'
import type { KnownQueue } from './handovers.ts'

export interface LockRequest {
  readonly permits: number
  readonly owner: string
  /** Whether the owner holds another lock. Only then can it be part of a deadlock. */
  readonly isNested: boolean
  /** Whether the lock is for a remote holder, which neither receives nor makes grants. */
  readonly isRemote?: boolean
  /** Aborts the wait. */
  readonly signal?: AbortSignal | undefined
  /** Called when the request finds a holder or an earlier waiter ahead of it. */
  readonly onBlocked?: () => void
  /** Called with each transient error that is retried. */
  readonly onRetry?: (error: unknown) => void
  /** Reports transient errors during the wait. The default is a task that all waits share. */
  readonly task?: BackgroundTask
}

/** An acquired lock. Its rows exist, at these versions, for as long as it is held. */
export interface Held {
  readonly rows: readonly Comparison[]
  readonly lease: Lease
  /** Present if the release should grant the lock to the next waiter. */
  readonly queue?: KnownQueue
}

/** The progress of one wait, which outlasts its retries. */
export interface WaitState {
  /** The session in which the waiter last tried to join the queue. */
  session: Session | undefined
  /** Whether the outcome of that commit is known. */
  isOutcomeKnown: boolean
  /** The id of the cycle that the previous deadlock check found. */
  cycle: string | undefined
  /** Whether a predecessor has just left the queue. */
  hasPredecessorLeft: boolean
  /** Whether the queue has had other rows. The release then hands the lock over. */
  isContended: boolean
  /** Whether the waiter has waited for a grant without watching its predecessor. It does so at most once. */
  hasExpectedGrant: boolean
}

export function markBlocked(request: LockRequest, progress: WaitState): void {
  progress.isContended = true
  request.onBlocked?.()
}
