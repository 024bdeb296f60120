import { DureError } from '../../../../foundation/errors.ts'
import { type GroupId, groupId, type NodeId, nodeId } from '../../../../foundation/ids.ts'
import {
  decodePlacement,
  type PrimarySettings,
  placementKey,
} from '../../../../ports/cluster/primary-settings.ts'
import { membersOf } from '../../../../protocols/raft/confchange/changer.ts'
import type { Timer } from '../../../../runtime/runtime.ts'
import { errorResponse } from '../../../client/error-response.ts'
import type { ErrorResponse, Request } from '../../../wire/envelope/envelope.ts'
import type { HostedGroups } from '../../group/hosting/hosted-groups.ts'
import { refusal } from '../../group/requests/proposals.ts'
import type { RecoveredState } from '../../group/startup/recover.ts'
import type { NodeOptions } from '../../options/node-options.ts'
import type { OpenRequest } from '../../routing/open-requests.ts'
import { staying } from '../../state-machine/catalog/leaving-members.ts'
import type { PrimaryKeyspaces } from '../../state-machine/catalog/primary-keyspaces.ts'
import { AbandonedGroups } from './abandoned-groups.ts'
import { placeNewKeyspaces } from './initial-placement.ts'
import { releaseOrphanedKeyspaces } from './orphaned-keyspaces.ts'
import { type PlacementRow, PrimaryReplica, type PrimaryReplicaDependencies } from './primary-replica.ts'
import type { PrimaryReplicaStatistics } from './replica-statistics.ts'
import { targetKeyspace, unsupported } from './target-keyspace.ts'

const POLL_INTERVAL_MS = 250
/** A primary steps down if its node has not heard from a leader of the system group (Raft group 0) for this long. */
const WITHOUT_STORE_MS_MAX = 2_000

interface PrimariesDependencies extends Omit<PrimaryReplicaDependencies, 'members' | 'self'> {
  readonly options: NodeOptions
  /** The hosted replication groups of primary-replica keyspaces. Excludes the system group and partitions. */
  readonly groups: HostedGroups
  readonly restore: (group: GroupId, voters: readonly NodeId[]) => RecoveredState
  readonly isKnown: (group: GroupId) => boolean
}

/**
 * A node's primary-replica keyspaces: hosts its replicas, forwards requests to the primaries, and records changes of
 * the primary and the in-sync set in the system group.
 */
export class Primaries {
  readonly #dependencies: PrimariesDependencies & PrimaryReplicaDependencies
  readonly #replicas = new Map<string, PrimaryReplica>()
  readonly #byGroup = new Map<GroupId, PrimaryReplica>()
  readonly #abandoned: AbandonedGroups
  /**
   * Keyspaces that are being moved back to an abandoned replication group that holds their data. They are not hosted
   * until their placement row names that group again.
   */
  readonly #reclaiming = new Set<string>()
  /**
   * The keyspaces whose replica this process has stopped hosting. They are never reassigned to an abandoned replication
   * group (see `AbandonedGroups`), because a process cannot host the same group twice.
   */
  readonly #dropped = new Set<string>()
  #revision = -1
  #timer: Timer | undefined
  #heardStoreMs: number
  #isClosed = false

  constructor(dependencies: PrimariesDependencies) {
    const { raft, stateMachine } = dependencies.system
    const members = () => staying(membersOf(raft.membership), stateMachine.keyspaces.leavingMembers)
    this.#dependencies = { ...dependencies, self: dependencies.options.nodeId, members }
    this.#abandoned = new AbandonedGroups(this.#dependencies)
    this.#heardStoreMs = dependencies.runtime.clock.monotonicMs()
  }

  get groups(): HostedGroups {
    return this.#dependencies.groups
  }

  /** This node's replicas, by keyspace. */
  get replicas(): ReadonlyMap<string, PrimaryReplica> {
    return this.#replicas
  }

  replica(id: GroupId): PrimaryReplica | undefined {
    return this.#byGroup.get(id)
  }

  /**
   * Serves a request for a primary-replica keyspace or for a local replica of one. Returns false for any other request.
   */
  serve(to: GroupId, request: Request, hops: number, timeoutMs: number, open: OpenRequest): boolean {
    const isAcknowledged = request.kind === 'command' && request.acknowledge !== undefined
    if (this.#map.settings.size === 0 && !isAcknowledged) return false
    const asked = this.#byGroup.get(to)
    if (asked !== undefined) asked.serve(request, hops, timeoutMs, open)
    if (to !== 0) return asked !== undefined
    if (request.kind === 'end-range') return this.#endRange(request, hops, timeoutMs, open)
    let name: string | undefined
    try {
      name = targetKeyspace(request, this.#map)
    } catch (error) {
      if (!(error instanceof DureError)) throw error
      this.#finish(open, errorResponse(error.code, error.message))
      return true
    }
    if (name !== undefined) this.#serve(name, request, hops, timeoutMs, open)
    else if (isAcknowledged) {
      const message =
        'acknowledge applies only to a keyspace with a primary or without a leader: leave out acknowledge'
      this.#finish(open, errorResponse('unsupported', message))
    }
    return name !== undefined || isAcknowledged
  }

  /** Statistics of this node's replicas, for metrics. */
  get statistics(): readonly PrimaryReplicaStatistics[] {
    return [...this.#replicas.values()].map(({ statistics }) => statistics)
  }

  /** The error response for a watch that starts at key `from`; undefined if the watch is allowed. */
  refusesWatch(from: Uint8Array): ErrorResponse | undefined {
    const name = this.#map.nameOf(from)
    if (name === undefined) return undefined
    return errorResponse('unsupported', unsupported(name, 'cannot be watched').message)
  }

  /**
   * Runs one iteration of each hosted replication group, and applies changes to the keyspaces' settings and placements.
   */
  runIteration(): void {
    this.#dependencies.groups.runIteration()
    if (this.#isClosed || this.#revision === this.#map.revision) return
    this.#revision = this.#map.revision
    // Include the hosted replicas, because a deleted keyspace has no settings but its replica must still be stopped.
    for (const name of new Set([...this.#map.settings.keys(), ...this.#replicas.keys()])) this.#follow(name)
    if (this.#map.settings.size > 0) this.#poll()
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  get #map(): PrimaryKeyspaces {
    return this.#dependencies.system.stateMachine.keyspaces.primaries
  }

  #serve(name: string, request: Request, hops: number, timeoutMs: number, open: OpenRequest): void {
    const { router, addressOf, wake } = this.#dependencies
    const replica = this.#replicas.get(name)
    const placement = this.#map.placementOf(name)
    open.group = placement && groupId(placement.group)
    const isForPrimary =
      request.kind === 'keyspace' && hops === 0 && placement?.primary !== this.#dependencies.self
    if (replica?.isPlaced && !isForPrimary) return replica.serve(request, hops, timeoutMs, open)
    if (placement?.history !== this.#dependencies.history || this.#reclaiming.has(name)) {
      const message = `the keyspace ${name} is being created: try again in a moment`
      return this.#finish(open, errorResponse('unavailable', message, { retryable: true, retryAfterMs: 50 }))
    }
    const to = nodeId(placement.primary || placement.copies[0]!)
    if (hops > 0) return this.#finish(open, refusal('not-leader', to, addressOf(to)))
    router.forward(to, groupId(placement.group), request, timeoutMs, open)
    wake()
  }

  /** The request names no keyspace, so a snapshot that is not on this node may be on the node of any primary. */
  #endRange(request: Request, hops: number, timeoutMs: number, open: OpenRequest): boolean {
    const { system, self, router, wake, open: requests } = this.#dependencies
    const holder = [...this.#replicas.values()].find(({ group }) => group.holdsViewOf(request))
    holder?.group.serve(request, hops, timeoutMs, open)
    if (holder !== undefined || hops > 0 || system.holdsViewOf(request)) return holder !== undefined
    const primaries = new Set(
      [...this.#map.settings.keys()].map((name) => this.#map.placementOf(name)?.primary),
    )
    for (const node of primaries) {
      // The response does not matter, because an idle snapshot also expires.
      if (node && node !== self)
        router.forward(
          nodeId(node),
          system.id,
          request,
          timeoutMs,
          requests.add(() => {}, timeoutMs),
        )
    }
    wake()
    return false
  }

  #follow(name: string): void {
    const settings = this.#map.settings.get(name)
    const row = this.#row(name)
    const replica = this.#replicas.get(name)
    if (replica !== undefined && replica.group.id === row?.placement.group) return replica.follow(row)
    if (replica !== undefined) this.#drop(name, replica)
    this.#reclaiming.delete(name)
    if (settings === undefined || row === undefined) return
    if (![...row.placement.copies, ...row.placement.inStep].includes(this.#dependencies.self)) return
    if (!this.#dropped.has(name) && this.#abandoned.reclaim(name, row)) this.#reclaiming.add(name)
    else this.#replicaOf(name, settings, row)
  }

  /**
   * Stops hosting a replica whose replication group is no longer assigned to the keyspace. A restart would not reopen
   * that group, so any write that it acknowledged from now on would be lost.
   */
  #drop(name: string, replica: PrimaryReplica): void {
    const { group } = replica
    replica.close()
    this.#dependencies.groups.remove(group.id)
    this.#replicas.delete(name)
    this.#dropped.add(name)
    this.#byGroup.delete(group.id)
  }

  #replicaOf(name: string, settings: PrimarySettings, row: PlacementRow): void {
    const id = groupId(row.placement.group)
    const found = this.#dependencies.restore(id, row.placement.inStep.map(nodeId))
    const replica = new PrimaryReplica(name, settings, row, found, this.#dependencies)
    this.#replicas.set(name, replica)
    this.#byGroup.set(id, replica)
  }

  /**
   * The keyspace's placement row. Undefined if there is none, or if it belongs to the cluster that this one was
   * restored or recovered from. The leader replaces such a row.
   */
  #row(name: string): PlacementRow | undefined {
    const row = this.#dependencies.system.stateMachine.get(placementKey(name))
    const placement = row.exists ? decodePlacement(row.value) : undefined
    return placement?.history === this.#dependencies.history ? { placement, version: row.version } : undefined
  }

  #poll(): void {
    if (this.#timer !== undefined || this.#isClosed) return
    const { runtime, system, members } = this.#dependencies
    placeNewKeyspaces(this.#dependencies, members())
    for (const name of [...this.#reclaiming]) this.#follow(name)
    this.#abandoned.report()
    const nowMs = runtime.clock.monotonicMs()
    releaseOrphanedKeyspaces(this.#dependencies)
    if (system.raft.leader !== undefined) this.#heardStoreMs = nowMs
    for (const replica of this.#replicas.values()) {
      replica.poll(nowMs, nowMs - this.#heardStoreMs > WITHOUT_STORE_MS_MAX)
    }
    this.#timer = runtime.timer(POLL_INTERVAL_MS, () => {
      this.#timer = undefined
      this.#poll()
    })
  }

  #finish(open: OpenRequest, response: ErrorResponse): void {
    this.#dependencies.open.finish(open, response)
    this.#dependencies.wake()
  }
}
