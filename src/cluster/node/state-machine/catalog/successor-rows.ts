import { isPauseKey, isRecordKey } from '../../../../protocols/partitions/intent.ts'
import { isSealKey } from '../../../../protocols/partitions/seal.ts'
import { space } from '../row.ts'
import type { OwnedKeyRange } from './owned-key-range.ts'

/**
 * Which new partitions inherit each kind of row in a split: `each` or `none`. A number means that the row's key
 * contains a user key at that byte offset, and only the partition that owns the user key inherits the row.
 */
const shares: Readonly<Record<keyof typeof space, 'each' | 'none' | number>> = {
  // The stored log time is not inherited, because it dates from the last flush, which differs between nodes.
  time: 'none',
  // Sessions are not inherited. A client asks the old partition for the outcome of its writes, and opens a new session
  // with the new partition.
  session: 'none',
  // Every new partition inherits the idempotency records, because a retry must find its response in whichever of them
  // owns the written key.
  idempotency: 'each',
  idempotencyExpiry: 'each',
  refusal: 'each',
  refusalExpiry: 'each',
  // Leases live in the system group, and a partition has only their keys.
  lease: 'none',
  leaseKey: 9,
  endedLease: 'each',
  wallClock: 'none',
  // The change feed is not inherited, because watches read changes from before the split in the old partition.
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

/**
 * Whether a partition created by a split inherits a row of the old partition. The result is the same on every node.
 * Rows that belong to no user key go to the first of the new partitions.
 */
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

function isOwn(key: Uint8Array, ownedRange: OwnedKeyRange, isFirstSuccessor: boolean): boolean {
  if (isSealKey(key)) return false
  if (isRecordKey(key) || isPauseKey(key)) return isFirstSuccessor
  return ownedRange.refusal(key) === undefined
}
