import type { Lease } from '../../ports/key-value/lease.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { GrantWatch } from './grant-watch.ts'
import type { Held, LockRequest, WaitState } from './lock-request.ts'
import { decodeWaiter, type Waiter } from './waiter.ts'

/**
 * Returns the lock if this row is a grant to the request. A grant on a lease that may have expired is not accepted,
 * because the process may have been paused while the lock passed on.
 */
export function asGrant(row: Waiter, request: LockRequest, lease: Lease): Held | undefined {
  const { name, key, version, owner, successors } = row
  if (successors === undefined || owner !== request.owner) return undefined
  if (row.lease !== lease.id || lease.signal.aborted) return undefined
  return { rows: [{ key, version }], lease, queue: { name, successors } }
}

/** Returns the lock if the watch has delivered a grant to the waiter that joined the queue at this version. */
export function receivedGrant(
  watch: GrantWatch | undefined,
  joined: Version,
  request: LockRequest,
  lease: Lease,
): Held | undefined {
  const row = watch?.rowAfter(joined)
  return row && asGrant(decodeWaiter(row), request, lease)
}

/** Waits briefly for a grant alone. Returns undefined if the waiter must go on to watch its predecessor. */
export async function expectGrant(
  watch: GrantWatch,
  joined: Version,
  request: LockRequest,
  progress: WaitState,
  lease: Lease,
): Promise<Held | undefined> {
  progress.hasExpectedGrant = true
  await watch.untilRowAfter(joined)
  request.signal?.throwIfAborted()
  return receivedGrant(watch, joined, request, lease)
}
