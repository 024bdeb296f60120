import { assert } from '../../../../foundation/assert.ts'
import { DureError } from '../../../../foundation/errors.ts'
import type { GroupId, NodeId } from '../../../../foundation/ids.ts'
import type { Ancestor, Partition } from '../../../../protocols/partitions/partition-map.ts'
import type { Message } from '../../../../protocols/raft/message.ts'
import type { Timer } from '../../../../runtime/runtime.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { Log } from '../../../storage/log/log.ts'
import type { ErrorResponse, Request, Response } from '../../../wire/envelope/envelope.ts'
import type { PartitionOperation, SurveyOperation } from '../../../wire/envelope/reserved-operation.ts'
import type { PartitionsStatus } from '../../../wire/node-status.ts'
import type { Group } from '../../group/group.ts'
import { hastenFirstElection } from '../../group/hosting/first-election.ts'
import type { HostedGroups } from '../../group/hosting/hosted-groups.ts'
import type { OpenRequest, OpenRequests } from '../../routing/open-requests.ts'
import type { Router } from '../../routing/router.ts'
import { type OwnedKeyRange, PartitionKeyRange } from '../../state-machine/catalog/owned-key-range.ts'
import { partitionDeleted, partitionFenced, partitionGone, watchesSplit } from '../../watch/watch-errors.ts'
import type { WatchRequest } from '../../watch/watch-hub.ts'
import { Balancer } from './balancer.ts'
import { FencedReplicas } from './fenced-replicas.ts'
import { GroupStores } from './group-stores.ts'
import { PartitionInspection } from './inspection.ts'
import { LeaseShares } from './lease-shares.ts'
import { LeavingNodes } from './leaving-nodes.ts'
import { type LocatedPartition, locateAncestor } from './located-partition.ts'
import { MapLease } from './map-lease.ts'
import { PartitionForwarder } from './partition-forwarder.ts'
import { PartitionSplits, type PartitionSplitsDependencies, SUCCESSOR_TERM } from './partition-splits.ts'
import { Planner } from './planner.ts'
import { RemovedReplicaCleaner } from './removed-replica-cleaner.ts'
import { ReplicaReconciler } from './replica-reconciler.ts'
import { surveyReplicas } from './replica-survey.ts'
import { RetiredPartitions } from './retired-partitions.ts'
import { SuccessorCopies } from './successor-copies.ts'
import { TransactionResolver } from './transaction-resolver.ts'
import { UnfinishedTransactions } from './unfinished-transactions.ts'

const POLL_INTERVAL_MS = 500

export interface PartitionsDependencies extends PartitionSplitsDependencies {
  readonly self: NodeId
  /** The system group, whose rows hold the partition maps. */
  readonly system: Group
  readonly groups: HostedGroups
  readonly log: Log
  /** Opens a group from its log and table, or creates it with these voters. Does not start it. */
  readonly host: (id: GroupId, voters: readonly NodeId[], ownedRange: OwnedKeyRange) => Group
  readonly router: Router
  readonly open: OpenRequests
  /** Sends a request to the system group's current leader. */
  readonly ask: (request: Request, reply: (response: Response) => void) => void
  /** Whether a member has asked not to be given leadership. */
  readonly declinesToLead: (node: NodeId) => boolean
  /** Schedules a call of `runIteration`. */
  readonly wake: () => void
}

/**
 * Manages the partitions on a node: follows the partition maps in the system group, hosts the partitions assigned to
 * this node, and locates the others.
 */
export class Partitions {
  readonly leases: LeaseShares
  readonly mapLease: MapLease
  readonly #dependencies: PartitionsDependencies
  readonly #planner: Planner
  readonly #leavingNodes: LeavingNodes
  readonly #forwarder: PartitionForwarder
  /** Work that is done every `POLL_INTERVAL_MS`, once there are partitions. */
  readonly #periodicTasks: readonly { poll(): void }[]
  readonly #inspection: PartitionInspection
  readonly #splits: PartitionSplits
  readonly #copies: SuccessorCopies
  readonly #old: RetiredPartitions
  readonly #fenced: FencedReplicas
  readonly #stores: GroupStores
  readonly #resolver: TransactionResolver
  #timer: Timer | undefined
  #revision = -1
  /** The partitions of all keyspaces. */
  #known: ReadonlyMap<GroupId, LocatedPartition> = new Map()
  #isStarted = false
  #isClosed = false

  constructor(dependencies: PartitionsDependencies) {
    this.#dependencies = dependencies
    this.#stores = new GroupStores(dependencies)
    this.#resolver = new TransactionResolver(dependencies.runtime, this.#stores)
    this.leases = new LeaseShares(dependencies, this.#resolver)
    this.#leavingNodes = new LeavingNodes({
      ...dependencies,
      all: () => this.#known.values(),
      nodesOf: (id) => this.nodesOf(id),
    })
    this.#old = new RetiredPartitions({ ...dependencies, nodesOf: (id) => this.nodesOf(id) })
    this.#planner = new Planner({
      ...dependencies,
      isLeaving: (node) => this.#leavingNodes.isLeaving(node),
      withoutUnneeded: (map) => this.#old.withoutUnneeded(map),
    })
    this.#forwarder = new PartitionForwarder({
      ...dependencies,
      membersOf: (id) => this.find(id)?.partition.members ?? this.#lastMembers(id),
    })
    const placed = {
      ...dependencies,
      find: (id: GroupId) => this.find(id)?.partition,
      nodesOf: (id: GroupId) => this.nodesOf(id),
    }
    this.mapLease = new MapLease(dependencies)
    this.#periodicTasks = [
      this.#planner,
      this.mapLease,
      new ReplicaReconciler(placed),
      new RemovedReplicaCleaner(placed),
      new Balancer({ ...placed, planner: this.#planner }),
      new UnfinishedTransactions(dependencies.groups, this.#resolver),
    ]
    this.#inspection = new PartitionInspection({
      ...dependencies,
      find: (id) => this.find(id),
      nodesOf: (id) => this.nodesOf(id),
    })
    this.#copies = new SuccessorCopies({
      ...dependencies,
      propose: (...next) => this.#planner.propose(...next),
    })
    this.#fenced = new FencedReplicas({
      ...dependencies,
      copies: this.#copies,
      openReplica: (found) => this.#open(found),
      begun: (found) => this.#host(found),
    })
    this.#splits = new PartitionSplits({
      ...dependencies,
      recover: (found) => this.#fenced.recover(found),
      copies: this.#copies,
      begun: (found) => this.#host(found),
    })
    this.#follow()
  }

  /** Called once all groups in the node's directory are hosted. */
  start(): void {
    this.#isStarted = true
  }

  /** Applies the changes made to the partition maps since the last event-loop iteration. */
  runIteration(): void {
    this.#planner.runIteration()
    this.#follow()
    this.mapLease.mapsFollowed()
  }

  /** The partition counts and IDs for the node's status. Undefined if there are no partitions. */
  get status(): PartitionsStatus | undefined {
    if (this.#known.size === 0) return undefined
    const { self, groups } = this.#dependencies
    // A replica that was replaced while this node was down still lists it as a voter, and will never hear a leader.
    const kept = groups.all.filter(
      ({ id, raft }) =>
        this.#known.has(id) && raft.membership.voters.includes(self) && this.localReplica(id) !== undefined,
    )
    const idsOf = (found: readonly Group[]): readonly GroupId[] => found.map(({ id }) => id)
    return {
      total: this.#known.size,
      kept: idsOf(kept),
      led: idsOf(kept.filter(({ raft }) => raft.role === 'leader')),
      without_leader: idsOf(kept.filter(({ raft }) => raft.leader === undefined)),
    }
  }

  /** The IDs of all partitions in the system group's current state. */
  get ids(): readonly GroupId[] {
    const { maps } = this.#dependencies.system.stateMachine.keyspaces
    return [...maps.values()].flatMap(({ partitions }) => partitions.map(({ id }) => id))
  }

  /** The nodes that should hold a partition, its probable leader first. */
  nodesOf(id: GroupId): readonly NodeId[] {
    const leader = this.leaderOf(id)
    const members = this.find(id)?.partition.members ?? []
    return leader === undefined ? members : [leader, ...members.filter((node) => node !== leader)]
  }

  find(id: GroupId): LocatedPartition | undefined {
    return this.#known.get(id)
  }

  /** The error for a request to a partition that is not hosted here and cannot be forwarded. */
  notHostedError(id: GroupId): ErrorResponse {
    if (this.#isDeleted(id)) return partitionDeleted(id)
    // The code `unsupported` makes the client reload the partition map.
    if (this.#ancestor(id) !== undefined)
      return errorResponse('unsupported', `partition ${id} was split or recovered`)
    // The partition may be too new for this node to know. The code `not-leader` makes the client try other nodes.
    const message = `asked for group ${id}, which this node does not have`
    return errorResponse('not-leader', message, { retryable: true, retryAfterMs: 20 })
  }

  /** Why a group cannot be watched on this node; undefined when it can. */
  refusesWatch(id: GroupId, request: WatchRequest): ErrorResponse | undefined {
    const { system } = this.#dependencies
    if (id === system.id) {
      // Refuse a watch on a keyspace that has been split into partitions. A watch positioned before the split is
      // accepted, so that it first receives the changes made in the system group until then.
      const split = system.stateMachine.keyspaces.splitWithin(request, request.after.index)
      return split === undefined ? undefined : watchesSplit(split)
    }
    if (this.#isDeleted(id)) return partitionDeleted(id)
    if (this.localReplica(id) !== undefined) return undefined
    if (this.#ancestor(id)?.isFenced === true) return partitionFenced(id)
    if (this.#ancestor(id)?.isGone === true) return partitionGone(id)
    const members = this.find(id)?.partition.members ?? []
    if (members.includes(this.#dependencies.self))
      return errorResponse('unavailable', `partition ${id} has not started on this node`, { retryable: true })
    const message = `partition ${id} is on other nodes (${members.join(', ')}): watch it there`
    return errorResponse('not-leader', message, { retryable: true })
  }

  /** Stops a partition of a deleted keyspace, and any split that involves it. */
  drop(id: GroupId): void {
    const { groups } = this.#dependencies
    this.#fenced.forget(id)
    this.#splits.forget(id)
    const group = groups.get(id)
    group?.watches.close(partitionDeleted(id))
    group?.close()
    groups.remove(id)
  }

  #isDeleted(id: GroupId): boolean {
    return this.#dependencies.system.stateMachine.keyspaces.isDeletedPartition(id)
  }

  #ancestor(id: GroupId): Ancestor | undefined {
    for (const { partition } of this.#known.values()) {
      const found = partition.parents?.find((parent) => parent.id === id)
      if (found !== undefined) return found
    }
    return undefined
  }

  /** On the leader: checks whether a node may leave the cluster, and replies with what blocks it. */
  askToLeave(node: NodeId, reply: (problem: string | undefined) => void): void {
    this.#leavingNodes.ask(node, reply)
  }

  cancelLeaving(node: NodeId): void {
    this.#leavingNodes.cancel(node)
  }

  /** Reports the keyspaces that a forced removal of `node` would leave unavailable; see `LeavingNodes.strandedBy`. */
  strandedBy(node: NodeId, reply: (keyspaces: readonly string[]) => void): void {
    this.#leavingNodes.strandedBy(node, reply)
  }

  /** Answers requests about a split keyspace, a partition or a transaction over partitions. False for any other request. */
  inspect(id: GroupId, request: Request, open: OpenRequest): boolean {
    if (request.kind !== 'keyspace' || request.action === 'snapshot') return false
    const reply = (response: Response): void => this.#dependencies.open.finish(open, response)
    if (request.action === 'resolve') {
      void this.#resolver.serve(request.changes).then(reply)
      return true
    }
    if (id !== this.#dependencies.system.id) {
      // Return the partition's size only for the action `distribution`. Permissions are checked per action, so
      // answering other actions would reveal the size to users who may not see it.
      if (request.action === 'distribution') this.#inspection.count(id, reply)
      else
        reply(
          errorResponse(
            'invalid',
            `partition ${id} cannot serve the request ${request.action}: send it to the system group`,
          ),
        )
      return true
    }
    const map = this.#dependencies.system.stateMachine.keyspaces.maps.get(request.name)
    if (map === undefined) return false
    try {
      this.#inspection.serve(request, map, reply, () => this.#dependencies.open.isOpen(open))
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      reply(errorResponse(error.code, error.message))
    }
    return true
  }

  /** Reports the replicas and the leader of a partition. */
  locate({ partition }: PartitionOperation, reply: (response: Response) => void): void {
    this.#inspection.where(partition as GroupId, '', reply)
  }

  /** Reports what the members hold of a split keyspace; see `surveyReplicas`. */
  survey(operation: SurveyOperation, hops: number, asked: OpenRequest): void {
    const { groups, open } = this.#dependencies
    const dependencies = {
      ...this.#dependencies,
      replicaOf: (id: GroupId) => groups.get(id) ?? this.#fenced.get(id),
      isBeginning: (id: GroupId) => this.#splits.isBeginning(id),
    }
    surveyReplicas(dependencies, operation, hops, (response) => open.finish(asked, response))
  }

  /** Delivers a Raft message. Returns false if its group is not hosted here. */
  receive(id: GroupId, message: Message): boolean {
    const group = this.#dependencies.groups.get(id)
    group?.receive(message)
    if (group === undefined && message.type === 'heartbeat') this.#splits.heardLeader(id)
    return group !== undefined
  }

  /**
   * Forwards a request to the partition's replicas. Returns false if it is to be served here, or there is no replica to
   * forward to.
   */
  forward(id: GroupId, request: Request, hops: number, timeoutMs: number, open: OpenRequest): boolean {
    if (this.localReplica(id) !== undefined || this.#dependencies.groups.get(id)?.holdsViewOf(request))
      return false
    const isCurrent = this.#known.has(id)
    if (hops === 0 && (isCurrent || this.#mayBeRemembered(id, request)))
      return this.#forwarder.send(id, request, timeoutMs, open)
    // The request cannot be forwarded. Refuse it if the partition no longer exists. Also refuse an eventually
    // consistent read, because this node's leftover replica gets no updates and would serve stale rows forever. Any
    // other request is passed to the local replica, which redirects it to the leader.
    const isRefused = !isCurrent || ('consistency' in request && request.consistency === 'eventual')
    if (isRefused) this.#dependencies.open.finish(open, this.notHostedError(id))
    return isRefused
  }

  /**
   * Whether to forward a request to a partition that a split has already replaced. Writes are still forwarded, because
   * a write may be a retry, and only the old partition knows the outcome of the first attempt.
   */
  #mayBeRemembered(id: GroupId, { kind }: Request): boolean {
    const { isGone, isFenced } = this.#ancestor(id) ?? {}
    return kind === 'command' && !isGone && !isFenced && this.#forwarder.canReach(id)
  }

  /** The partition's leader, if known. */
  leaderOf(id: GroupId): NodeId | undefined {
    const kept = this.localReplica(id)
    if (kept !== undefined) return kept.raft.leader
    return this.#known.has(id) ? this.#forwarder.leaderOf(id) : undefined
  }

  /**
   * Returns this node's replica of a partition if it can serve requests. It cannot if the partition has moved to other
   * nodes, or if this node is still joining it and may have no data yet.
   */
  localReplica(id: GroupId): Group | undefined {
    const { self, groups, system } = this.#dependencies
    const group = groups.get(id)
    const found = this.find(id)
    if (group === undefined || id === system.id || group.raft.role === 'leader') return group
    const { voters, votersOutgoing } = group.raft.membership
    const isVoter = voters.includes(self) || votersOutgoing.includes(self)
    if (found === undefined && group.stateMachine.ownedRange.isSealed) return group
    // Being a voter is not enough: the replica must also know a leader or be listed in the partition map. If the
    // partition moved away while this node was unreachable, the replica still believes that it is a voter, but gets no
    // more updates.
    const isKept =
      isVoter &&
      (group.raft.leader !== undefined || (found?.partition.members ?? this.#lastMembers(id)).includes(self))
    return isKept ? group : undefined
  }

  /** The nodes that a partition had when it was split. */
  #lastMembers(id: GroupId): readonly NodeId[] {
    for (const { partition } of this.#known.values()) {
      const line = [partition, ...(partition.parents ?? [])]
      const at = line.findIndex((found) => found.id === id)
      if (at > 0) return line[at - 1]!.founders
    }
    return []
  }

  close(): void {
    this.#stores.close()
    this.leases.close()
    this.#planner.close()
    this.#splits.close()
    this.#copies.close()
    this.#old.close()
    this.#fenced.close()
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #schedulePoll(): void {
    if (this.#isClosed) return
    this.#timer ??= this.#dependencies.runtime.timer(POLL_INTERVAL_MS, () => {
      this.#timer = undefined
      for (const task of this.#periodicTasks) task.poll()
      this.#dependencies.wake()
      this.#schedulePoll()
    })
  }

  #follow(): void {
    const { revision, maps } = this.#dependencies.system.stateMachine.keyspaces
    if (revision === this.#revision) return
    this.#revision = revision
    const known = [...maps].flatMap(([keyspace, map]) =>
      map.partitions.map((partition) => [partition.id, { keyspace, map, partition }] as const),
    )
    this.#known = new Map(known)
    if (known.length > 0) this.leases.watch()
    for (const [, found] of known) {
      this.#hostParents(found)
      if (!this.#isOurs(found.partition)) continue
      if (this.#splits.hasBegun(found)) this.#host(found)
      else this.#splits.begin(found)
    }
    this.#copies.forgetCancelled()
    this.#copies.follow()
    this.#old.follow()
    if (known.length > 0) this.#schedulePoll()
    if (known.length > 0 && this.#isStarted) this.mapLease.poll()
  }

  /**
   * Keeps a partition's ancestors (the partitions it was split from) running, if this node still has their data. A node
   * that missed a split must first catch up on the parent's log, which needs a majority of the parent's replicas.
   * Ancestors that a recovery has fenced are stopped instead.
   */
  #hostParents(found: LocatedPartition): void {
    const { groups, isKnown } = this.#dependencies
    for (const { id, isGone, isFenced } of found.partition.parents ?? []) {
      if (isGone || isFenced) this.#splits.forget(id)
      if (isGone) this.#fenced.forget(id)
      else if (isFenced) this.#fenced.fence(found, id)
      if (isGone || isFenced || groups.get(id) !== undefined || !isKnown(id)) continue
      if (!this.#splits.isBeginning(id)) this.#host(locateAncestor(found, id))
    }
  }

  #isOurs({ id, founders, members, parents = [] }: Partition): boolean {
    const { self, groups, isKnown } = this.#dependencies
    if (groups.get(id) !== undefined) return false
    if (founders.includes(self) || members.includes(self)) return true
    // Also host a partition that the map does not assign to this node, if the node has its data or hosts its parent.
    // The Raft membership lags behind the map, so this node may still be a voter, either from before a move or because
    // a split copied the parent's voters.
    return isKnown(id) || parents.some((parent) => groups.get(parent.id) !== undefined)
  }

  #host(found: LocatedPartition): void {
    const { id, founders, parents } = found.partition
    if (this.#isDeleted(id)) return
    const group = this.#open(found)
    if (!this.#isStarted) return
    group.start()
    hastenFirstElection(this.#dependencies.runtime, group, founders[0], parents && SUCCESSOR_TERM)
  }

  #open({ keyspace, map, partition: { id, founders, parents } }: LocatedPartition): Group {
    const { runtime, self, host, groups } = this.#dependencies
    assert(groups.get(id) === undefined, 'a partition is hosted once')
    this.#copies.forget(id)
    // Set the initial voters only on the founding members of a brand-new partition. A partition created by a split
    // reads its voters from its copied table, and a node that joins later learns them from the other replicas.
    const voters = founders.includes(self) && parents === undefined ? founders : []
    try {
      return host(id, voters, new PartitionKeyRange(id, keyspace, map))
    } catch (error) {
      if (!(error instanceof DureError) || !this.#isStarted) throw error
      return runtime.abort(error)
    }
  }
}
