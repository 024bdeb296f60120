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
 * The last entry that watches of a group come to. The successors of a partition begin behind its seal, whatever its own log has there.
 */
export const lastVisibleIndex = ({ stateMachine, appliedIndex }: WatchedGroup): LogIndex =>
  stateMachine.ownedRange.isSealed ? logIndex(stateMachine.get(sealKey).version) : appliedIndex

/**
 * Whether others have what lay in a group: all of it, or a keyspace that was given another kind while somebody watched it. With a watcher: and it
 * has been sent what changed here before.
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

/** Whether changes still come here. A copy of a partition that has moved away remembers its last leader, and never hears from it again. */
export function isFollowing({ id, raft }: WatchedGroup): boolean {
  const isKept = id === 0 || raft.membership.voters.includes(raft.id)
  return isKept && raft.leader !== undefined && !raft.isReceivingSnapshot
}
