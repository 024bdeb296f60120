import { type GroupId, type NodeId, nodeId } from '../../../foundation/ids.ts'
import { namedList } from '../../../foundation/text/counted.ts'
import type { KeyspaceSettings } from '../../../ports/cluster/keyspace-settings.ts'
import { kindOf, type ReplicatedSettings, underReplication } from '../../../ports/cluster/node-removal.ts'
import type { PrimarySettings } from '../../../ports/cluster/primary-settings.ts'
import { type Partition, votersOf } from '../../../protocols/partitions/partition-map.ts'
import { REPLICATION_FACTOR } from '../../../protocols/partitions/place-partitions.ts'
import { survivesZoneLoss } from '../../../protocols/placement/zones.ts'
import { quorumSizes } from '../../../protocols/primary/quorum-sizes.ts'
import { membersOf } from '../../../protocols/raft/confchange/changer.ts'
import { majoritySize } from '../../../protocols/raft/quorum/majority.ts'
import { endpoint, type Network } from '../../../runtime/network.ts'
import { SYSTEM_KEYSPACE } from '../../wire/catching-up.ts'
import { shareOf } from '../../wire/keyspace-access.ts'
import type {
  KeyShare,
  KeyspaceStatus,
  LaggingReplica,
  NodeHealth,
  ServedCalls,
} from '../../wire/node-status.ts'
import { CLUSTER_LOST_MAJORITY } from '../../wire/peer-errors.ts'
import type { Group } from '../group/group.ts'
import type { Leaderless } from '../replication/quorum/leaderless.ts'
import type { Keyspaces } from '../state-machine/catalog/keyspaces.ts'
import { staying } from '../state-machine/catalog/leaving-members.ts'
import { BEHIND_MS } from './catch-up/lag.ts'
import { type Assessment, adviseReturn, keyspaceStatus, liveReplicas } from './keyspace-status.ts'
import type { LeaderlessBacklogs } from './leaderless-backlogs.ts'

/**
 * The health of every keyspace at one moment, as this node sees it. It is the one source for the status, metrics,
 * alerts, the dashboard and error messages. It sends no message, so it also works during an outage.
 */
export class KeyspaceHealth {
  readonly #keyspaces: Keyspaces
  readonly #leaderless: Leaderless
  readonly #backlogs: LeaderlessBacklogs
  readonly #network: Network
  readonly #self: NodeId
  readonly #members: readonly NodeId[]
  readonly #voters: readonly NodeId[]
  readonly #live: readonly NodeId[]
  /** Why the system group is unavailable. Split and primary-replica keyspaces depend on it. */
  readonly #clusterOutage: string | undefined

  constructor(
    { raft, stateMachine }: Group,
    leaderless: Leaderless,
    backlogs: LeaderlessBacklogs,
    network: Network,
    admissionOutage: string | undefined,
  ) {
    this.#keyspaces = stateMachine.keyspaces
    this.#leaderless = leaderless
    this.#backlogs = backlogs
    this.#network = network
    this.#self = raft.id
    this.#members = membersOf(raft.membership)
    this.#voters = raft.membership.voters
    const hasLeader = raft.leader !== undefined
    // A hung node keeps its connections. The leader records such nodes, and without a leader only gossip finds them.
    const silent = hasLeader
      ? this.#keyspaces.memberHealth.down
      : leaderless.statistics.members.flatMap(({ node, liveness }) => (liveness === 'dead' ? [node] : []))
    this.#live = this.#members.filter(
      (node) => node === raft.id || (network.isReachable(endpoint(node)) && !silent.includes(node)),
    )
    if (admissionOutage !== undefined) this.#clusterOutage = admissionOutage
    else if (this.#voters.length > 0 && !this.#hasMajority(this.#voters)) {
      this.#clusterOutage = `${CLUSTER_LOST_MAJORITY}, or this node is cut off from it (${this.#describe(this.#voters)})`
    } else if (!hasLeader) this.#clusterOutage = 'the cluster is electing a leader, or has lost its majority'
  }

  status(lagging: readonly LaggingReplica[]): NodeHealth {
    const { all, primaries, maps, memberHealth } = this.#keyspaces
    const hasZones = this.#members.some((node) => memberHealth.zones[node] !== undefined)
    // A node on a slow path may count as down, because its heartbeats wait behind the entries.
    const catchingUp = lagging.filter(
      ({ node, stalled_seconds }) =>
        node === this.#self ||
        this.#live.includes(nodeId(node)) ||
        (this.#network.isReachable(endpoint(node)) && 1_000 * stalled_seconds < BEHIND_MS),
    )
    const statusOf = (found: Assessment): KeyspaceStatus => {
      const behind = catchingUp.filter(({ keyspace }) => keyspace === found.name)
      return keyspaceStatus(found, hasZones, behind)
    }
    const keyspaces = [
      ...[...all].map(([name, settings]) => this.#assessLeaderless(name, settings)),
      ...[...primaries.settings].map(([name, settings]) => this.#assessPrimary(name, settings)),
      ...[...maps].map(([name, { partitions }]) => this.#assessSplit(name, partitions)),
    ].map(statusOf)
    return {
      system_group: statusOf(this.#assessSystem()),
      ...(keyspaces.length > 0 && { keyspaces }),
      catching_up: catchingUp,
    }
  }

  /** Names the lost majority that keeps a group from serving, in the form that `withLostMajority` recognizes. */
  lostMajorityOf(group: GroupId): string | undefined {
    if (group === 0 || this.#clusterOutage !== undefined) return this.#clusterOutage
    const { maps, primaries } = this.#keyspaces
    for (const [name, settings] of primaries.settings) {
      if (primaries.placementOf(name)?.group !== group) continue
      const { holders, isLost } = this.#primaryQuorum(name, settings)
      return isLost ? `keyspace ${name} has lost its quorum (${this.#describe(holders)})` : undefined
    }
    for (const [name, { partitions }] of maps) {
      const partition = partitions.find(({ id }) => id === group)
      if (partition === undefined || this.#hasMajority(votersOf(partition))) continue
      return `partition ${group} of keyspace ${name} has lost its majority (${this.#describe(votersOf(partition))})`
    }
    return undefined
  }

  #assessSystem(): Assessment {
    return {
      name: SYSTEM_KEYSPACE,
      kind: 'system',
      live: this.#countLive(this.#voters),
      liveWithout: (lagging) => this.#countLive(without(this.#voters, lagging)),
      configured: this.#voters.length,
      outage: this.#clusterOutage,
      serves: this.#servedByLeaders('all', 'all'),
      candidates: this.#live.length,
      absent: this.#absent(this.#voters),
      survivesZoneLoss: () => survivesZoneLoss(this.#voters, this.#keyspaces.memberHealth.zones),
    }
  }

  #assessSplit(name: string, partitions: readonly Partition[]): Assessment {
    const { dead, zones, isPaused } = this.#keyspaces.memberHealth
    const configured = Math.min(REPLICATION_FACTOR, this.#voters.length)
    const assignable = staying(this.#voters, this.#keyspaces.leavingMembers)
    const candidates = this.#countLive(assignable)
    const liveOf = (partition: Partition): number => this.#countLive(votersOf(partition))
    const incomplete = partitions.filter((partition) => liveOf(partition) < configured)
    const lost = partitions.filter((partition) => !this.#hasMajority(votersOf(partition)))
    // Partitions are rebuilt a few at a time, and those that wait still name the dead node.
    const isRebuilding = (partition: Partition): boolean =>
      this.#countLive(partition.members) > liveOf(partition) ||
      (!isPaused && candidates > liveOf(partition) && partition.members.some((node) => dead.includes(node)))
    const isActive =
      this.#clusterOutage === undefined &&
      incomplete.some((each) => !lost.includes(each) && isRebuilding(each))
    const total = partitions.length
    const moving = partitions.filter(({ movingFrom }) => movingFrom !== undefined).length
    return {
      name,
      kind: 'split',
      live: Math.min(configured, ...incomplete.map(liveOf)),
      liveWithout: (lagging) =>
        partitions.reduce((least, partition) => {
          const here = lagging.filter((replica) => replica.partitions?.includes(partition.id))
          return Math.min(least, this.#countLive(without(votersOf(partition), here)))
        }, configured),
      configured,
      // The cluster's outage comes first, so that a node in a minority never advises a recovery.
      outage: this.#clusterOutage ?? this.#splitOutage(name, lost, total),
      serves: this.#servedByLeaders(
        shareOf(partitions, (partition) => !lost.includes(partition)),
        shareOf(partitions, (partition) => liveOf(partition) > 0),
      ),
      rebuild: isActive ? { done: total - incomplete.length, total, unit: 'partitions' } : undefined,
      rebalance: moving > 0 ? { done: total - moving, total, unit: 'partitions' } : undefined,
      candidates,
      absent: this.#absent(assignable),
      survivesZoneLoss: () => partitions.every((partition) => survivesZoneLoss(votersOf(partition), zones)),
    }
  }

  #splitOutage(name: string, lost: readonly Partition[], total: number): string | undefined {
    if (lost.length === 0) return undefined
    const found = `no majority in ${namedList(
      'partition',
      lost.map(({ id }) => id),
    )} (${lost.length} of ${total})`
    return `${found}; ${this.#advise(lost.flatMap(votersOf), `dure keyspace recover ${name}`)}`
  }

  #assessPrimary(name: string, settings: PrimarySettings): Assessment {
    const { holders, toFailOver, hasPrimary, isLost } = this.#primaryQuorum(name, settings)
    const live = this.#countLive(holders)
    const copies = this.#keyspaces.primaries.placementOf(name)?.copies.map(nodeId) ?? []
    const assigned = this.#countLive(copies)
    const arriving = this.#countLive(copies.filter((node) => !holders.includes(node)))
    // A primary rebuilds even without a write quorum, so no forced removal is needed then.
    const isRebuilding = this.#clusterOutage === undefined && assigned > live && (hasPrimary || !isLost)
    const noQuorum = isRebuilding
      ? `no quorum until its rebuild ends (${liveReplicas(live, settings.copies)})`
      : this.#quorumOutage(live, settings, holders)
    const outage = this.#clusterOutage ?? (isLost ? noQuorum : undefined)
    // A node without a replica forwards even an eventual read to the primary.
    const isReadable = holders.includes(this.#self) || hasPrimary || (outage === undefined && live > 0)
    return {
      ...this.#assessReplicated(name, settings, live, this.#members),
      liveWithout: (lagging) => this.#countLive(without(holders, lagging)),
      outage: outage ?? (holders.length === 0 ? 'it is being created' : undefined),
      serves: this.#servedByLeaders(isLost || live === 0 ? 'none' : 'all', isReadable ? 'all' : 'none'),
      rebuild: isRebuilding ? { done: live, total: assigned, unit: 'replicas' } : undefined,
      rebalance:
        arriving > 0 && outage === undefined
          ? { done: assigned - arriving, total: assigned, unit: 'replicas' }
          : undefined,
      survivesZoneLoss: () => survivesZoneLoss(holders, this.#keyspaces.memberHealth.zones, toFailOver),
    }
  }

  /** The in-sync replicas of a keyspace, how many of them a new primary needs, and whether too few are live. */
  #primaryQuorum(
    name: string,
    { acknowledge }: PrimarySettings,
  ): { holders: readonly NodeId[]; toFailOver: number; hasPrimary: boolean; isLost: boolean } {
    const placement = this.#keyspaces.primaries.placementOf(name)
    const holders = this.#members.filter((node) => placement?.inStep.includes(node))
    const { toCommit, toElect } = quorumSizes(acknowledge)
    // With `all`, the primary drops unresponsive replicas from the in-sync set, but keeps two.
    const toWrite = acknowledge === 'all' ? Math.min(2, holders.length) : toCommit(holders.length)
    const toFailOver = Math.max(toWrite, toElect(holders.length))
    const hasPrimary = this.#live.some(
      (node) => node === placement?.primary && placement.vacantEpoch !== placement.epoch,
    )
    const needed = hasPrimary ? toWrite : toFailOver
    return {
      holders,
      toFailOver,
      hasPrimary,
      isLost: holders.length > 0 && this.#countLive(holders) < needed,
    }
  }

  #assessLeaderless(name: string, settings: KeyspaceSettings): Assessment {
    const health = this.#leaderless.healthOf(name, (node) => this.#live.includes(node))
    const live = health.liveReplicas
    const replicated = this.#assessReplicated(name, settings, live, this.#voters)
    const progress = this.#leaderless.rebuildProgress
    const rebalance = progress && { ...progress, unit: 'steps' as const }
    return {
      ...replicated,
      liveWithout: (lagging) => {
        const current = without(this.#live, lagging)
        return this.#leaderless.healthOf(name, (node) => current.includes(node)).liveReplicas
      },
      outage: health.isAvailable ? undefined : this.#quorumOutage(live, settings, this.#members),
      serves: health.serves,
      // Without a free node, a change of the ring cannot add a replica.
      rebuild: replicated.candidates > live ? rebalance : undefined,
      rebalance,
      backlog: this.#backlogs.of(name),
      survivesZoneLoss: () => health.survivesZoneLoss,
    }
  }

  /** The part that leaderless and primary-replica keyspaces share. `nodes` may hold their replicas. */
  #assessReplicated(
    name: string,
    settings: ReplicatedSettings,
    live: number,
    nodes: readonly NodeId[],
  ): Omit<Assessment, 'liveWithout' | 'outage' | 'serves' | 'survivesZoneLoss'> {
    const assignable = staying(nodes, this.#keyspaces.leavingMembers)
    return {
      name,
      kind: kindOf(settings),
      live,
      configured: settings.copies,
      shortage: live >= assignable.length ? underReplication(name, settings, live)?.warning : undefined,
      candidates: this.#countLive(assignable),
      absent: this.#absent(assignable),
    }
  }

  /** `led` is the share of the keys whose group can have a leader, and `stored` of those with a live replica. */
  #servedByLeaders(led: KeyShare, stored: KeyShare): ServedCalls {
    const share = this.#clusterOutage === undefined ? led : 'none'
    return { writes: share, reads: share, eventual_reads: stored }
  }

  #quorumOutage(live: number, { copy, copies }: ReplicatedSettings, nodes: readonly NodeId[]): string {
    const found = `no quorum${copy === 'quorum' ? ' for some keys' : ''} (${liveReplicas(live, copies)})`
    // Removing a member needs a leader.
    if (this.#clusterOutage !== undefined) return found
    return `${found}; ${this.#advise(nodes, 'dure member remove NODE --force')}`
  }

  /** Advises bringing back those of `nodes` that are down. `lastResort` is a command that may lose writes. */
  #advise(nodes: readonly NodeId[], lastResort: string): string {
    const down = this.#absent(nodes)
    if (down.length === 0) return `run ${lastResort}`
    return `${adviseReturn(down)}, or after a permanent loss run ${lastResort}`
  }

  #describe(nodes: readonly NodeId[]): string {
    const down = nodes.filter((node) => !this.#live.includes(node)).toSorted((a, b) => a - b)
    return `${namedList('node', down)} unreachable, ${nodes.length - down.length} of ${nodes.length} left`
  }

  #absent(nodes: readonly NodeId[]): NodeId[] {
    return this.#members.filter((node) => nodes.includes(node) && !this.#live.includes(node))
  }

  #hasMajority(voters: readonly NodeId[]): boolean {
    return this.#countLive(voters) >= majoritySize(voters.length)
  }

  #countLive(nodes: readonly NodeId[]): number {
    return nodes.filter((node) => this.#live.includes(node)).length
  }
}

const without = (nodes: readonly NodeId[], lagging: readonly LaggingReplica[]): NodeId[] =>
  nodes.filter((node) => !lagging.some((replica) => replica.node === node))
