import { type GroupId, type LogIndex, logIndex } from '../../../foundation/ids.ts'
import { sealKey } from '../../../protocols/partitions/seal.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import type { StateMachine } from '../state-machine/state-machine.ts'
import type { Watcher } from './watcher.ts'

interface WatchedGroup {
  readonly id: GroupId
  readonly raft: Raft
  readonly stateMachine: StateMachine
  readonly appliedIndex: LogIndex
}

/**
 * The index of the last log entry that a group's watches deliver. For a partition that was split, this is the entry
 * that sealed it, even if its log has later entries, because the new partitions continue from there.
 */
export const lastVisibleIndex = ({ stateMachine, appliedIndex }: WatchedGroup): LogIndex =>
  stateMachine.ownedRange.isSealed ? logIndex(stateMachine.get(sealKey).version) : appliedIndex

/**
 * Whether future changes of the watched keys happen outside this group: the partition was split, or a watched keyspace
 * became partitioned, leaderless or primary-replica. If `watcher` is given, this is true only once it has been sent all
 * of this group's earlier changes.
 */
export function changesElsewhere(
  { ownedRange, keyspaces }: Pick<StateMachine, 'ownedRange' | 'keyspaces'>,
  watcher?: Watcher,
): boolean {
  if (watcher === undefined) return ownedRange.isSealed
  const { state, range, index } = watcher
  if (state === 'caught-up' && ownedRange.isSealed) return true
  const before = state === 'caught-up' ? undefined : index
  return (keyspaces.splitWithin(range, before) ?? keyspaces.unwatchableWithin(range, before)) !== undefined
}

/**
 * Whether this replica still receives changes. Knowing a leader is not enough: a replica that was removed from its
 * partition remembers the last leader, but never hears from it again.
 */
export function isFollowing({ id, raft }: WatchedGroup): boolean {
  const isKept = id === 0 || raft.membership.voters.includes(raft.id)
  return isKept && raft.leader !== undefined && !raft.isReceivingSnapshot
}
