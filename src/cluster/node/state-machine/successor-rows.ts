import { isPauseKey, isRecordKey } from '../../../protocols/partitions/intent.ts'
import { isSealKey } from '../../../protocols/partitions/seal.ts'
import type { Row } from '../../storage/table/table.ts'
import type { OwnedKeyRange } from './owned-key-range.ts'
import { space, viewOf } from './row.ts'

/**
 * How each space of a split partition is inherited: by every successor, by none, or by the owner of the user
 * key at this byte offset.
 */
const shares: Readonly<Record<keyof typeof space, 'each' | 'none' | number>> = {
  // The row dates from the last flush, which happens at a different index on each node.
  time: 'none',
  // A client asks the split partition for the outcome of its writes, and opens a new session with a
  // successor.
  session: 'none',
  // A retry with the same idempotency key must find its response in whichever successor owns the key.
  idempotency: 'each',
  idempotencyExpiry: 'each',
  refusal: 'each',
  refusalExpiry: 'each',
  // Leases live in the system group, and a partition has only their keys.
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

/**
 * Whether a successor inherits a row of its parent. The result is the same on every node. The first successor
 * inherits the rows that belong to no key.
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

/** A successor's log time continues from its parent's at the seal. */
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
