import type { Lease } from '../../ports/key-value/lease.ts'
import type { Version } from '../../ports/key-value/version.ts'
import type { GrantWatch } from './grant-watch.ts'
import type { Held, LockRequest, WaitState } from './lock-request.ts'
import { decodeWaiter, type Waiter } from './waiter.ts'

/**
 * Returns the held lock if this row shows that the previous holder has handed it to this request. The handover is
 * ignored if our lease may have expired: this process may have been paused, and the lock may have another holder by
 * now.
 */
export function asGrant(row: Waiter, request: LockRequest, lease: Lease): Held | undefined {
  const { name, key, version, owner, successors } = row
  if (successors === undefined || owner !== request.owner) return undefined
  if (row.lease !== lease.id || lease.signal.aborted) return undefined
  return { rows: [{ key, version }], lease, queue: { name, successors } }
}

/**
 * Returns the held lock if the watch has reported its handover to this waiter. `joined` is the version at which the
 * waiter joined the queue.
 */
export function receivedGrant(
  watch: GrantWatch | undefined,
  joined: Version,
  request: LockRequest,
  lease: Lease,
): Held | undefined {
  const row = watch?.rowAfter(joined)
  return row && asGrant(decodeWaiter(row), request, lease)
}

/**
 * Waits briefly for the holder to hand over the lock directly. Returns undefined if it does not; the waiter must then
 * watch the waiter ahead of it.
 */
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
