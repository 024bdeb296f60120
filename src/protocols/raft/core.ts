import { assert } from '../../foundation/assert.ts'
import type { LogIndex, NodeId, Term } from '../../foundation/ids.ts'
import type { CatchUpConfig, CatchUpEffect } from './catch-up-protocol.ts'
import { isJoint } from './confchange/changer.ts'
import type { RaftConfig } from './config.ts'
import type { Effect, HardState, RefusalReason, Role } from './effect.ts'
import type { Entry } from './entry.ts'
import { LogArchive } from './log-archive.ts'
import type { Membership } from './membership.ts'
import type { Message } from './message.ts'
import { Persistence } from './persistence.ts'
import { isVoter } from './quorum/joint.ts'
import type { RaftLog } from './raft-log.ts'

/** The state that a restarting node reads from its Raft log and from the state machine's storage (the table). */
export interface RestoredState {
  readonly hardState: HardState
  readonly log: {
    readonly base: { readonly index: LogIndex; readonly term: Term }
    readonly entries: readonly Entry[]
  }
  /** The state machine's durable position, and the membership at that position: `Table.position` after opening. */
  readonly applied: { readonly index: LogIndex; readonly term: Term; readonly membership: Membership }
}

/**
 * The state shared by the components of one Raft node, and the effects produced in the current step. Each field is
 * written by only one component, except for term, vote, role and leader, which both `Raft` and `Election` update.
 */
export class Core {
  readonly config: CatchUpConfig
  readonly id: NodeId
  readonly log: RaftLog
  readonly archive: LogArchive
  readonly persistence: Persistence
  nowMs = 0
  term: Term
  vote: NodeId | undefined
  role: Role = 'follower'
  leader: NodeId | undefined
  commitIndex: number
  /** The last index handed to the host for applying. */
  appliedIndex: number
  membership: Membership
  /**
   * Whether the host is installing a snapshot. Meanwhile, no entries are passed to it for applying, and this node does
   * not campaign.
   */
  installing = false
  #effects: (Effect | CatchUpEffect)[] = []

  constructor(config: RaftConfig, restored: RestoredState, log: RaftLog) {
    this.config = config
    this.id = config.id
    this.log = log
    this.archive = new LogArchive(log)
    this.term = restored.hardState.term
    this.vote = restored.hardState.vote
    this.commitIndex = Math.max(restored.hardState.commitIndex, restored.applied.index)
    this.appliedIndex = restored.applied.index
    this.membership = restored.applied.membership
    this.persistence = new Persistence(this, restored.hardState)
  }

  emit(effect: Effect | CatchUpEffect): void {
    this.#effects.push(effect)
  }

  takeEffects(): readonly (Effect | CatchUpEffect)[] {
    const effects = this.#effects
    this.#effects = []
    return effects
  }

  /** Sends a message without waiting for the disk. Use it only for messages that do not depend on durable state. */
  send(message: Message): void {
    this.#effects.push({ type: 'send', message })
  }

  refuse(token: number, reason: RefusalReason): void {
    this.emit({ type: 'refused', token, reason, leader: this.leader })
  }

  /**
   * Advances the commit index to `index`, and returns whether it changed. It never decreases, and never passes the end
   * of the log.
   */
  commitTo(index: number): boolean {
    if (index <= this.commitIndex || this.isEmptied) return false
    assert(
      index <= this.log.lastIndex,
      'what is committed is in the log: what was acknowledged has not been lost',
    )
    this.commitIndex = index
    return true
  }

  /**
   * Whether this node was removed from the group and has discarded its data and membership. It keeps its term, vote and
   * last log position, so it can never contradict an earlier vote or acknowledgement. It neither votes nor accepts
   * entries until it receives a newer snapshot.
   */
  get isEmptied(): boolean {
    return this.membership.voters.length === 0 && this.appliedIndex > 0
  }

  get isSelfVoter(): boolean {
    return isVoter(this.membership, this.id)
  }

  get isSingleVoter(): boolean {
    const { voters } = this.membership
    return voters.length === 1 && voters[0] === this.id && !isJoint(this.membership)
  }
}
