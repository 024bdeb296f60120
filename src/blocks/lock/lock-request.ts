import type { Comparison } from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import type { Session } from '../core/claim/claim-session.ts'
import type { KnownQueue } from './handovers.ts'

export interface LockRequest {
  readonly permits: number
  readonly owner: string
  /** Whether the caller already holds another lock. Only then can it be part of a deadlock. */
  readonly isNested: boolean
  /**
   * Whether the lock is for a holder outside Dure, such as an HTTP client. Such a holder takes no part in direct
   * handovers from one holder to the next.
   */
  readonly isRemote?: boolean
  /** Aborts the wait. */
  readonly signal?: AbortSignal | undefined
  /** Called when the request finds a holder or an earlier waiter ahead of it. It may abort `signal`. */
  readonly onBlocked?: () => void
  /** Called with each transient error that is retried. */
  readonly onRetry?: (error: unknown) => void
  /** The task that reports transient store errors during the wait. The default is a task that all waits share. */
  readonly task?: BackgroundTask
}

/** An acquired lock. It is held as long as `rows` are unchanged in the store. */
export interface Held {
  readonly rows: readonly Comparison[]
  readonly lease: Lease
  /** The known waiters for the lock. Present if the release should hand the lock directly to the first of them. */
  readonly queue?: KnownQueue
}

/** The state of one wait for a lock. It is kept across retries after transient errors. */
export interface WaitState {
  /** The session in which the waiter last tried to join the queue. */
  session: Session | undefined
  /**
   * Whether the outcome of the commit that joined the queue is known. If not, that commit may still be applied later.
   */
  isOutcomeKnown: boolean
  /** The cycle that the previous deadlock check found, and when it was first seen. */
  cycle: { readonly id: string; readonly sinceMs: number } | undefined
  /** When the wait started or last checked for a deadlock. */
  checkedMs: number
  /** Whether a holder or waiter ahead of this one has just left the queue. */
  hasPredecessorLeft: boolean
  /**
   * Whether other holders or waiters were seen in the queue. If so, the release hands the lock directly to the next
   * waiter.
   */
  isContended: boolean
  /**
   * Whether this waiter has already tried the shortcut of waiting only for a direct handover of the lock, without
   * watching its predecessor in the queue. The shortcut is tried at most once per wait.
   */
  hasExpectedGrant: boolean
}

export function markBlocked(request: LockRequest, progress: WaitState): void {
  progress.isContended = true
  request.onBlocked?.()
  request.signal?.throwIfAborted()
}
