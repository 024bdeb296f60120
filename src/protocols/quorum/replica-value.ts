import { checksum } from '../../foundation/checksum.ts'
import type { NodeId } from '../../foundation/ids.ts'
import { type MergingType, mergeStates } from './merging.ts'

/** A node's state for a key: the newest write that it has seen, or the full state of a CRDT. */
export interface ReplicaValue extends ReplicaValueHeader {
  /** Undefined once the key is deleted. */
  readonly value: Uint8Array | undefined
  /** Set for a CRDT; `value` is then its state. */
  readonly type?: MergingType | undefined
  /** The wall time at which a value with a TTL expires. */
  readonly expiresAtMs?: number | undefined
}

/** Identifies one version of a key. */
export interface ReplicaValueHeader {
  /** The hybrid clock timestamp of the write. */
  readonly stamp: number
  /** The node that issued the timestamp. It breaks ties, because two nodes can issue the same one. */
  readonly writer: NodeId
  /**
   * The checksum of a CRDT state. The timestamp alone cannot identify a state, because merging can produce different
   * states with the same timestamp.
   */
  readonly sum?: number | undefined
  /** Marks the tombstone that replaces an expired value. It keeps the value's timestamp and writer. */
  readonly isExpired?: true | undefined
}

/**
 * Whether `copy` is newer than `than` in last-writer-wins order. Deletions are ordered like other writes. Always false
 * for two CRDT states, which are merged instead of ordered.
 */
export function isNewerValue(copy: ReplicaValueHeader, than: ReplicaValueHeader | undefined): boolean {
  if (than === undefined) return true
  if (copy.sum !== undefined && than.sum !== undefined) return false
  return isLater(copy, than)
}

function isLater(copy: ReplicaValueHeader, than: ReplicaValueHeader): boolean {
  if (copy.stamp !== than.stamp) return copy.stamp > than.stamp
  if (copy.writer !== than.writer) return copy.writer > than.writer
  return copy.isExpired === true && than.isExpired !== true
}

/**
 * Returns the value, or its tombstone if it has expired by `nowMs`. The tombstone is ordered directly after the value,
 * so it replaces that value and all older ones, but no later write.
 */
export function valueAt(copy: ReplicaValue | undefined, nowMs: number): ReplicaValue | undefined {
  if (copy?.expiresAtMs === undefined || nowMs < copy.expiresAtMs) return copy
  return { stamp: copy.stamp, writer: copy.writer, value: undefined, isExpired: true }
}

export const mergeableValue = (
  type: MergingType,
  head: Omit<ReplicaValueHeader, 'sum'>,
  state: Uint8Array,
): ReplicaValue => ({
  stamp: head.stamp,
  writer: head.writer,
  sum: checksum(state),
  type,
  value: state,
})

/** Returns the later write, or the merge of two CRDT states. */
export function mergeReplicaValues(
  left: ReplicaValue | undefined,
  right: ReplicaValue | undefined,
): ReplicaValue | undefined {
  if (left === undefined || right === undefined || isSameWrite(left, right)) return left ?? right
  const later = isLater(right, left) ? right : left
  if (left.type === undefined || left.type !== right.type) return later
  const merged = mergeableValue(left.type, later, mergeStates(left.type, left.value!, right.value!))
  // Return `left` itself if the merge added nothing to it, which is common.
  return isSameWrite(merged, left) ? left : merged
}

/** Whether both headers identify the same write. */
export const isSameWrite = (
  left: ReplicaValueHeader | undefined,
  right: ReplicaValueHeader | undefined,
): boolean =>
  left?.stamp === right?.stamp &&
  left?.writer === right?.writer &&
  left?.sum === right?.sum &&
  left?.isExpired === right?.isExpired
