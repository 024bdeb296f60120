import { isPauseKey, isRecordKey } from '../../../protocols/partitions/intent.ts'
import { isSealKey } from '../../../protocols/partitions/seal.ts'
import type { Row } from '../../storage/table/table.ts'
import type { OwnedKeyRange } from './owned-key-range.ts'
import { space, viewOf } from './row.ts'

/** How the rows of a partition that was split go to its successors: to each, to none, or by a key that stands behind so many bytes. */
const shares: Readonly<Record<keyof typeof space, 'each' | 'none' | number>> = {
  // The row is as old as the last flush, which was at another place on each node.
  time: 'none',
  // A client asks the partition that was split what became of its writes, and opens another session with a successor.
  session: 'none',
  // Whoever repeats a request under its key finds the answer wherever the key of the value lies.
  idempotency: 'each',
  idempotencyExpiry: 'each',
  refusal: 'each',
  refusalExpiry: 'each',
  // Leases live in the first group, and a partition has only their keys.
  lease: 'none',
  leaseKey: 9,
  endedLease: 'each',
  // Watches read older changes in the parent.
  change: 'none',
  changeStart: 'none',
  expiry: 9,
  member: 'none',
  protocol: 'each',
  sequence: 1,
  user: 1,
}

const bySpace = new Map(
  Object.entries(shares).map(([name, share]) => [space[name as keyof typeof space], share]),
)

/** Whether a successor begins with a row of its parent: the same on every node. `isFirstSuccessor`: it has what belongs to no key. */
export function isSuccessorRow(
  key: Uint8Array,
  ownedRange: OwnedKeyRange,
  isFirstSuccessor: boolean,
): boolean {
  const share = bySpace.get(key[0] as (typeof space)[keyof typeof space])
  return (
    share === 'each' ||
    (typeof share === 'number' && isOwn(key.subarray(share), ownedRange, isFirstSuccessor))
  )
}

/** Log time goes on from that of the parent at its seal. */
export function timeRow(logTimeMs: number): Row {
  const time = new Uint8Array(8)
  viewOf(time).setFloat64(0, logTimeMs)
  return { key: Uint8Array.of(space.time), value: time }
}

function isOwn(key: Uint8Array, ownedRange: OwnedKeyRange, isFirstSuccessor: boolean): boolean {
  if (isSealKey(key)) return false
  if (isRecordKey(key) || isPauseKey(key)) return isFirstSuccessor
  return ownedRange.refusal(key) === undefined
}
