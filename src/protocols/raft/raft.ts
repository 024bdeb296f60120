// Long because it is the protocol's one entry: the state that a host may read, the dispatch of every event, and the role changes.

import { assert, unreachable } from '../../foundation/assert.ts'
import { type LogIndex, logIndex, type NodeId, type Term } from '../../foundation/ids.ts'
import { mark } from '../../foundation/marks.ts'
import type { ArchiveLimits, CatchUpEffect, CatchUpEvent, PathState } from './catch-up-protocol.ts'
import { Compaction } from './compaction.ts'
import { isJoint } from './confchange/changer.ts'
import { checkConfig, type RaftConfig } from './config.ts'
import { Core, type RestoredState } from './core.ts'
import type { Effect, Role } from './effect.ts'
import { Election } from './election.ts'
import type { Entry } from './entry.ts'
import type { RaftEvent } from './event.ts'
import { FastQuorum } from './fast-quorum.ts'
import { nextHeartbeatMs, sendHeartbeats } from './heartbeats.ts'
import { LeadershipTransfer } from './leadership-transfer.ts'
import type { Membership } from './membership.ts'
import { MembershipChanges } from './membership-changes.ts'
import { Messages } from './messages.ts'
import { Proposer } from './proposer.ts'
import { RaftLog } from './raft-log.ts'
import { ReadIndex } from './read-index.ts'
import { recover } from './recover.ts'
import { Replication } from './replication.ts'
import { SnapshotReceiver } from './snapshot-receiver.ts'
import { SnapshotSender } from './snapshot-sender.ts'
import type { ProgressState } from './tracker/progress.ts'
import { Tracker } from './tracker/tracker.ts'

/** What a leader knows of a member. */
export interface FollowerProgress {
  readonly id: NodeId
  readonly matchIndex: LogIndex
  readonly state: ProgressState
  readonly isLearner: boolean
  readonly lastHeardMs: number
  /** The chunks of a snapshot that it has acknowledged. Undefined unless it is receiving one. */
  readonly snapshotChunks?: number | undefined
}

/**
 * One node of one Raft group: pure, synchronous, without a clock, a disk or a network.
 *
 * ```ts
 * const raft = new Raft({ id: nodeId(1), ...raftDefaults, random }, restored)
 * for (const effect of raft.step({ type: 'tick', nowMs })) carryOut(effect)
 * ```
 *
 * `step` takes every input, and returns the effects to perform in order. The first event must be a `tick`.
 */
export class Raft {
  readonly #core: Core
  readonly #tracker: Tracker
  readonly #fastQuorum: FastQuorum
  readonly #election: Election
  readonly #snapshotSending: SnapshotSender
  readonly #snapshotReceiving: SnapshotReceiver
  readonly #replication: Replication
  readonly #compaction: Compaction
  readonly #reads: ReadIndex
  readonly #transfer: LeadershipTransfer
  readonly #changes: MembershipChanges
  readonly #proposer: Proposer
  readonly #messages: Messages
  #heartbeatDueMs = 0
  /** The commit index that the last heartbeats carried. */
  #announcedIndex = -1
  /**
   * The end of the grace period after a process pause. Until then, a silent peer does not count as failed, because its
   * messages may have arrived during the pause and be unread.
   */
  #catchingUpUntilMs = Number.NEGATIVE_INFINITY
  #started = false
  /** The values last reported to the host. */
  #reportedRole: Role = 'follower'
  #reportedTerm: Term
  #reportedLeader: NodeId | undefined
  #reportedDeadlineMs = Number.POSITIVE_INFINITY
  #reportedCommitIndex: number

  constructor(config: RaftConfig, restored: RestoredState) {
    // The config of `HostedRaft` also has the settings of its host.
    if (new.target === Raft) checkConfig(config)
    const log = new RaftLog(restored.log.base, restored.log.entries)
    const core = new Core(config, restored, log)
    this.#core = core
    recover(core, restored)
    this.#reportedTerm = core.term
    this.#reportedCommitIndex = core.commitIndex
    this.#tracker = new Tracker(core.id, config, core.membership)
    this.#fastQuorum = new FastQuorum(core, this.#tracker)
    this.#election = new Election(core, {
      becomeFollower: (term, leader) => this.#becomeFollower(term, leader),
      becomeLeader: () => this.#becomeLeader(),
    })
    this.#reads = new ReadIndex(core, this.#tracker, this.#fastQuorum)
    this.#snapshotSending = new SnapshotSender(core, this.#tracker, this.#reads)
    this.#snapshotReceiving = new SnapshotReceiver(core)
    this.#replication = new Replication(core, this.#tracker, this.#snapshotSending, this.#fastQuorum)
    this.#compaction = new Compaction(core, this.#tracker)
    this.#transfer = new LeadershipTransfer(core, this.#tracker, this.#replication)
    this.#changes = new MembershipChanges(core)
    this.#proposer = new Proposer(core, this.#replication, this.#transfer, this.#changes)
    this.#messages = new Messages({
      core,
      tracker: this.#tracker,
      election: this.#election,
      replication: this.#replication,
      reads: this.#reads,
      transfer: this.#transfer,
      snapshotSending: this.#snapshotSending,
      snapshotReceiving: this.#snapshotReceiving,
      becomeFollower: (term, leader) => this.#becomeFollower(term, leader),
    })
  }

  get id(): NodeId {
    return this.#core.id
  }

  get role(): Role {
    return this.#core.role
  }

  get term(): Term {
    return this.#core.term
  }

  /** The vote cast in this term, if any. */
  get vote(): NodeId | undefined {
    return this.#core.vote
  }

  /** The leader of the current term, if known. May be this node. */
  get leader(): NodeId | undefined {
    return this.#core.leader
  }

  get commitIndex(): LogIndex {
    return logIndex(this.#core.commitIndex)
  }

  /** @internal The last index handed to the host for applying. */
  get appliedIndex(): LogIndex {
    return logIndex(this.#core.appliedIndex)
  }

  /** @internal */
  get lastIndex(): LogIndex {
    return logIndex(this.#core.log.lastIndex)
  }

  /**
   * Whether the node has won a pre-vote and is waiting for the external authority to assign it a term; see
   * `RaftConfig.appointed`. The host responds with an `appointed` event.
   */
  get wantsTerm(): boolean {
    return this.#election.wantsTerm
  }

  /** @internal The last index that is durable on this node. */
  get durableIndex(): LogIndex {
    return logIndex(this.#core.persistence.durableIndex)
  }

  /** The position of the last compacted log entry. The in-memory entries start after it. */
  get base(): { readonly index: LogIndex; readonly term: Term } {
    return { index: logIndex(this.#core.log.baseIndex), term: this.#core.log.baseTerm }
  }

  /** @internal Whether the node is catching up from a snapshot, which may take a long time. */
  get isReceivingSnapshot(): boolean {
    return this.#snapshotReceiving.isInProgress
  }

  /** The membership in effect, as of the last entry passed to the state machine. */
  get membership(): Membership {
    return this.#core.membership
  }

  /** @internal On a leader, whether a membership change is in progress. True also while the group is in a joint configuration. */
  get isChangingMembership(): boolean {
    return this.#changes.isBusy || isJoint(this.#core.membership)
  }

  /** @internal On a leader, the size of the uncommitted entries; otherwise 0. */
  get uncommittedBytes(): number {
    return this.#replication.uncommittedBytes
  }

  /**
   * @internal Whether this is an idle leader: every member has the whole log and nothing is in flight, so heartbeats would only
   * prove liveness.
   */
  get isSettled(): boolean {
    const { role, log, appliedIndex } = this.#core
    if (role !== 'leader' || appliedIndex < log.lastIndex || this.#transfer.isInProgress) return false
    return this.#reads.isIdle && this.#tracker.peers.every(({ match }) => match === log.lastIndex)
  }

  /** @internal The size of the in-memory entries. */
  get logBytes(): number {
    return this.#core.log.sizeBytes
  }

  /** The replication progress of each peer. Empty unless this node leads. */
  get progress(): readonly FollowerProgress[] {
    if (this.#core.role !== 'leader') return []
    return this.#tracker.peers.map((progress) => ({
      id: progress.id,
      matchIndex: logIndex(progress.match),
      state: progress.state,
      isLearner: progress.isLearner,
      lastHeardMs: progress.lastHeardMs,
      snapshotChunks: progress.transfer?.acknowledged,
    }))
  }

  /** The last index that a member is known to hold durably. 0 if unknown, or if this node does not lead. */
  matchIndex(member: NodeId): LogIndex {
    return logIndex(this.#core.role === 'leader' ? (this.#tracker.get(member)?.match ?? 0) : 0)
  }

  /** @internal When the election timer runs out. The `deadline` effect does not report that it was postponed. */
  protected get electionDeadlineMs(): number {
    return this.#election.deadlineMs
  }

  /** @internal Undefined unless this node leads that follower. */
  protected pathTo(follower: NodeId): PathState | undefined {
    const progress = this.#core.role === 'leader' ? this.#tracker.get(follower) : undefined
    if (progress === undefined) return undefined
    const { transfer, inflights, lastHeardMs } = progress
    return { inflightBytes: transfer?.inflightBytes ?? inflights.sizeBytes, lastHeardMs }
  }

  /** @internal False unless this node leads that follower. */
  protected isNearlyCaughtUp(follower: NodeId): boolean {
    const progress = this.#core.role === 'leader' ? this.#tracker.get(follower) : undefined
    return progress !== undefined && this.#replication.isNearlyCaughtUp(progress)
  }

  /** Returns the term of an entry that is in memory, or of the last compacted entry; undefined for any other index. */
  termAt(index: LogIndex): Term | undefined {
    return this.#core.log.termAt(index)
  }

  /** The entries that follow a position, committed or not. Empty if the log does not contain that position. */
  entriesAfter({ index, term }: Pick<Entry, 'index' | 'term'>): readonly Entry[] {
    const { log } = this.#core
    return log.termAt(index) === term ? log.slice(index + 1, log.lastIndex) : []
  }

  step(event: RaftEvent): readonly Effect[] {
    return this.stepWithCatchUp(event) as readonly Effect[]
  }

  /** @internal Like `step`, for a host that takes part in the catch-up of followers. */
  protected stepWithCatchUp(event: RaftEvent | CatchUpEvent): readonly (Effect | CatchUpEffect)[] {
    const core = this.#core
    core.nowMs = Math.max(core.nowMs, event.nowMs)
    if (!this.#started) {
      this.#started = true
      this.#election.restartTimeout()
    }
    switch (event.type) {
      case 'tick':
        this.#onTick()
        break
      case 'campaign':
        this.#election.onCampaign(event.again === true)
        break
      case 'appointed':
        this.#onMembers(event.membership)
        this.#election.onAppointed(event.term)
        break
      case 'members':
        this.#onMembers(event.membership)
        break
      case 'resign':
        if (core.role === 'leader') this.#becomeFollower(core.term, undefined)
        break
      case 'message':
        this.#messages.receive(event.message)
        break
      case 'heard':
        this.#onHeard(event.from, event.atMs)
        break
      case 'disconnected':
        this.#election.onDisconnected(event.from, event.rotation ?? 0)
        break
      case 'reconnected':
        this.#election.onReconnected(event.from)
        break
      case 'propose':
        this.#proposer.commands(event.token, event.commands)
        break
      case 'change-membership':
        this.#proposer.membershipChange(event.token, event.change)
        break
      case 'read':
        if (core.role === 'leader') this.#reads.add(event.token)
        else core.refuse(event.token, 'not-leader')
        break
      case 'persisted':
        for (const message of core.persistence.answered(event.sequence)) this.#messages.receive(message)
        if (core.role === 'leader') this.#replication.onPersisted()
        break
      case 'transfer-leadership':
        this.#transfer.start(event.to)
        break
      case 'compact':
        this.#onCompact(event.index, event.keepBytes)
        break
      case 'archive':
        this.#onCompact(event.index, event.keepBytes, event.limits)
        break
      case 'archive-read':
        if (core.role === 'leader') this.#replication.onArchiveRead(event)
        break
      case 'window-open':
        if (core.role === 'leader') this.#replication.onWindowOpen(event.to)
        break
      case 'empty':
        if (this.#snapshotReceiving.empty(event.bytes)) this.#becomeFollower(core.term, undefined)
        break
      case 'snapshot-read':
        if (core.role === 'leader') this.#snapshotSending.onRead(event)
        break
      case 'snapshot-read-failed':
        if (core.role === 'leader') this.#snapshotSending.onReadFailed(event)
        break
      case 'snapshot-written':
        this.#snapshotReceiving.onWritten(event.index, event.chunk)
        break
      case 'snapshot-installed':
        this.#snapshotReceiving.onInstalled(event.index)
        break
      default:
        unreachable(event)
    }
    this.#finish(event.type === 'tick')
    return core.takeEffects()
  }

  /** Ends a step by emitting the effects that follow from its changes. */
  #finish(ticked: boolean): void {
    const core = this.#core
    this.#handOut()
    if (core.role === 'leader' && core.membership.autoLeave && !this.#transfer.isInProgress) {
      const entry = this.#changes.autoLeave()
      if (entry !== undefined) this.#replication.append([entry])
    }
    assert(core.commitIndex >= this.#reportedCommitIndex, 'the commit index never goes back')
    this.#reportedCommitIndex = core.commitIndex
    core.persistence.flush()
    this.#compaction.trimArchive()
    if (
      core.role !== this.#reportedRole ||
      core.term !== this.#reportedTerm ||
      core.leader !== this.#reportedLeader
    ) {
      this.#reportedRole = core.role
      this.#reportedTerm = core.term
      this.#reportedLeader = core.leader
      core.emit({ type: 'role', role: core.role, term: core.term, leader: core.leader })
    }
    // Compute when the host must next send a `tick`. To save timer updates, report the deadline only after a tick or if
    // it moved earlier. If it moved later, the old timer fires early, and that tick reports the new deadline.
    const deadlineMs =
      core.role === 'leader'
        ? Math.min(this.#nextHeartbeatMs, this.#fastQuorum.dueMs)
        : this.#election.deadlineMs
    if (ticked || deadlineMs < this.#reportedDeadlineMs) {
      this.#reportedDeadlineMs = deadlineMs
      core.emit({ type: 'deadline', atMs: deadlineMs })
    }
  }

  /**
   * Hands entries that are committed and locally durable to the state machine, and puts their membership changes into
   * effect.
   */
  #handOut(): void {
    const core = this.#core
    const { log } = core
    let moved = true
    while (moved) {
      moved = false
      if (core.installing) return
      const to = Math.min(core.commitIndex, core.persistence.durableIndex)
      if (to <= core.appliedIndex) break
      let changed = false
      let from = core.appliedIndex + 1
      for (let index = from; index <= to; index++) {
        if (log.at(index).kind !== 'membership') continue
        // Start a new batch at each membership entry, and emit the new membership right before that batch. The host
        // stores the latest membership with each batch, so that membership must be the one in effect for the batch.
        if (index > from) core.emit({ type: 'apply', entries: log.slice(from, index - 1) })
        core.appliedIndex = index - 1
        this.#changes.takeEffect(log.at(index))
        changed = true
        from = index
      }
      core.emit({ type: 'apply', entries: log.slice(from, to) })
      core.appliedIndex = to
      log.settle(to)
      if (core.role !== 'leader') break
      if (changed) moved = this.#onMembershipInForce()
    }
    if (core.role === 'leader') this.#reads.onCommit()
  }

  /** Handles a membership change on the leader. Returns true if the new majority commits more entries. */
  #onMembershipInForce(): boolean {
    const core = this.#core
    const removed = this.#tracker.reconfigure(core.membership, core.log.lastIndex, core.nowMs)
    this.#fastQuorum.reset()
    for (const progress of removed) {
      this.#snapshotSending.end(progress)
      // Send the commit index to each removed node one last time, so that it learns of its removal if it is reachable.
      if (progress.id !== core.id) this.#replication.lastWord(progress)
    }
    if (!core.isSelfVoter) {
      // A leader that removes itself leads until that is committed, and then steps down (dissertation, 4.2.2).
      for (const progress of this.#tracker.peers) this.#replication.lastWord(progress)
      this.#becomeFollower(core.term, undefined)
      return false
    }
    this.#transfer.onMembership()
    const more = this.#replication.advanceCommit()
    this.#reads.onMembership()
    this.#replication.sendToAll()
    return more
  }

  #onMembers(membership: Membership): void {
    const core = this.#core
    assert(core.config.appointed !== undefined, 'members are given, or decided by the log')
    core.membership = membership
    if (core.role === 'leader') this.#onMembershipInForce()
  }

  #onHeard(from: NodeId, atMs: number): void {
    const progress = this.#core.role === 'leader' ? this.#tracker.get(from) : undefined
    if (progress !== undefined) progress.lastHeardMs = Math.max(progress.lastHeardMs, atMs)
    else if (this.#core.leader === from) this.#election.heardFromLeaderAt(atMs)
  }

  #onTick(): void {
    const core = this.#core
    const catchesUp = this.#isCatchingUp()
    if (core.role !== 'leader') {
      if (catchesUp) this.#election.waitUntil(this.#catchingUpUntilMs)
      else this.#election.onTick()
      return
    }
    // Step down if the disk hangs or a majority has gone silent. A leader that cannot write must not keep its
    // leadership through heartbeats alone.
    if (!catchesUp && (core.persistence.isHung || !this.#isHeardByMajority())) {
      mark(core.persistence.isHung ? 'raft/hung-disk-step-down' : 'raft/check-quorum-step-down')
      this.#becomeFollower(core.term, undefined)
      return
    }
    this.#transfer.onTick()
    this.#snapshotSending.onTick()
    if (this.#fastQuorum.takeDue()) {
      this.#replication.sendToAll()
      if (core.nowMs < this.#heartbeatDueMs) this.#reads.hedge()
    }
    if (core.nowMs < this.#nextHeartbeatMs) return
    this.#heartbeatDueMs = nextHeartbeatMs(core)
    this.#announcedIndex = core.commitIndex
    sendHeartbeats(core, this.#tracker, this.#reads.heartbeatContext(this.#snapshotSending.isSending))
  }

  get #nextHeartbeatMs(): number {
    const { config, log } = this.#core
    const isIdle = config.slowsIdleHeartbeats && this.#announcedIndex === log.lastIndex && this.isSettled
    return this.#heartbeatDueMs + (isIdle ? config.heartbeatIntervalMs : 0)
  }

  /**
   * Whether the node is in the grace period after a process pause, which is detected by a tick long after its deadline.
   * Responses that arrived during the pause may be unread, so silent peers do not count as failed for two heartbeat
   * intervals. This avoids a needless election, and is safe because it only delays failure detection. Grace periods are
   * rate-limited, so that a process that is always late cannot count as healthy forever.
   */
  #isCatchingUp(): boolean {
    const { nowMs, config } = this.#core
    const isLate = nowMs - this.#reportedDeadlineMs > config.heartbeatIntervalMs
    if (isLate && nowMs - this.#catchingUpUntilMs > config.electionTimeoutMs) {
      this.#catchingUpUntilMs = nowMs + 2 * config.heartbeatIntervalMs
    }
    return nowMs < this.#catchingUpUntilMs
  }

  /** Check-quorum: a leader that is partitioned from the majority steps down (dissertation, 6.2). */
  #isHeardByMajority(): boolean {
    const { nowMs, config } = this.#core
    // In primary-replica mode (`appointed`), skip this check: the external authority replaces an unreachable leader.
    if (config.appointed !== undefined) return true
    return this.#tracker.hasQuorum((progress) => nowMs - progress.lastHeardMs < config.electionTimeoutMs)
  }

  #becomeFollower(term: Term, leader: NodeId | undefined): void {
    const core = this.#core
    const led = core.role === 'leader'
    if (term > core.term) {
      core.term = term
      core.vote = undefined
    }
    core.role = 'follower'
    core.leader = leader
    if (led) {
      this.#reads.leadershipLost()
      this.#snapshotSending.stop()
      this.#transfer.cancel()
      this.#replication.stop()
    }
    this.#election.restartTimeout()
  }

  #becomeLeader(): void {
    const core = this.#core
    core.role = 'leader'
    core.leader = core.id
    this.#replication.start()
    this.#heartbeatDueMs = nextHeartbeatMs(core)
    const index = logIndex(core.log.lastIndex + 1)
    this.#changes.startLeading(index)
    // Append a no-op, because committing an entry of the new term also commits all earlier ones (paper, 5.4.2 and
    // section 8).
    this.#replication.append([{ index, term: core.term, kind: 'no-op', data: NOTHING }])
  }

  #onCompact(index: LogIndex, keepBytes: number, limits?: ArchiveLimits): void {
    // Send the entries that `FastQuorum` has delayed for some followers now. Once the entries are compacted, those
    // followers would need a snapshot.
    if (this.#core.role === 'leader' && Number.isFinite(this.#fastQuorum.dueMs)) this.#replication.sendToAll()
    this.#compaction.compact(index, keepBytes, limits)
  }
}

const NOTHING = new Uint8Array(0)
