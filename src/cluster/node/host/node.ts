// Long because it creates and connects all components of a node, and closes them in the required order.

import type { Caller } from '../../../foundation/caller.ts'
import { DureError } from '../../../foundation/errors.ts'
import { type GroupId, groupId, type LogIndex, type NodeId } from '../../../foundation/ids.ts'
import type { StoredFormat } from '../../../ports/key-value/store-format.ts'
import { raftDefaults } from '../../../protocols/raft/config.ts'
import { endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { OpenWatch, WatchReceiver } from '../../client/transport.ts'
import { divergedReplicaMessage, markDivergedReplica } from '../../storage/identity/diverged-replica.ts'
import type { Log } from '../../storage/log/log.ts'
import type { TableStore } from '../../storage/table/table.ts'
import type { ErrorResponse, Request } from '../../wire/envelope/envelope.ts'
import type { GroupStatus, NodeStatus } from '../../wire/node-status.ts'
import { UNRECORDED_VERSION } from '../../wire/protocol-version.ts'
import type { Authorizer } from '../access/authorizer.ts'
import { ClientConnections } from '../access/client-connections.ts'
import { createAuthorizer } from '../access/create-authorizer.ts'
import { ClusterBackups } from '../backup/cluster-backups.ts'
import { Dispatcher } from '../dispatcher/dispatcher.ts'
import type { NodeObserver } from '../dispatcher/node-observer.ts'
import {
  type CreateGroupDependencies,
  createGroup,
  createSharedDependencies,
  type SharedGroupDependencies,
} from '../group/create-group.ts'
import type { Group } from '../group/group.ts'
import { hastenFirstElection } from '../group/hosting/first-election.ts'
import { HostedGroups } from '../group/hosting/hosted-groups.ts'
import { IterationScheduler } from '../group/hosting/iteration-scheduler.ts'
import { type Recovered, type RecoveredState, recover } from '../group/startup/recover.ts'
import { AddressBook } from '../membership/address-book.ts'
import { AdmissionGate } from '../membership/admission/admission-gate.ts'
import { CatchUp } from '../membership/catch-up/catch-up.ts'
import { DataHandover } from '../membership/data-handover.ts'
import { HealthMonitor } from '../membership/health-monitor.ts'
import { KeyspaceHealth } from '../membership/keyspace-health.ts'
import { LeaderlessBacklogs } from '../membership/leaderless-backlogs.ts'
import { SlowMembers } from '../membership/slow-members.ts'
import { DiskGuard } from '../options/disk-guard.ts'
import { type NodeOptions, type OpenCallback, storageDefaults } from '../options/node-options.ts'
import { Partitions } from '../replication/partitions/partitions.ts'
import { historyOf } from '../replication/primary/initial-placement.ts'
import { Primaries } from '../replication/primary/primaries.ts'
import { Leaderless, type LeaderlessStatistics } from '../replication/quorum/leaderless.ts'
import { KeyspaceRemovals } from '../replication/removal/keyspace-removals.ts'
import { OpenRequests, type Reply } from '../routing/open-requests.ts'
import { Router } from '../routing/router.ts'
import type { OwnedKeyRange } from '../state-machine/catalog/owned-key-range.ts'
import { RemoteWatches } from '../watch/remote-watches.ts'
import type { WatchRequest } from '../watch/watch-hub.ts'
import { sumStatistics, type WatchStatistics } from '../watch/watch-statistics.ts'
import { describeNode } from './describe-node.ts'
import { DirectoryFormatMarker } from './directory-format-marker.ts'
import { offerLeadership, successorOf, whenHandedOver } from './leadership-transfer.ts'

/** The timeout for announcing this node's address, after which it retries. */
const ANNOUNCE_TIMEOUT_MS = 2_000
/** The timeout for one commit that changes a partition map. If it gets no response, the change is planned again. */
const PLAN_TIMEOUT_MS = 2_000

/**
 * Opens a node: locks its data directory, recovers the log and tables, and connects to its peers.
 *
 * Errors: `data-directory` if the directory belongs to another node, has a newer format or is in use; `forgotten` if
 * the directory is empty although the node has run before; `corrupt`; `disk`.
 */
export function openNode(
  runtime: Runtime,
  options: NodeOptions,
  done: OpenCallback<EmbeddedNode>,
  observer: NodeObserver = {},
): void {
  const scheduler = new IterationScheduler(runtime)
  recover(runtime, options, scheduler.defer, (error, recovered) => {
    if (recovered === undefined) return done(error, undefined)
    let node: EmbeddedNode
    try {
      node = new EmbeddedNode(runtime, scheduler, options, recovered, observer)
    } catch (problem) {
      // A `DureError` here means that a row is damaged or was written by a newer version, and is reported to the
      // caller. Any other error is a bug.
      if (!(problem instanceof DureError)) throw problem
      return recovered.log.close(() => recovered.tables.close(() => done(problem, undefined)))
    }
    done(undefined, node)
  })
}

/**
 * A member of a cluster on Dure's own engine. It owns the log, the tables and the hosted Raft groups, wires the node's components
 * together, and shuts them down in order. Incoming messages and requests go to its `Dispatcher`.
 */
export class EmbeddedNode {
  readonly nodeId: NodeId
  readonly #runtime: Runtime
  readonly #scheduler: IterationScheduler
  readonly #options: NodeOptions
  readonly #observer: NodeObserver
  readonly #log: Log
  readonly #tables: TableStore
  readonly #open: OpenRequests
  readonly #router: Router
  readonly #shared: SharedGroupDependencies
  readonly #dispatcher: Dispatcher
  readonly #watches: RemoteWatches
  readonly #groups: HostedGroups
  readonly #partitions: Partitions
  readonly primaries: Primaries
  readonly handover: DataHandover
  readonly backups: ClusterBackups
  readonly diskGuard: DiskGuard
  readonly #leaderless: Leaderless
  readonly #removals: KeyspaceRemovals
  readonly #addresses: AddressBook
  readonly #admissionGate: AdmissionGate
  readonly #backlogs: LeaderlessBacklogs
  readonly #health: HealthMonitor
  readonly #catchUp: CatchUp
  readonly #slowMembers: SlowMembers
  /** Checks the permissions of restricted users. */
  readonly authorizer: Authorizer
  readonly #clients: ClientConnections
  readonly #formatMarker: DirectoryFormatMarker
  readonly #whenClosed: (() => void)[] = []
  #hasEnded = false

  constructor(
    runtime: Runtime,
    scheduler: IterationScheduler,
    options: NodeOptions,
    recovered: Recovered,
    observer: NodeObserver,
  ) {
    this.nodeId = options.nodeId
    this.#runtime = runtime
    this.#scheduler = scheduler
    this.#options = options
    this.#observer = observer
    this.#log = recovered.log
    this.#tables = recovered.tables
    this.#open = new OpenRequests(runtime, (group) => this.#keyspaceHealth().lostMajorityOf(group))
    this.#formatMarker = new DirectoryFormatMarker(runtime)
    this.#router = new Router(runtime, this.#open, (to) => this.#watches.clogged(to))
    this.#watches = new RemoteWatches(runtime, this.#router, (to, bytes) => this.#clients.sent(to, bytes))
    this.#shared = createSharedDependencies(options, {
      runtime,
      router: this.#router,
      wake: () => scheduler.wake(),
    })
    this.#groups = new HostedGroups(scheduler)
    this.diskGuard = new DiskGuard({
      clock: runtime.clock,
      self: options.nodeId,
      tables: () => [...this.#groups.all, ...this.primaries.groups.all].map(({ table }) => table),
      isPeerFull: (node) => {
        const report = this.#slowMembers.of(node)
        if (report !== undefined) return report.isDiskFull
        // A peer that is connected has just not been probed yet.
        return runtime.network.isReachable(endpoint(node)) ? false : undefined
      },
    })
    for (const found of recovered.groups) this.#host(found)
    const system = this.#system
    this.authorizer = createAuthorizer(
      runtime,
      system,
      (group) => this.primaries.replica(group) !== undefined,
    )
    this.#clients = new ClientConnections({
      runtime,
      authorizer: this.authorizer,
      callerOf: (from) => options.callers?.callerOf(from),
      watchesOf: (from) => this.#watches.countOf(from),
      disconnect: (from) => this.#dispatcher.disconnect(from),
    })
    options.callers?.onCaller((from, caller) => this.#clients.onConnect(from, caller))
    this.#addresses = new AddressBook({
      runtime,
      self: options.nodeId,
      given: options.members,
      members: system.stateMachine.members,
      raft: system.raft,
      request: (request, reply) => this.request(request, ANNOUNCE_TIMEOUT_MS, reply),
    })
    this.#admissionGate = new AdmissionGate(
      { ...this.#groupDependencies(groupId(0)), options, members: system.stateMachine.members },
      recovered.admission,
    )
    this.backups = new ClusterBackups({
      runtime,
      clusterId: options.clusterId,
      nodeId: options.nodeId,
      groups: this.#groups,
      primaryReplica: (id) => this.primaries.replica(id)?.group,
      router: this.#router,
      open: this.#open,
      ask: (to, request, timeoutMs, reply) => this.request(request, timeoutMs, reply, undefined, to),
      partitions: () => this.#partitions.ids,
      nodesOf: (id) => this.#partitions.nodesOf(id),
      wake: () => this.#scheduler.wake(),
    })
    this.#leaderless = new Leaderless(
      {
        ...this.#groupDependencies(groupId(0)),
        self: options.nodeId,
        system,
        request: (request, timeoutMs, reply) => this.request(request, timeoutMs, reply),
        keyspaces: system.stateMachine.keyspaces,
        storage: { ...storageDefaults, ...options.storage },
        wake: () => this.#scheduler.wake(),
      },
      recovered.copies,
    )
    const mayLead = (node: NodeId): boolean => this.#slowMembers.of(node)?.mayLead === true
    this.#slowMembers = new SlowMembers({
      ...this.#groupDependencies(groupId(0)),
      self: options.nodeId,
      system,
      isCutOff: () => this.#partitions.mapLease.isExpired,
      handOver: () => offerLeadership(this.#groups.all, mayLead),
      catchUp: () => this.#catchUp,
    })
    this.#partitions = new Partitions({
      ...recovered,
      declinesToLead: (node) => this.#slowMembers.of(node)?.mayLead === false,
      runtime,
      self: options.nodeId,
      system,
      groups: this.#groups,
      host: (id, voters, ownedRange) => {
        const group = this.#host(recovered.restore(id, voters), ownedRange)
        observer.hosted?.(group)
        return group
      },
      router: this.#router,
      open: this.#open,
      requestGroup: (to, request, timeoutMs, reply) => this.request(request, timeoutMs, reply, undefined, to),
      ask: (request, reply) => this.request(request, PLAN_TIMEOUT_MS, reply),
      wake: () => this.#scheduler.wake(),
    })
    this.primaries = new Primaries({
      ...this.#groupDependencies(groupId(0)),
      options,
      system,
      groups: new HostedGroups(scheduler),
      restore: recovered.restore,
      fasterReplica: ({ raft }) => (mayLead(this.nodeId) ? undefined : successorOf(raft, mayLead)),
      isKnown: recovered.isKnown,
      ask: (request, timeoutMs, reply) => this.request(request, timeoutMs, reply),
    })
    this.handover = new DataHandover({
      ...this.#groupDependencies(groupId(0)),
      self: options.nodeId,
      system,
      ask: (request, timeoutMs, reply) => this.request(request, timeoutMs, reply),
      movePartitions: (node, reply) => this.#partitions.askToLeave(node, reply),
      keepPartitions: (node) => this.#partitions.cancelLeaving(node),
      strandedBy: (node, reply) => this.#partitions.strandedBy(node, reply),
    })
    this.#backlogs = new LeaderlessBacklogs(this.#leaderless, runtime.clock)
    this.#health = new HealthMonitor({
      ...this.#groupDependencies(groupId(0)),
      options,
      system,
      ask: (request, timeoutMs, reply) => this.request(request, timeoutMs, reply),
    })
    this.#catchUp = new CatchUp({
      runtime,
      self: options.nodeId,
      system,
      groups: this.#groups,
      primaries: this.primaries,
      heartbeats: this.#shared.heartbeats,
      missedWrites: this.#leaderless.missedWrites,
      areReportsExchanged: () => this.#slowMembers.isProbing,
      ask: (to, request, timeoutMs, reply) => this.request(request, timeoutMs, reply, undefined, to),
    })
    this.#removals = new KeyspaceRemovals({
      ...this.#groupDependencies(groupId(0)),
      self: options.nodeId,
      system,
      groups: this.#groups,
      tableOf: recovered.tableOf,
      ask: (request, timeoutMs, reply) => this.request(request, timeoutMs, reply),
      dropPartition: (id) => this.#partitions.drop(id),
      dropReplicas: (keyspace, done) => this.#leaderless.dropReplicas(keyspace, done),
    })
    this.#dispatcher = new Dispatcher({
      runtime,
      scheduler,
      router: this.#router,
      open: this.#open,
      authorizer: this.authorizer,
      clients: this.#clients,
      watches: this.#watches,
      heartbeats: this.#shared.heartbeats,
      system,
      groups: this.#groups,
      partitions: this.#partitions,
      primaries: this.primaries,
      leaderless: this.#leaderless,
      removals: this.#removals,
      admissionGate: this.#admissionGate,
      handover: this.handover,
      health: this.#health,
      backups: this.backups,
      slowMembers: this.#slowMembers,
      options,
      addressOf: (node) => this.#addresses.addressOf(node),
      isDiskHung: () => this.#isDiskHung,
      statusOf: (id) => (id === 0 ? this.status : this.#statusOf(id)),
      observer,
    })
    runtime.network.onMessage((from, message) => this.#dispatcher.receive(from, message))
    runtime.network.onDisconnect((from) => this.#dispatcher.forget(from))
    runtime.network.onMemberConnection?.((member, isConnected) =>
      this.#dispatcher.memberConnectionChanged(member, isConnected),
    )
    scheduler.onIteration(this.#runIteration.bind(this), () => this.#open.size <= 1)
    this.#markDirectoryFormat()
    for (const group of this.#groups.all) {
      group.start()
      // The vote request is repeated, because a founder ignores it until its directory is admitted.
      if (options.foundsCluster)
        hastenFirstElection(runtime, { raft: group.raft, campaign: () => group.campaign(true) })
    }
    this.#partitions.start()
    this.#catchUp.start()
  }

  /**
   * The Raft groups on this node. The first is the system group, which holds the partition maps and all keyspaces that
   * are not split.
   */
  get groups(): readonly Group[] {
    return this.#groups.all
  }

  group(id: GroupId): Group | undefined {
    return this.#groups.get(id)
  }

  /** The reason to stop this node, if the cluster has removed it. Undefined while it is a member. */
  get removal(): string | undefined {
    return this.#addresses.removal
  }

  /** The format of the store, as far as this node has applied the log. */
  get storeFormat(): StoredFormat {
    return this.#system.stateMachine.storeFormat
  }

  /** The number of requests in flight. */
  get openRequests(): number {
    return this.#open.size
  }

  /** The node's status, with the leader, term and log indexes of the system group. */
  get status(): NodeStatus {
    const warnings = this.#options.warnings?.() ?? []
    const { outage } = this.#admissionGate
    return {
      ...this.#statusOf(groupId(0)),
      ...this.#keyspaceHealth().status(this.#catchUp.replicas),
      ...(outage !== undefined && { not_admitted: outage }),
      ...(warnings.length > 0 && { warnings }),
    }
  }

  /**
   * Serves a request from this process, with the permissions of `caller` if given. `reply` is called exactly once,
   * asynchronously.
   */
  request(request: Request, timeoutMs: number, reply: Reply, caller?: Caller, to?: GroupId): void {
    this.#dispatcher.request(request, timeoutMs, reply, caller, to)
  }

  /** Like `request`, for a client in this process; see `VersionGate`. */
  clientRequest(request: Request, timeoutMs: number, reply: Reply, caller?: Caller, to?: GroupId): void {
    this.#dispatcher.clientRequest(request, timeoutMs, reply, caller, to)
  }

  /** Offers leadership of every group that this node leads to its most caught-up follower. */
  transferLeadership(): void {
    const groups = [...this.#groups.all, ...this.primaries.groups.all]
    offerLeadership(groups, (node) => this.#runtime.network.isReachable(endpoint(node)))
  }

  /** Opens a watch from this process. */
  watch(
    request: WatchRequest,
    received: WatchReceiver,
    ended: (reason: ErrorResponse) => void,
    caller?: Caller,
    of?: GroupId,
  ): OpenWatch {
    return this.#dispatcher.watch(request, received, ended, caller, of)
  }

  get leaderlessStatistics(): LeaderlessStatistics {
    return this.#leaderless.statistics
  }

  /** The watch statistics, summed over all groups on this node. */
  get watchStatistics(): WatchStatistics {
    return sumStatistics(this.#groups.all.map(({ watches }) => watches.statistics))
  }

  /** Hands leadership over, finishes open requests, flushes the tables and closes the files. */
  close(done: () => void): void {
    if (this.#hasEnded) return done()
    this.#whenClosed.push(done)
    if (this.#whenClosed.length > 1) return
    const ended = (): void => {
      this.#hasEnded = true
      for (const done of this.#whenClosed) done()
    }
    this.transferLeadership()
    this.#slowMembers.close()
    const { drain } = this.#dispatcher
    drain.begin()
    whenHandedOver(this.#runtime, [...this.#groups.all, ...this.primaries.groups.all], drain, () => {
      this.#dispatcher.close()
      this.#addresses.close()
      this.#admissionGate.close()
      this.#health.close()
      this.#catchUp.close()
      this.#partitions.close()
      this.#removals.close()
      for (const { watches } of this.#groups.all) watches.close()
      this.backups.close()
      this.#open.finishAll('closed', `node ${this.nodeId} is closing: ask another node`)
      this.#router.flush()
      const groups = [...this.#groups.all, ...this.primaries.groups.all]
      this.primaries.close()
      let left = groups.length + 1
      const flushed = (): void => {
        if (--left === 0) this.#formatMarker.close(() => this.#log.close(() => this.#tables.close(ended)))
      }
      this.#leaderless.flush(() => {
        this.#leaderless.close()
        flushed()
      })
      for (const group of groups) {
        group.flush(() => {
          group.close()
          flushed()
        })
      }
    })
  }

  /**
   * Stops serving permanently after this node's rows were found to differ from the majority's, because its responses
   * and votes may be wrong.
   */
  #stopServing(index: LogIndex): void {
    this.#dispatcher.close()
    const message = divergedReplicaMessage(`, which was found at entry ${index} of the log`)
    markDivergedReplica(this.#runtime.disk, () => this.#runtime.abort(new DureError('corrupt', message)))
  }

  #markDirectoryFormat(): void {
    for (const { stateMachine } of this.#groups.all) {
      if (stateMachine.protocolVersion > UNRECORDED_VERSION) {
        this.#formatMarker.make(stateMachine.protocolVersion)
      }
    }
  }

  get #system(): Group {
    return this.#groups.get(groupId(0))!
  }

  get #isDiskHung(): boolean {
    const sinceMs = this.#log.waitingSinceMs
    const limitMs = this.#options.raft?.durableProgressTimeoutMs ?? raftDefaults.durableProgressTimeoutMs
    return sinceMs !== undefined && this.#runtime.clock.monotonicMs() - sinceMs >= limitMs
  }

  #host(found: RecoveredState, ownedRange?: OwnedKeyRange): Group {
    const group = createGroup(found, this.#options, this.#groupDependencies(found.id), ownedRange)
    this.#groups.add(group)
    return group
  }

  #groupDependencies(id: GroupId): CreateGroupDependencies {
    return {
      ...this.#shared,
      diskGuard: this.diskGuard,
      runtime: this.#runtime,
      log: this.#log,
      router: this.#router,
      open: this.#open,
      observer: this.#observer,
      wake: () => this.#groups.wake(id),
      history: historyOf(this.#options.clusterId),
      shareLeases: (...asked) => this.#partitions.leases.admit(this.#groups.get(id)!, ...asked),
      clusterVersion: () => this.#system.stateMachine.protocolVersion,
      protocolRaised: () => this.#markDirectoryFormat(),
      replicaDiverged: (index: LogIndex) => this.#stopServing(index),
      addressOf: (node: NodeId) => this.#addresses?.addressOf(node) ?? '',
      membersChanged: () => (id === 0 ? this.#addresses?.changed() : undefined),
      areReplicasMoving: () => id === 0 && this.#leaderless.isMoving,
      askToLeave: (request, reply) => (id === 0 ? this.handover.askToLeave(request, reply) : reply()),
    }
  }

  #keyspaceHealth(): KeyspaceHealth {
    const { outage } = this.#admissionGate
    return new KeyspaceHealth(this.#system, this.#leaderless, this.#backlogs, this.#runtime.network, outage)
  }

  #statusOf(id: GroupId): GroupStatus {
    const group = this.#partitions.localReplica(id)
    const status = describeNode({
      options: this.#options,
      group: group ?? this.#system,
      groups: this.#groups.all.length,
      slow: this.#slowMembers.all,
      isDiskHung: this.#isDiskHung,
      runtime: this.#runtime,
      log: this.#log,
      addresses: this.#addresses,
      partitions: this.#partitions.status,
      memberHealth: this.#system.stateMachine.keyspaces.memberHealth,
      storeFormat: this.storeFormat,
    })
    return group === undefined ? { ...status, leader_id: this.#partitions.leaderOf(id) ?? null } : status
  }

  #runIteration(): void {
    this.#shared.windows.runIteration()
    this.#groups.runIteration()
    this.primaries.runIteration()
    this.#partitions.runIteration()
    this.#removals.runIteration()
    this.#watches.flush()
    this.#router.flush()
  }
}
