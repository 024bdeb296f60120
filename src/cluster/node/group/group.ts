import { assert, unreachable } from '../../../foundation/assert.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { GroupId, LogIndex, NodeId } from '../../../foundation/ids.ts'
import type { CatchUpEffect, CatchUpEvent } from '../../../protocols/raft/catch-up-protocol.ts'
import { decodeMembershipChange } from '../../../protocols/raft/confchange/membership-codec.ts'
import type { Effect } from '../../../protocols/raft/effect.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Appointment, RaftEvent } from '../../../protocols/raft/event.ts'
import type { HostedRaft } from '../../../protocols/raft/hosted-raft.ts'
import type { Membership, MembershipChange } from '../../../protocols/raft/membership.ts'
import type { Message } from '../../../protocols/raft/message.ts'
import { encodeChunk } from '../../storage/table/chunk-codec.ts'
import type { Table, TablePosition } from '../../storage/table/table.ts'
import type { CommandResult } from '../../wire/command/command.ts'
import { stampLogTime } from '../../wire/command/log-time.ts'
import type { Request } from '../../wire/envelope/envelope.ts'
import type { OpenRequest } from '../routing/open-requests.ts'
import type { StateMachine } from '../state-machine/state-machine.ts'
import { changesElsewhere, isFollowing, lastVisibleIndex } from '../watch/watch-boundaries.ts'
import { WatchHub } from '../watch/watch-hub.ts'
import type { ConsistencyChecker } from './consistency-check/consistency-checker.ts'
import { detachCommands, detachEntries, Slab } from './detach-bytes.ts'
import { Flushes } from './flushes.ts'
import { FormatFence } from './format/format-fence.ts'
import { foundingCommand, isFoundingDue } from './format/founding.ts'
import type { GroupDependencies } from './group-dependencies.ts'
import { Housekeeping } from './housekeeping.ts'
import { limitRetainedLog } from './log-retention.ts'
import { MemberRequests } from './members/member-requests.ts'
import { requestVersions } from './members/request-versions.ts'
import { RequestServer } from './request-server.ts'
import { Linger } from './requests/linger.ts'
import { Proposals } from './requests/proposals.ts'
import { Reads } from './requests/reads.ts'
import { SnapshotReads } from './requests/snapshot-reads.ts'
import { SnapshotTransfers } from './snapshot-transfers.ts'
import { LeaderTime } from './time/leader-time.ts'
import { TickTimer } from './time/tick-timer.ts'
import { WallClock } from './time/wall-clock.ts'

/**
 * Hosts one Raft group: feeds events to the Raft core, which does no I/O, and performs the core's effects, in order, on
 * the node's log, table and network. The writes of one event-loop iteration become one proposal, and its reads share
 * one read index.
 */
export class Group {
  readonly id: GroupId
  readonly raft: HostedRaft
  readonly table: Table
  readonly stateMachine: StateMachine
  readonly watches: WatchHub
  readonly formatFence: FormatFence
  readonly #dependencies: GroupDependencies
  readonly #proposals: Proposals
  readonly #linger: Linger
  readonly #snapshotReads: SnapshotReads
  readonly #reads: Reads
  readonly #transfers: SnapshotTransfers
  readonly #time: LeaderTime
  readonly #wallClock: WallClock
  readonly #flushes: Flushes
  readonly #housekeeping: Housekeeping
  readonly #tickTimer: TickTimer
  readonly #slab: Slab | undefined
  #isStepping = false
  #isClosed = false
  /**
   * The last token issued for a request to the Raft core. All request kinds share this counter, so tokens are unique.
   */
  #lastToken = 0
  readonly #memberships = new Map<LogIndex, Membership>()
  readonly #memberRequests: MemberRequests
  readonly #server: RequestServer

  constructor(dependencies: GroupDependencies) {
    this.#dependencies = dependencies
    this.id = dependencies.id
    this.raft = dependencies.raft
    this.table = dependencies.table
    this.stateMachine = dependencies.stateMachine
    this.watches = new WatchHub({
      runtime: dependencies.runtime,
      feed: () => this.stateMachine.feed,
      history: dependencies.history,
      appliedIndex: () => lastVisibleIndex(this),
      isOver: (watcher) => changesElsewhere(this.stateMachine, watcher),
      isFollowing: () => isFollowing(this),
      findEnd: (found) => this.#server.findEnd(found),
      wake: dependencies.wake,
    })
    this.#slab = dependencies.budget && new Slab()
    this.#tickTimer = new TickTimer(dependencies, (event) => this.#step(event))
    this.#snapshotReads = new SnapshotReads(dependencies)
    this.#time = new LeaderTime(dependencies.runtime, this.stateMachine, dependencies.wake, (resume) =>
      this.#snapshotReads.afterOldest(resume),
    )
    this.#wallClock = new WallClock(dependencies)
    this.formatFence = new FormatFence(dependencies)
    this.#proposals = new Proposals(dependencies.open)
    this.#linger = new Linger(dependencies.runtime, dependencies.lingerMs, dependencies.wake)
    this.#reads = new Reads(dependencies.open)
    this.#flushes = new Flushes({
      table: dependencies.table,
      stateMachine: dependencies.stateMachine,
      storage: dependencies.storage,
      runtime: dependencies.runtime,
      budget: dependencies.budget,
      compact: (index, keepBytes) => {
        const limits = limitRetainedLog(dependencies.log, dependencies.diskGuard.space)
        this.#step({ type: 'archive', nowMs: this.#nowMs(), index, keepBytes, limits })
      },
    })
    this.#transfers = new SnapshotTransfers({
      table: dependencies.table,
      failed: (error) => dependencies.runtime.abort(error),
      flush: (done) => this.#flushes.flush(done, 0),
      // A voter may be needed for a quorum, and a node cannot serve without the system group, so neither is slowed down.
      throttleFor: (to) =>
        this.id !== 0 && this.raft.membership.learners.includes(to) ? dependencies.throttle : undefined,
      windows: dependencies.windows,
      step: (event) => this.#step({ ...event, nowMs: this.#nowMs() }),
    })
    dependencies.windows.add(this.raft)
    this.#housekeeping = new Housekeeping(dependencies, (request, timeoutMs, reply) =>
      this.serve(request, 0, timeoutMs, dependencies.open.add(reply, timeoutMs)),
    )
    this.#memberRequests = new MemberRequests({
      ...dependencies,
      flush: (done) => (this.#isClosed ? done() : this.flush(done)),
      requestVersions: (member, reply) => requestVersions(dependencies, member, reply),
      propose: (change, token) =>
        this.#step({ type: 'change-membership', nowMs: this.#nowMs(), token, change }),
      transferLeadership: (to) => this.transferLeadership(to),
    })
    this.#server = new RequestServer(dependencies, {
      logTimeMs: () => (this.raft.role === 'leader' ? this.#time.nowMs() : this.stateMachine.logTimeMs),
      proposals: this.#proposals,
      formatFence: this.formatFence,
      reads: this.#reads,
      snapshotReads: this.#snapshotReads,
      memberRequests: this.#memberRequests,
      housekeeping: this.#housekeeping,
      lastVisibleIndex: () => lastVisibleIndex(this),
    })
  }

  /** The latest result of the periodic check that compares the checksums of this group's replicas. */
  get comparison(): Pick<ConsistencyChecker, 'comparedIndex' | 'isUndecided'> {
    return this.#housekeeping.comparison
  }

  get appliedIndex(): LogIndex {
    return this.table.position.index
  }

  /** The bytes received of a snapshot that is in progress; otherwise 0. */
  get receivedSnapshotBytes(): number {
    return this.raft.isReceivingSnapshot ? this.#transfers.receivedBytes : 0
  }

  /** Starts the group by sending the Raft core its first tick, which sets the election timer. */
  start(): void {
    this.#step({ type: 'tick', nowMs: this.#nowMs() })
  }

  campaign(again = false): void {
    this.#step({ type: 'campaign', nowMs: this.#nowMs(), again })
  }

  receive(message: Message): void {
    if (message.type === 'append-request') {
      const entries = detachEntries(message.entries, this.#slab)
      if (entries !== message.entries) message = { ...message, entries }
    }
    const nowMs = this.#nowMs()
    this.#step({ type: 'message', nowMs, message })
    if (message.type === 'append-response' || message.type === 'snapshot-response')
      this.#dependencies.windows.acknowledged(message.from, nowMs)
  }

  connectionChanged(from: NodeId, isConnected: boolean): void {
    if (this.raft.leader !== from) return
    const nowMs = this.#nowMs()
    this.#step(
      isConnected
        ? { type: 'reconnected', nowMs, from }
        : { type: 'disconnected', nowMs, from, rotation: this.id },
    )
  }

  appoint(appointment: Appointment): void {
    this.#step({ ...appointment, nowMs: this.#nowMs() })
  }

  transferLeadership(to: NodeId): void {
    this.#step({ type: 'transfer-leadership', nowMs: this.#nowMs(), to })
  }

  /**
   * Frees the storage of a replica that has left its group. Call it repeatedly: the first call removes the rows, and
   * once that removal is durable, the next call discards the log.
   */
  empty(): void {
    const { index, membership } = this.table.durablePosition
    const nowMs = this.#nowMs()
    if (this.raft.membership.voters.length > 0) this.#step({ type: 'empty', nowMs, bytes: encodeChunk([]) })
    else if (membership.voters.length === 0) this.#step({ type: 'compact', nowMs, index, keepBytes: 0 })
  }

  /** Proposes a membership change without further checks, if this node leads. Responds once it is in effect. */
  changeMembership(change: MembershipChange, request: OpenRequest): void {
    this.#memberRequests.propose(change, request)
  }

  /** Serves a request here, or forwards it to the leader unless it was already forwarded. */
  serve(request: Request, hops: number, timeoutMs: number, open: OpenRequest): void {
    this.#server.serve(request, hops, timeoutMs, open)
  }

  /** Whether a request continues to read from a snapshot that this group holds. */
  holdsViewOf(request: Request): boolean {
    return this.#server.holdsViewOf(request)
  }

  get hasPending(): boolean {
    return (
      this.#isProposalDue() ||
      this.#reads.hasPending ||
      this.#housekeeping.hasPending ||
      this.#time.isDue ||
      this.watches.hasMore
    )
  }

  /** Passes the work batched in this event-loop iteration to the core. */
  runIteration(): void {
    if (this.#isClosed) return
    if (isFoundingDue(this)) {
      const commands = [foundingCommand(this.#dependencies.protocolVersion, this.#time.nowMs())]
      this.#step({ type: 'propose', nowMs: this.#nowMs(), token: ++this.#lastToken, commands })
    }
    this.#memberRequests.runIteration()
    const isProposalDue = this.#isProposalDue()
    if (this.stateMachine.hasLinks && (isProposalDue || this.#housekeeping.hasPending || this.#time.isDue))
      this.#wallClock.announce(this.#time.nowMs(), (command) =>
        this.#step({ type: 'propose', nowMs: this.#nowMs(), token: ++this.#lastToken, commands: [command] }),
      )
    if (isProposalDue) {
      const token = ++this.#lastToken
      const commands = detachCommands(this.#proposals.takePending(token), this.#slab)
      const logTimeMs = this.#time.nowMs()
      if (this.raft.role === 'leader') this.#dependencies.storedClocks?.record(this.id, logTimeMs)
      for (const command of commands) stampLogTime(command, logTimeMs)
      if (commands.length > 0) this.#time.isServed()
      const nowMs = this.#nowMs()
      this.#linger.proposed(nowMs)
      this.#step({ type: 'propose', nowMs, token, commands })
      this.formatFence.proposed()
    }
    if (this.#housekeeping.hasPending) {
      const commands = this.#housekeeping.takePending(this.#time.nowMs())
      this.#step({ type: 'propose', nowMs: this.#nowMs(), token: ++this.#lastToken, commands })
      this.#wallClock.proposedHousekeeping()
    }
    if (this.#time.isDue) {
      const token = ++this.#lastToken
      this.#step({ type: 'propose', nowMs: this.#nowMs(), token, commands: [this.#time.propose(token)] })
    }
    if (this.#reads.hasPending) {
      const token = ++this.#lastToken
      this.#reads.takePending(token)
      this.#step({ type: 'read', nowMs: this.#nowMs(), token })
    }
    this.watches.advance()
  }

  /** Makes all applied entries durable in the table; see `Flushes`. */
  flush(done: () => void): void {
    this.#flushes.flush(done)
  }

  /** For a recovery: applies the rest of the log, because its entries may have been acknowledged by a lost leader. */
  applyRemainingLog(): void {
    assert(this.#isClosed, 'only a closed group applies entries that may be uncommitted')
    for (const { kind, data, index, term } of this.raft.entriesAfter(this.table.position))
      if (kind === 'command') this.#applyCommand(data, { ...this.table.position, index, term })
  }

  close(): void {
    this.#isClosed = true
    this.#tickTimer.close()
    this.#linger.close()
    this.#flushes.close()
    this.#time.stop()
    this.#housekeeping.close()
    this.#server.close()
    this.#transfers.close()
    this.#dependencies.windows.remove(this.raft)
    this.#dependencies.log.retain(this.id, undefined)
  }

  /**
   * Whether to propose the waiting commands now. A single voter never waits for a larger batch: it sends no messages,
   * and its log already batches the syncs.
   */
  #isProposalDue(): boolean {
    const { pending, inFlight } = this.#proposals
    if (pending === 0 || this.#wallClock.holdsWrites) return false
    return this.raft.membership.voters.length === 1 || !this.#linger.holds(pending, inFlight)
  }

  #step(event: RaftEvent | CatchUpEvent): void {
    if (this.#isClosed) return
    assert(!this.#isStepping, 'the core takes one event at a time')
    this.#tickTimer.before(event)
    this.#isStepping = true
    this.#time.passed(event.nowMs)
    const effects = this.raft.stepWithCatchUp(event)
    this.#isStepping = false
    for (const effect of effects) this.#carryOut(effect)
    if (this.raft.wantsTerm) this.#dependencies.wantsTerm?.()
    this.#dependencies.observer.stepped?.(this.id, this.raft)
    this.#dependencies.wake()
  }

  #carryOut(effect: Effect | CatchUpEffect): void {
    const { router, log, observer, windows } = this.#dependencies
    switch (effect.type) {
      case 'send':
        observer.sent?.(this.id, effect.message)
        return router.raft(this.id, effect.message)
      case 'persist': {
        const { sequence, hardState, reset, entries } = effect
        log.append({ group: this.id, hardState, reset, entries }, () => {
          observer.persisted?.(this.id, hardState, entries)
          this.#step({ type: 'persisted', nowMs: this.#nowMs(), sequence })
        })
        return
      }
      case 'apply':
        return this.#apply(effect.entries)
      case 'proposed':
        if (this.#memberRequests.appended(effect.token, effect.firstIndex, effect.term)) return
        this.#time.appended(effect.token, effect.firstIndex)
        return this.#proposals.appended(effect.token, effect.firstIndex, effect.term)
      case 'refused':
        return this.#refused(effect)
      case 'read':
        return this.#reads.confirmed(effect.token, effect.index, this.appliedIndex)
      case 'role':
        observer.roleChanged?.(this.id, effect.term, effect.leader)
        this.#dependencies.membersChanged()
        if (effect.leader !== undefined) this.#memberRequests.heardOfLeader(effect.leader, effect.term)
        if (effect.role === 'leader') {
          this.#time.start(this.#dependencies.storedClocks?.resume(this.id, this.stateMachine.logTimeMs))
          this.#wallClock.start()
          this.formatFence.start()
          return this.#housekeeping.start()
        }
        this.#time.stop()
        this.#housekeeping.stop()
        this.#memberRequests.leadershipLost()
        return this.#proposals.leadershipLost()
      case 'membership':
        // Remember the new membership until its log entry is applied. A snapshot's membership is already in the table.
        if (effect.index > this.appliedIndex) this.#memberships.set(effect.index, effect.membership)
        return
      case 'deadline':
        return this.#tickTimer.tickAt(effect.atMs)
      case 'compacted':
        return log.append({ group: this.id, compacted: { index: effect.index, term: effect.term } }, () => {})
      case 'retain':
        return log.retain(this.id, effect.afterIndex)
      case 'read-archive': {
        const { to, fromIndex, bytesMax } = effect
        return log.read(this.id, fromIndex, bytesMax, (entries) =>
          windows.whenOpen(to, () =>
            this.#step({ type: 'archive-read', nowMs: this.#nowMs(), to, fromIndex, entries }),
          ),
        )
      }
      case 'await-window':
        return windows.whenOpen(effect.to, () =>
          this.#step({ type: 'window-open', nowMs: this.#nowMs(), to: effect.to }),
        )
      case 'read-snapshot':
        return this.#transfers.read(effect.to, effect.index, effect.chunk)
      case 'snapshot-done':
        return this.#transfers.done(effect.to)
      case 'write-snapshot':
        return this.#transfers.write(effect.meta, effect.chunk, effect.bytes)
      case 'install-snapshot':
        return this.#transfers.install(effect.meta, () => {
          this.#reload()
          this.#dependencies.membersChanged()
          this.#reads.applied(this.appliedIndex)
          observer.installed?.(this.id, effect.meta.index)
        })
      default:
        return unreachable(effect)
    }
  }

  #refused({ token, reason, leader }: Extract<Effect, { type: 'refused' }>): void {
    if (this.#memberRequests.refused(token, reason)) return
    this.#time.refused(token)
    this.#proposals.refused(token, reason, leader, this.#server.leaderAddress())
    this.#reads.refused(token, reason, leader, this.#server.leaderAddress())
  }

  #apply(entries: readonly Entry[]): void {
    const { observer } = this.#dependencies
    for (const entry of entries) {
      const position = { index: entry.index, term: entry.term, membership: this.#membership(entry) }
      let result: CommandResult | undefined
      this.#flushes.passed(entry.data.length)
      if (entry.kind === 'command') {
        result = this.#applyCommand(entry.data, position)
        if (result.kind === 'time-advanced') this.#housekeeping.applied(entry)
      } else if (entry.kind === 'membership') {
        this.stateMachine.changeMembership(decodeMembershipChange(entry.data), position)
        this.#dependencies.membersChanged()
      } else this.stateMachine.skip(position)
      this.#memberRequests.applied(entry.index, entry.term)
      this.#proposals.applied(entry.index, entry.term, result)
      observer.applied?.(this.id, entry, result)
      if (observer.changed !== undefined) this.#reportChanges(entry.index)
    }
    this.#reads.applied(this.appliedIndex)
    this.#time.applied(this.appliedIndex)
    this.#flushes.whenDue()
  }

  #reportChanges(index: LogIndex): void {
    const { feed } = this.stateMachine
    if (feed.lastIndex !== index) return
    this.#dependencies.observer.changed?.(this.id, index, feed.justAppended().changes)
  }

  /** Applies a command. If a row cannot be read, the node stops, because continuing would silently skip the command. */
  #applyCommand(data: Uint8Array, position: TablePosition): CommandResult {
    try {
      return this.stateMachine.apply(data, position)
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      return this.#dependencies.runtime.abort(error)
    }
  }

  #reload(): void {
    try {
      this.stateMachine.reload()
      this.#dependencies.protocolRaised()
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      this.#dependencies.runtime.abort(error)
    }
  }

  /** The membership in force once `entry` is applied. */
  #membership(entry: Entry): Membership {
    const changed = this.#memberships.get(entry.index)
    if (changed === undefined) return this.table.position.membership
    this.#memberships.delete(entry.index)
    return changed
  }

  #nowMs(): number {
    return this.#dependencies.runtime.clock.monotonicMs()
  }
}
