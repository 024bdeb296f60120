import type { Group } from '../../../cluster/node/group/group.ts'
import type { CommandResult } from '../../../cluster/wire/command/command.ts'
import type { WireChange } from '../../../cluster/wire/envelope/change-batch.ts'
import type { GroupId, LogIndex, NodeId } from '../../../foundation/ids.ts'
import type { HardState } from '../../../protocols/raft/effect.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Message } from '../../../protocols/raft/message.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'

/**
 * A property that must hold after every event of a simulated cluster. It is checked incrementally: each hook
 * examines only what its event changed, and throws a `BrokenInvariant` on a violation.
 */
export interface Invariant {
  /** The name that a failure report prints. */
  readonly name: string
  /** Called after a node's Raft state machine has processed an event. */
  stepped?(node: NodeId, group: GroupId, raft: Raft): void
  /** Called when a node sends a Raft message to another node. */
  sent?(node: NodeId, group: GroupId, message: Message): void
  /** Called when a write to a node's log has been synced to disk. */
  persisted?(node: NodeId, group: GroupId, hardState: HardState | undefined, entries: readonly Entry[]): void
  applied?(node: NodeId, group: GroupId, entry: Entry, result: CommandResult | undefined): void
  /** Called after `applied` with the changes of an entry, if it has any. */
  changed?(node: NodeId, group: GroupId, index: LogIndex, changes: readonly WireChange[]): void
  installed?(node: NodeId, group: GroupId, index: LogIndex): void
  /** A node reloaded a group from its table, after a restart or a snapshot installation. */
  reloaded?(node: NodeId, group: Group): void
  /** A node restarted from its disk. */
  restarted?(node: NodeId): void
}

export class BrokenInvariant extends Error {
  override readonly name = 'BrokenInvariant'
  readonly invariant: string

  constructor(invariant: string, message: string) {
    super(`${invariant}: ${message}`)
    this.invariant = invariant
  }
}

export const groupKey = (group: GroupId, number: number): number => group * 2 ** 40 + number
