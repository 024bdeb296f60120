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
 * The index of the last entry that a group's watches deliver. For a split partition this is its seal, even if its log
 * has later entries, because its successors start from there.
 */
export const lastVisibleIndex = ({ stateMachine, appliedIndex }: WatchedGroup): LogIndex =>
  stateMachine.ownedRange.isSealed ? logIndex(stateMachine.get(sealKey).version) : appliedIndex

/**
 * Whether the group's keys have moved elsewhere: all of them after a split, or a watched keyspace that was given
 * another kind. With a watcher, it must also have been sent all earlier changes of this group.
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
 * Whether this replica still receives changes. One that was moved away remembers its last leader, but never hears from
 * it again.
 */
export function isFollowing({ id, raft }: WatchedGroup): boolean {
  const isKept = id === 0 || raft.membership.voters.includes(raft.id)
  return isKept && raft.leader !== undefined && !raft.isReceivingSnapshot
}
