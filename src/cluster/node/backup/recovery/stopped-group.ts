import { utf8 } from '../../../../foundation/bytes.ts'
import { type LogIndex, logIndex, type NodeId, type Term, term } from '../../../../foundation/ids.ts'
import {
  changeMembership,
  MembershipProblem,
  membersOf,
} from '../../../../protocols/raft/confchange/changer.ts'
import { decodeMembershipChange } from '../../../../protocols/raft/confchange/membership-codec.ts'
import type { Entry } from '../../../../protocols/raft/entry.ts'
import type { Membership } from '../../../../protocols/raft/membership.ts'
import { isSingleProcessDirectory } from '../../../storage/identity/directory-kinds.ts'
import type { Log } from '../../../storage/log/log.ts'
import { encodeInternalCommit } from '../../../wire/command/internal-commit.ts'
import { PROTOCOL_VERSION_MAX } from '../../../wire/protocol-version.ts'
import type { RecoveredState } from '../../group/startup/recover.ts'
import { storageDefaults } from '../../options/node-options.ts'
import type { OwnedKeyRange } from '../../state-machine/catalog/owned-key-range.ts'
import { StateMachine, stateMachineBounds } from '../../state-machine/state-machine.ts'
import { RESTORED_INDEX_GAP } from '../seed-directory.ts'
import { removeSeal } from './surviving-partitions.ts'

/** The combined state of a group's log and table. */
export interface GroupContent {
  readonly term: Term
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  readonly commitIndex: LogIndex
  readonly membership: Membership
}

/** A group that is not running, with its whole log applied as if it had been committed. Nothing reaches the disk before `becomeOnlyVoter`. */
export class StoppedGroup {
  readonly content: GroupContent
  readonly stateMachine: StateMachine
  readonly #found: RecoveredState

  /**
   * `ownedRange` is required for every group except the system group. The constructor applies the log's entries, so it
   * can throw `corrupt` or `data-directory`.
   */
  constructor(found: RecoveredState, clusterId: string, ownedRange?: OwnedKeyRange) {
    const { table, state } = found
    const hasClosedTime = isSingleProcessDirectory(clusterId)
    const shared = { ...(storageDefaults.stateMachine ?? stateMachineBounds), hasClosedTime }
    const isOfPrimary = ownedRange !== undefined && ownedRange.isPartition !== true
    const bounds = isOfPrimary ? { ...shared, acceptsExternalSessions: true } : shared
    const stateMachine = new StateMachine(table, bounds, state.log, PROTOCOL_VERSION_MAX, ownedRange)
    let { membership } = table.position
    for (const entry of unappliedEntries(found)) {
      membership = membershipAfter(membership, entry)
      const position = { index: entry.index, term: entry.term, membership }
      if (entry.kind === 'command') stateMachine.apply(entry.data, position)
      else if (entry.kind === 'membership')
        stateMachine.changeMembership(decodeMembershipChange(entry.data), position)
      else stateMachine.skip(position)
    }
    this.#found = found
    this.stateMachine = stateMachine
    this.content = {
      term: state.hardState.term,
      lastIndex: table.position.index,
      lastTerm: table.position.term,
      commitIndex: logIndex(Math.max(state.hardState.commitIndex, state.applied.index)),
      membership,
    }
  }

  /** Writes a row, or deletes it for `undefined`, as the next entry of the log would. */
  put(key: Uint8Array, value: Uint8Array | string | undefined): void {
    const { position } = this.#found.table
    const bytes = typeof value === 'string' ? utf8(value) : value
    const command = encodeInternalCommit({
      comparisons: [],
      operations: [bytes === undefined ? { kind: 'delete', key } : { kind: 'put', key, value: bytes }],
    })
    this.stateMachine.apply(command, { ...position, index: logIndex(position.index + 1) })
  }

  /**
   * Durably makes `self` the group's only voter, in a new term. The log restarts at an index far above both its last
   * index and `indexMin`. A key's version is a log index, so this jump ensures that new writes never reuse the versions
   * of writes that were lost with the other nodes.
   */
  becomeOnlyVoter(log: Log, self: NodeId, indexMin: number, done: () => void): void {
    const { stateMachine, content } = this
    const { id, table } = this.#found
    if (stateMachine.ownedRange.isSealed) removeSeal(table)
    const others = membersOf(content.membership).filter((node) => node !== self)
    stateMachine.changeMembership(
      { transition: 'joint', steps: others.map((node) => ({ kind: 'remove', node }) as const) },
      {
        index: logIndex(Math.max(table.position.index, indexMin) + RESTORED_INDEX_GAP),
        term: term(Math.max(content.term, content.lastTerm) + 1),
        membership: { voters: [self], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false },
      },
    )
    table.flush(
      ({ index, term }) => {
        const hardState = { term, vote: self, commitIndex: index }
        log.append({ group: id, hardState, reset: { index, term } }, done)
      },
      // The log is about to be reset, so store the change feed in the table without references to log entries.
      () => void stateMachine.prepareFlush(0),
    )
  }
}

/**
 * Returns the log entries that have not been applied to the table. If the log and the table disagree on the term at the
 * table's index, the log has diverged from the committed state, and no entries are returned.
 */
function unappliedEntries({ state: { applied, log } }: RecoveredState): readonly Entry[] {
  const held = applied.index - log.base.index
  const heldTerm = held === 0 ? log.base.term : log.entries[held - 1]?.term
  return heldTerm === applied.term ? log.entries.slice(held) : []
}

function membershipAfter(membership: Membership, entry: Entry): Membership {
  if (entry.kind !== 'membership') return membership
  const changed = changeMembership(membership, decodeMembershipChange(entry.data))
  return changed instanceof MembershipProblem ? membership : changed
}
