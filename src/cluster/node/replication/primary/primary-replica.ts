// Long because elections, resynchronization and changes of the in-sync set all act on one placement row and one Raft group.

import { type NodeId, nodeId, term } from '../../../../foundation/ids.ts'
import type { PrimaryPlacement, PrimarySettings } from '../../../../ports/cluster/primary-settings.ts'
import type { Version } from '../../../../ports/key-value/version.ts'
import { agreedIndex, type EpochStart } from '../../../../protocols/primary/epochs.ts'
import {
  healedReplicas,
  nextInSyncReplicas,
  type ReplicaSetView,
} from '../../../../protocols/primary/in-sync-replicas.ts'
import { quorumSizes } from '../../../../protocols/primary/quorum-sizes.ts'
import type { Membership } from '../../../../protocols/raft/membership.ts'
import type { Message } from '../../../../protocols/raft/message.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { Table } from '../../../storage/table/table.ts'
import type { Request } from '../../../wire/envelope/envelope.ts'
import { type CreateGroupDependencies, createGroup } from '../../group/create-group.ts'
import type { Group } from '../../group/group.ts'
import type { HostedGroups } from '../../group/hosting/hosted-groups.ts'
import { refusal } from '../../group/requests/proposals.ts'
import { emptyGroup, type RecoveredState } from '../../group/startup/recover.ts'
import { restoreGroup } from '../../group/startup/restore.ts'
import type { NodeOptions } from '../../options/node-options.ts'
import type { OpenRequest } from '../../routing/open-requests.ts'
import { AwaitedWrites } from './awaited-writes.ts'
import { epochStartOf, firstOfTerm } from './epoch-start.ts'
import { lostWrites, recordLostWrites } from './lost-writes.ts'
import { betweenSets, membershipOf } from './memberships.ts'
import { ownedRangeOf } from './owned-range.ts'
import type { PrimaryReplicaStatistics } from './replica-statistics.ts'
import { type SendRequest, withAdaptiveTimeout, writePlacement } from './write-placement.ts'

/** A replica that has been silent for this long no longer blocks writes. */
const SILENT_MS_MAX = 1_000
/** The number of recent epochs (terms of a primary) whose starting log index is kept in the placement row. */
const BEGINNINGS_MAX = 64
/** With `acknowledge: 1`, a replica that lags by at most this many entries counts as caught up. */
const LAG_ENTRIES_MAX = 1_000
/** A replica keeps up if it holds what was acknowledged at the first of this many recent polls. */
const LAG_POLLS_MAX = 4
/** A former primary that finds no votes for this many polls records that the keyspace has no primary. */
const VACANT_POLLS_MIN = 8
/** An election takes two log syncs in a row and a commit at most two, and each may wait for a sync in flight. */
const SYNCS_PER_STEP = 4
/** Bounds the effect of one exceptionally long sync. */
const SYNC_MS_MAX = 2_500

export interface PrimaryReplicaDependencies extends CreateGroupDependencies {
  readonly options: NodeOptions
  readonly self: NodeId
  readonly groups: HostedGroups
  /** The system group, which stores each keyspace's settings and replica placement. */
  readonly system: Group
  readonly members: () => readonly NodeId[]
  readonly ask: SendRequest
  /** The replica that should take over because this node is slow, if any. */
  readonly fasterReplica: (group: Group) => NodeId | undefined
}

/** The row of the system group that holds the keyspace's placement. */
export interface PlacementRow {
  readonly placement: PrimaryPlacement
  readonly version: Version
}

/**
 * This node's replica of one primary-replica keyspace: hosts its group, and follows its placement in the system group.
 */
export class PrimaryReplica {
  readonly #name: string
  readonly #settings: PrimarySettings
  readonly #dependencies: PrimaryReplicaDependencies
  readonly #table: Table
  #group: Group
  #row: PlacementRow
  /** The membership last passed to the Raft core. */
  #members = ''
  /** Whether a placement write to the system group is in flight. */
  #isWriting = false
  /**
   * The pending change of the in-sync replica set: the proposed set, and the version of the placement row to replace.
   */
  #change: { readonly inStep: readonly NodeId[]; readonly version: Version } | undefined
  /**
   * With `acknowledge: 1`: the last epoch for which this replica's log was found to agree with the primary's, or was
   * resynchronized.
   */
  #checkedEpoch = 0
  /** A replica that has discarded its data to resynchronize does not vote until its log has reached this index. */
  #nonVotingUntil = 0
  #isUnreachable = false
  #isClosed = false
  /**
   * Whether this primary is leaving or slow, and has offered its role to another replica. Meanwhile it accepts no writes, so
   * that its successor misses none.
   */
  #isHandingOver = false
  /** On the primary: the highest acknowledged index at each recent poll, oldest first. */
  #acknowledged: readonly number[] = []
  #vacantPolls = 0
  /** False while the replica is being built for the first time. */
  #hasHeldData: boolean
  /** On the primary: kept from the election, because a flush may drop those entries before the start is recorded. */
  #epochStart: EpochStart | undefined
  #epochChangedMs = Number.NEGATIVE_INFINITY
  readonly #awaited: AwaitedWrites
  readonly #ask: SendRequest

  constructor(
    name: string,
    settings: PrimarySettings,
    row: PlacementRow,
    found: RecoveredState,
    dependencies: PrimaryReplicaDependencies,
  ) {
    this.#name = name
    this.#settings = settings
    this.#dependencies = dependencies
    this.#ask = withAdaptiveTimeout(dependencies.ask, dependencies.runtime.clock, () => this.#diskDelayMs)
    this.#row = row
    this.#table = found.table
    this.#hasHeldData = found.table.position.index > 0
    this.#awaited = new AwaitedWrites(dependencies.open, () => this.#group.raft)
    this.#group = this.#host(found)
    // The first primary campaigns without waiting for a timeout.
    if (row.placement.epoch === 0 && row.placement.copies[0] === dependencies.self) this.#group.campaign()
  }

  get group(): Group {
    return this.#group
  }

  /**
   * Whether the keyspace counts this replica as in sync. If not, it must not serve reads: it either receives no more
   * writes, or is still being built.
   */
  get isPlaced(): boolean {
    return this.#row.placement.inStep.includes(this.#dependencies.self)
  }

  /**
   * The replicas that should be up to date: the in-sync set, and those that it lacks. This node leaves itself out while
   * it builds its first replica, because a rebuild must not make it unready.
   */
  get holders(): readonly number[] {
    const { copies, inStep } = this.#row.placement
    const { self } = this.#dependencies
    if (inStep.length >= this.#settings.copies) return inStep
    return [...inStep, ...copies.filter((node) => node !== self || this.#hasHeldData)]
  }

  get statistics(): PrimaryReplicaStatistics {
    const { raft } = this.#group
    const { copies, inStep, epoch } = this.#row.placement
    const { self, runtime } = this.#dependencies
    const nowMs = runtime.clock.monotonicMs()
    const others = new Map(raft.progress.map((each) => [each.id, each]))
    const stateOf = (replica: number): PrimaryReplicaStatistics['copies'][number] => {
      if (replica === self) return { node: replica, state: 'primary', behind: 0 }
      const { lastHeardMs = Number.NEGATIVE_INFINITY, matchIndex = 0 } = others.get(nodeId(replica)) ?? {}
      const state =
        nowMs - lastHeardMs > SILENT_MS_MAX ? 'away' : inStep.includes(replica) ? 'in step' : 'catching up'
      return { node: replica, state, behind: Math.max(0, raft.commitIndex - matchIndex) }
    }
    const isPrimary = raft.role === 'leader'
    return { name: this.#name, epoch, isPrimary, copies: isPrimary ? copies.map(stateOf) : [] }
  }

  serve(request: Request, hops: number, timeoutMs: number, open: OpenRequest): void {
    const { raft } = this.#group
    if (request.kind === 'keyspace') {
      const isPrimary = raft.role === 'leader'
      const response = { status: 'json', json: JSON.stringify(this.statistics) } as const
      this.#dependencies.open.finish(open, isPrimary ? response : refusal('not-leader', raft.leader, ''))
      return this.#dependencies.wake()
    }
    const isPaused = this.#isHandingOver && request.kind === 'command'
    if (!this.#isUnreachable && (raft.role !== 'leader' || (this.#hasBegun(raft.term) && !isPaused))) {
      const isAwaited =
        request.kind === 'command' && request.acknowledge !== undefined && raft.role === 'leader'
      const served = isAwaited ? this.#awaited.add(request.acknowledge!, timeoutMs, open) : open
      return this.#group.serve(request, hops, timeoutMs, served)
    }
    const message = `the keyspace ${this.#name} is changing its primary: try again in a moment`
    this.#dependencies.open.finish(
      open,
      errorResponse('unavailable', message, { retryable: true, retryAfterMs: 20 }),
    )
    this.#dependencies.wake()
  }

  /** Stops the replica's Raft group, and prevents a running resynchronization from starting it again. */
  close(): void {
    this.#isClosed = true
    this.#group.close()
  }

  receive(message: Message): void {
    if (this.#isUnreachable) return
    const isOfLeader = ['append-request', 'heartbeat', 'snapshot-chunk'].includes(message.type)
    if (isOfLeader && this.#isLossy && message.term > this.#checkedEpoch) return
    this.#group.receive(message)
  }

  /**
   * Applies the keyspace's latest placement row (its epoch, primary and replicas). Called whenever the row may have
   * changed.
   */
  follow(row: PlacementRow): void {
    if (row.placement.epoch !== this.#row.placement.epoch)
      this.#epochChangedMs = this.#dependencies.runtime.clock.monotonicMs()
    this.#hasHeldData ||= this.isPlaced
    this.#row = row
    if (this.#isUnreachable) return
    const { raft } = this.#group
    const { epoch } = row.placement
    if (raft.role === 'leader') {
      if (epoch > raft.term) this.#group.appoint({ type: 'resign' })
      // Ignore a stale placement row. The local replica of the system group can lag behind this primary's own update.
      else if (epoch < raft.term || row.version === this.#change?.version) return
    }
    this.#change = undefined
    if (this.#isLossy && this.#hasBegun(epoch) && !this.#agrees()) return this.#resync()
    this.#setMembers(membershipOf(row.placement))
  }

  /** Runs the replica's periodic checks, four times a second. `isAlone` means that the system group is unreachable. */
  poll(nowMs: number, isAlone: boolean): void {
    const { raft } = this.#group
    if (this.#isUnreachable) return
    this.#recordVacancy()
    const isSuperseded = this.#row.placement.epoch > raft.term // A slow election can end after a later claim.
    if (raft.role !== 'leader') {
      this.#isHandingOver = false
      this.#acknowledged = []
      if (this.#isLossy) this.follow(this.#row)
    } else if (isAlone || isSuperseded) this.#group.appoint({ type: 'resign' })
    else if (this.#row.placement.epoch === raft.term && !this.#isWriting) {
      if (this.#hasBegun(raft.term)) this.#checkReplicas(nowMs)
      else this.#recordEpochStart()
    }
  }

  /** Other nodes would otherwise report the keyspace as available, because the node that its row names is up. */
  #recordVacancy(): void {
    const { placement, version } = this.#row
    const isVacant =
      placement.primary === this.#dependencies.self && this.#group.raft.role === 'pre-candidate'
    this.#vacantPolls = isVacant ? this.#vacantPolls + 1 : 0
    if (this.#vacantPolls >= VACANT_POLLS_MIN && placement.vacantEpoch !== placement.epoch)
      this.#write({ ...placement, vacantEpoch: placement.epoch }, version, () => {})
  }

  /** Whether an acknowledged write may be lost when the primary fails. */
  get #isLossy(): boolean {
    return this.#settings.acknowledge === 1
  }

  /** The in-sync replicas that were not removed from the cluster. */
  get #survivors(): readonly NodeId[] {
    const { members } = this.#dependencies.system.stateMachine
    return this.#row.placement.inStep
      .map(nodeId)
      .filter((replica) => members.get(replica)?.removedAt === undefined)
  }

  /** How long an election or a commit may wait for disks that are as fast as this node's. */
  get #diskDelayMs(): number {
    return SYNCS_PER_STEP * Math.min(this.#dependencies.log.lastSyncMs, SYNC_MS_MAX)
  }

  #hasBegun(epoch: number): boolean {
    return !this.#isLossy || this.#row.placement.beginnings.some((each) => each.epoch === epoch)
  }

  #host(found: RecoveredState): Group {
    const { groups, options } = this.#dependencies
    const { roleChanged } = this.#dependencies.observer
    const dependencies = {
      ...this.#dependencies,
      // Omit the node's other hooks. In simulations they check invariants that assume majority quorums, which a
      // primary-replica keyspace does not always use.
      observer: { stepped: () => this.#awaited.poll(), ...(roleChanged && { roleChanged }) },
      wake: () => groups.wake(found.id),
      wantsTerm: () => this.#claim(),
      membersChanged: () => this.#roleChanged(),
    }
    const { toCommit, toElect } = quorumSizes(this.#settings.acknowledge)
    // Cap the election quorum at the number of replicas still in the cluster, because removed nodes never vote again.
    // If too few are left for a normal quorum, all of them must vote, and the longest log wins.
    const sizes = {
      toCommit,
      toElect: (count: number) => Math.min(toElect(count), this.#survivors.length || count),
    }
    const group = createGroup(found, options, dependencies, ownedRangeOf(this.#name), sizes)
    this.#group = group
    groups.add(group)
    this.#members = ''
    group.start()
    this.#setMembers(membershipOf(this.#row.placement))
    return group
  }

  #setMembers(membership: Membership): void {
    const isEmptyReplica = this.#group.appliedIndex < this.#nonVotingUntil
    if (!isEmptyReplica) this.#nonVotingUntil = 0
    const given = isEmptyReplica ? { ...membership, voters: [] } : membership
    const members = JSON.stringify(given)
    if (members === this.#members) return
    this.#members = members
    this.#group.appoint({ type: 'members', membership: given })
  }

  /**
   * Reserves the next epoch number in the system group. If that commits, this replica campaigns for primary in an epoch
   * that no other replica can use.
   */
  #claim(): void {
    const { placement, version } = this.#row
    const { self, runtime } = this.#dependencies
    if (!placement.inStep.includes(self)) return
    // Let the latest epoch's election finish. On slow disks, replicas would otherwise depose each other indefinitely.
    if (runtime.clock.monotonicMs() - this.#epochChangedMs < this.#diskDelayMs) return
    const epoch = Math.max(placement.epoch, this.#group.raft.term) + 1
    const claimed = { ...placement, epoch, primary: self }
    this.#write(claimed, version, () => {
      const membership = membershipOf(claimed)
      this.#change = undefined
      this.#members = JSON.stringify(membership)
      this.#group.appoint({ type: 'appointed', term: term(epoch), membership })
    })
  }

  #roleChanged(): void {
    const { raft } = this.#group
    if (raft.role === 'leader' && !this.#hasBegun(raft.term)) this.#recordEpochStart()
  }

  /**
   * Records the log index at which this primary's epoch starts. With `acknowledge: 1`, the primary accepts no writes
   * until the index is recorded, because other replicas need the index to find which of their entries the new primary
   * lacks.
   */
  #recordEpochStart(): void {
    const { raft } = this.#group
    const { placement, version } = this.#row
    if (this.#epochStart?.epoch !== raft.term) this.#epochStart = epochStartOf(this.#group)
    if (this.#epochStart === undefined || placement.epoch !== raft.term) return
    const beginnings = [...placement.beginnings, this.#epochStart].slice(-BEGINNINGS_MAX)
    this.#write({ ...placement, beginnings }, version, () => {})
  }

  /** Whether every entry that this replica has applied is also in the current primary's log. */
  #agrees(): boolean {
    const { raft } = this.#group
    const { epoch, beginnings } = this.#row.placement
    const last = { index: raft.commitIndex, epoch: raft.termAt(raft.commitIndex) ?? 0 }
    if (agreedIndex(beginnings, epoch, last) < last.index) return false
    this.#checkedEpoch = epoch
    return true
  }

  /**
   * Repairs a replica that has diverged from the new primary: records the writes that only it had, so that operators
   * can see them, then discards its data and copies the primary's.
   */
  #resync(): void {
    const { runtime, self, log, ask } = this.#dependencies
    const { raft, id, stateMachine } = this.#group
    const { epoch, beginnings } = this.#row.placement
    const last = { index: raft.commitIndex, epoch: raft.termAt(raft.commitIndex) ?? 0 }
    const lost = lostWrites(stateMachine.feed, agreedIndex(beginnings, epoch, last))
    const hardState = { term: raft.term, vote: raft.vote, commitIndex: emptyGroup(id).hardState.commitIndex }
    const empty = { ...emptyGroup(id), hardState }
    this.#isUnreachable = true
    recordLostWrites(ask, { name: this.#name, node: self, epoch, lost }, (isRecorded) => {
      // Nothing is discarded until the lost writes are recorded. The next poll retries.
      if (!isRecorded || this.#isClosed) {
        this.#isUnreachable = false
        return
      }
      this.#group.close()
      // Reset the log before the table. After a crash between the two, the replica still has its old rows and
      // resynchronizes again.
      log.append({ group: id, hardState, reset: empty.base }, () =>
        this.#table.flush(() =>
          this.#table
            .receiveSnapshot({ ...empty.base, membership: membershipOf(this.#row.placement) })
            .install((error) => {
              if (error !== undefined) return runtime.abort(error)
              if (this.#isClosed) return
              this.#isUnreachable = false
              this.#checkedEpoch = epoch
              this.#nonVotingUntil = beginnings.at(-1)!.index + 1
              this.#host({ id, table: this.#table, state: restoreGroup(empty, this.#table.position) })
            }),
        ),
      )
    })
  }

  /**
   * Replaces replicas that have left or died. With `acknowledge: 'all'`, an unresponsive replica leaves the in-sync
   * set, and rejoins once it has caught up.
   */
  #checkReplicas(nowMs: number): void {
    const { placement, version } = this.#row
    const { raft } = this.#group
    const { acknowledge, copies: count } = this.#settings
    const { self, system } = this.#dependencies
    const members = this.#dependencies.members()
    if (this.#change?.version !== version) {
      const copies = healedReplicas(
        {
          copies: placement.copies.map(nodeId),
          inStep: placement.inStep.map(nodeId),
          group: placement.group,
        },
        { members, count, health: system.stateMachine.keyspaces.memberHealth },
      )
      if (copies.join() !== placement.copies.join())
        return this.#write({ ...placement, copies }, version, () => {})
      const progress = new Map(raft.progress.map((each) => [each.id, each]))
      const isHeard = (replica: NodeId): boolean =>
        nowMs - (progress.get(replica)?.lastHeardMs ?? 0) < SILENT_MS_MAX
      // Allow some lag with `acknowledge: 1`, where replicas under steady load never fully catch up with the primary.
      const lagMax = this.#isLossy ? LAG_ENTRIES_MAX : 0
      // Until a new primary commits an entry, its commit index may lie before writes that its predecessor acknowledged.
      const acknowledged =
        raft.termAt(raft.commitIndex) === raft.term
          ? raft.commitIndex
          : (firstOfTerm(this.#group) ?? raft.lastIndex)
      this.#acknowledged = [...this.#acknowledged, acknowledged].slice(-LAG_POLLS_MAX)
      const holds = (replica: NodeId, index: number): boolean =>
        (progress.get(replica)?.matchIndex ?? 0) >= Math.max(1, index - lagMax)
      const keepsUp = (replica: NodeId): boolean => isHeard(replica) && holds(replica, this.#acknowledged[0]!)
      const survivors = this.#survivors
      const missing = copies.filter((replica) => !survivors.includes(replica))
      const isReplaced = missing.length <= 1 && missing.every(keepsUp)
      const view: ReplicaSetView = {
        self,
        copies,
        // All removed nodes must leave the in-sync set in one change, because a set that contains one may be unable to
        // commit. `nextInSyncReplicas` drops only one node per call, so filter out all but one removed node here.
        inStep: [
          ...survivors,
          ...placement.inStep
            .map(nodeId)
            .filter((replica) => !survivors.includes(replica))
            .slice(0, 1),
        ],
        sizes: quorumSizes(acknowledge),
        // A drained or dead replica leaves in the change that adds its replacement. A set with both would need
        // more votes for an election, and so would not survive another failure.
        mustLeave: (replica) =>
          (!copies.includes(replica) && (isReplaced || !survivors.includes(replica))) ||
          (acknowledge === 'all' && !isHeard(replica)),
        isCaughtUp: (replica) => holds(replica, acknowledged),
        keepsUp,
      }
      const inStep = nextInSyncReplicas(view)
      // Writes need a quorum of both the old and the new in-sync set, until the placement row shows which applies. If
      // only a small lag makes the change unsafe, they start to wait for the new set now, which closes the gap.
      const awaited = inStep ?? nextInSyncReplicas({ ...view, isCaughtUp: keepsUp })
      this.#setMembers(awaited === undefined ? membershipOf(placement) : betweenSets(placement, awaited))
      const isLeaving = !copies.includes(self) && missing.length === 0 && inStep === undefined
      const faster = inStep === undefined ? this.#dependencies.fasterReplica(this.#group) : undefined
      const successor = isLeaving ? copies.find(isHeard) : copies.find((replica) => replica === faster)
      this.#isHandingOver = successor !== undefined
      if (successor !== undefined) return this.#group.transferLeadership(successor)
      if (inStep === undefined) return
      this.#change = { inStep, version }
    }
    // Write the new in-sync set. If the response is lost, each poll repeats the write until the placement row's version
    // changes, because only that proves that no earlier attempt can still commit.
    this.#write({ ...placement, inStep: this.#change.inStep }, version, () => {})
  }

  /**
   * Replaces the keyspace's placement row if it still has `version`. If the write fails or its outcome is unknown, this
   * replica learns what happened when it next reads the row.
   */
  #write(placement: PrimaryPlacement, version: Version, written: () => void): void {
    if (this.#isWriting) return
    this.#isWriting = true
    writePlacement(this.#ask, { name: this.#name, placement, version }, (isWritten) => {
      this.#isWriting = false
      if (isWritten && !this.#isUnreachable) written()
    })
  }
}
