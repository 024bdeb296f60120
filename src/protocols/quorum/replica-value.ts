import { checksum } from '../../foundation/checksum.ts'
import type { NodeId } from '../../foundation/ids.ts'
import { type MergingType, mergeStates } from './merging.ts'

/** What a node has of a key: the newest write that it heard of, or all changes of a value that merges. */
export interface ReplicaValue extends ReplicaValueHeader {
  /** Undefined once the key is deleted. */
  readonly value: Uint8Array | undefined
  /** Of a value that merges; `value` is its state. */
  readonly type?: MergingType | undefined
}

/** Tells one copy of a key from another one. */
export interface ReplicaValueHeader {
  /** When it was written, by a hybrid clock. */
  readonly stamp: number
  /** The node that gave the stamp. Two nodes can give the same one. */
  readonly writer: NodeId
  /** Of a state that merges: after a merge two different ones may have one stamp. */
  readonly sum?: number | undefined
}

/** The order of writes. Whether one deletes has no part in it. Of states that merge none is newer than another. */
export function isNewerValue(copy: ReplicaValueHeader, than: ReplicaValueHeader | undefined): boolean {
  if (than === undefined) return true
  if (copy.sum !== undefined && than.sum !== undefined) return false
  return isLater(copy, than)
}

const isLater = (copy: ReplicaValueHeader, than: ReplicaValueHeader): boolean =>
  copy.stamp === than.stamp ? copy.writer > than.writer : copy.stamp > than.stamp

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

/** What both together know. */
export function mergeReplicaValues(
  left: ReplicaValue | undefined,
  right: ReplicaValue | undefined,
): ReplicaValue | undefined {
  if (left === undefined || right === undefined || isSameWrite(left, right)) return left ?? right
  const later = isLater(right, left) ? right : left
  if (left.type === undefined || left.type !== right.type) return later
  const merged = mergeableValue(left.type, later, mergeStates(left.type, left.value!, right.value!))
  // Often one of them knew all that the other one did.
  return isSameWrite(merged, left) ? left : merged
}

/** Whether both are of the same write. */
export const isSameWrite = (
  left: ReplicaValueHeader | undefined,
  right: ReplicaValueHeader | undefined,
): boolean => left?.stamp === right?.stamp && left?.writer === right?.writer && left?.sum === right?.sum
