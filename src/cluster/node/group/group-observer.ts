import type { GroupId, LogIndex, NodeId, Term } from '../../../foundation/ids.ts'
import type { HardState } from '../../../protocols/raft/effect.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Message } from '../../../protocols/raft/message.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import type { CommandResult } from '../../wire/command/command.ts'
import type { WireChange } from '../../wire/envelope/change-batch.ts'

/** Read-only hooks for simulations, metrics and tests. */
export interface GroupObserver {
  persisted?(group: GroupId, hardState: HardState | undefined, entries: readonly Entry[]): void
  applied?(group: GroupId, entry: Entry, result: CommandResult | undefined): void
  stepped?(group: GroupId, raft: Raft): void
  /** Called when this node's role, the term or the known leader changes. */
  roleChanged?(group: GroupId, term: Term, leader: NodeId | undefined): void
  /** Called when a message is sent to another node. */
  sent?(group: GroupId, message: Message): void
  installed?(group: GroupId, index: LogIndex): void
  /**
   * Called after `applied`, with the key changes made by the entry at `index`, expiries first. It is called even if
   * the entry is too large for the change feed, but not for entries that changed nothing.
   */
  changed?(group: GroupId, index: LogIndex, changes: readonly WireChange[]): void
}
