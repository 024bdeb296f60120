import { type GroupId, groupId } from '../../../foundation/ids.ts'
import type { Endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { ErrorResponse, Request, Response } from '../../wire/envelope/envelope.ts'
import { errorResponse } from '../error-response.ts'
import type { OpenWatch, Route, Transport, WatchReceiver } from '../transport.ts'
import type { Connections, Requester } from './connections.ts'
import type { ReplicaRouter } from './replica-router.ts'
import { addressesIn } from './status-addresses.ts'

const FIND_LEADER_INTERVAL_MS = 2_000
const CHECK_TIMEOUT_MS = 1_000

/** The sender of requests whose failure must not cause further requests. */
const bystander: Requester = {
  group: groupId(0),
  endpoints: [],
  disconnected() {},
}

interface GroupTransportDependencies {
  readonly runtime: Runtime
  readonly connections: Connections
  /**
   * The known node addresses. All Raft groups share the array, so that each can use the addresses that another learns.
   */
  readonly addresses: string[]
  /** The addresses that failed their last check. They get no requests until they pass one. */
  readonly unreachable: Set<string>
  readonly replicas: ReplicaRouter
  /** Sends every request to the first address, and returns that node's errors instead of trying another. */
  readonly isPinned: boolean
}

/**
 * Sends a client's requests for one group to one node at a time. It switches to the leader when a response
 * names it, and to another address when a node does not respond. Requests that need no leader go to a replica.
 */
export class GroupTransport implements Transport, Requester {
  readonly group: GroupId
  readonly #dependencies: GroupTransportDependencies
  /**
   * The endpoint on which each paged range read began. That node, or the one it forwards to, holds the
   * snapshot.
   */
  readonly #snapshots = new Map<number, Endpoint>()
  #current = 0
  /**
   * The index of the node address to use for watches. Undefined until a watch fails; until then, watches go to the same
   * node as requests.
   */
  #watchesAt: number | undefined
  #findLeaderAtMs = 0
  #clusterId: unknown
  readonly #checking = new Set<string>()

  constructor(dependencies: GroupTransportDependencies, group: GroupId) {
    this.#dependencies = dependencies
    this.group = group
    dependencies.connections.add(this)
  }

  request(request: Request, timeoutMs: number, done: (response: Response) => void, route?: Route): void {
    const { connections, replicas } = this.#dependencies
    if (connections.isClosed) return done(errorResponse('closed', 'the client was closed'))
    if (request.kind === 'range' || request.kind === 'get-many' || request.kind === 'end-range') {
      const holder = this.#snapshots.get(request.snapshot)
      const endsPage = (response: Response): void => {
        if (!isMoreToCome(response)) this.#snapshots.delete(request.snapshot)
        done(response)
      }
      const onPage = (response: Response): void => {
        const isExpired = response.status === 'error' && response.code === 'snapshot-expired'
        if (!isExpired || request.kind !== 'range') return endsPage(response)
        this.#findSnapshot(request, timeoutMs, (page) => endsPage(page ?? response))
      }
      if (holder !== undefined) return connections.request(this, holder, request, timeoutMs, onPage)
    }
    const isRouted = route !== undefined && replicas.request(this, route, request, timeoutMs, done)
    if (!isRouted) {
      const isSessionRead = request.kind === 'get' && (request.requirements?.after ?? 0) > 0
      if (isSessionRead || route?.allowsStale) this.#requestAnyReplica(request, timeoutMs, done)
      else connections.request(this, this.#currentEndpoint, request, timeoutMs, done)
    }
    this.#findLeaderWhenDue()
  }

  /**
   * Asks the other nodes for a page. A follower forwards a read to its current leader, so after a change of the leader it
   * no longer reaches the node that holds the snapshot.
   */
  #findSnapshot(
    request: Extract<Request, { kind: 'range' }>,
    timeoutMs: number,
    done: (page: Response | undefined) => void,
  ): void {
    const { connections, addresses, isPinned } = this.#dependencies
    const asked = this.#snapshots.get(request.snapshot)
    const others = addresses.map((address) => connections.to(address)).filter((other) => other !== asked)
    if (isPinned || others.length === 0) return done(undefined)
    const requester = { ...bystander, group: this.group }
    let pending = others.length
    for (const other of others) {
      connections.request(requester, other, request, Math.min(timeoutMs, CHECK_TIMEOUT_MS), (response) => {
        if (pending === 0) return
        const isPage = response.status === 'rows'
        pending = isPage ? 0 : pending - 1
        if (isPage) this.holds(other, request.snapshot)
        if (pending === 0) done(isPage ? response : undefined)
      })
    }
  }

  /**
   * A read that needs no leader moves on from a node that cannot serve it. The replica or the session's write may be on
   * another side of a network partition, which this client can still reach.
   */
  #requestAnyReplica(request: Request, timeoutMs: number, done: (response: Response) => void): void {
    const at = this.#currentEndpoint
    this.#dependencies.connections.request(this, at, request, timeoutMs, (response) => {
      const isCutOff =
        response.status === 'error' && (response.code === 'unavailable' || response.code === 'timeout')
      if (isCutOff) this.#switchToNext(at)
      done(response)
    })
  }

  /** Opens the watch on one node, and uses another node after a failure. Followers also serve watches. */
  watch(
    request: Extract<Request, { kind: 'watch' }>,
    received: WatchReceiver,
    ended: (reason: ErrorResponse) => void,
  ): OpenWatch {
    const { connections, addresses } = this.#dependencies
    if (connections.isClosed) {
      ended(errorResponse('closed', 'the client was closed'))
      return { allow: () => {}, end: () => {} }
    }
    const at = connections.to(addresses[this.#watchesAt ?? this.#current]!)
    const failed = (endpoint: Endpoint): void => this.#watchElsewhere(endpoint)
    const watch = connections.watches.open({
      group: this.group,
      endpoint: at,
      request,
      received,
      ended,
      failed,
    })
    // Discover the other nodes, for failover. Requests normally trigger this, but some clients only open watches.
    if (addresses.length === 1) this.#findLeaderWhenDue()
    return watch
  }

  toGroup(group: GroupId): Transport {
    return new GroupTransport(this.#dependencies, group)
  }

  /** Does nothing: the connections are shared by all groups and close with the cluster client. */
  close(): void {}

  get endpoints(): Iterable<Endpoint> {
    return [this.#currentEndpoint, ...this.#snapshots.values()]
  }

  refused(from: Endpoint, response: ErrorResponse): void {
    if (this.#dependencies.isPinned) return
    if (this.#dependencies.unreachable.has(response.leaderAddress)) this.#check(response.leaderAddress)
    else if (response.leaderAddress !== '') this.#switchToAddress(response.leaderAddress)
    else if (response.code === 'not-leader' || response.code === 'closed') this.#switchToNext(from)
  }

  holds(from: Endpoint, snapshot: number): void {
    this.#snapshots.set(snapshot, from)
  }

  /**
   * Leaves a node that timed out. The next one may hang too, and a call has time for only a few attempts, so this
   * asks all other nodes at once and switches to the first that responds.
   */
  leave(from: Endpoint): void {
    const { connections, addresses } = this.#dependencies
    const others = addresses.toSpliced(this.#current, 1)
    if (connections.isClosed || !this.#switchToNext(from) || others.length < 2) return
    let untried: number | undefined = this.#current
    for (const address of others) {
      connections.request(
        bystander,
        connections.to(address),
        { kind: 'status' },
        FIND_LEADER_INTERVAL_MS,
        (response) => {
          if (this.#statusIn(response) === undefined || this.#current !== untried) return
          untried = undefined
          this.#switchToAddress(address)
        },
      )
    }
  }

  /**
   * Forgets which snapshots a disconnected node held. A range read on one of those snapshots then asks another node for
   * its next page. That node either forwards the request to the snapshot's holder or reports that the snapshot is gone.
   */
  disconnected(from: Endpoint): void {
    for (const [snapshot, holder] of this.#snapshots) if (holder === from) this.#snapshots.delete(snapshot)
    this.#switchToNext(from)
  }

  /**
   * Periodically, while there is traffic, asks which node is the leader and switches to it. A follower would forward
   * each request, which costs an extra hop. The response also lists the other members, to which the client can fail over.
   */
  #findLeaderWhenDue(): void {
    const { runtime, connections, addresses, isPinned } = this.#dependencies
    const nowMs = runtime.clock.monotonicMs()
    if (isPinned || nowMs < this.#findLeaderAtMs) return
    this.#findLeaderAtMs = nowMs + FIND_LEADER_INTERVAL_MS
    connections.closeUnused()
    this.request({ kind: 'status' }, FIND_LEADER_INTERVAL_MS, (response) => {
      if (response.status !== 'json') return
      const { members, leader, clusterId, routing } = addressesIn(response.json)
      this.#clusterId = clusterId
      if (routing !== undefined) this.#dependencies.replicas.learn(routing)
      for (const address of members) if (!addresses.includes(address)) addresses.push(address)
      if (leader !== undefined && leader !== addresses[this.#current]) this.#check(leader)
    })
  }

  /** Switches to the next address if `from` is still the current one, and returns whether it did. */
  #switchToNext(from: Endpoint): boolean {
    if (this.#dependencies.isPinned || this.#currentEndpoint !== from) return false
    this.#current = this.#indexAfter(this.#current)
    return true
  }

  /**
   * Finds out in the background whether an address can be reached, and switches to it if its node leads. A client behind
   * a firewall or a tunnel thus stays on the address that works.
   */
  #check(address: string): void {
    const { connections, addresses, unreachable } = this.#dependencies
    if (connections.isClosed || this.#checking.has(address)) return
    this.#checking.add(address)
    connections.request(this, connections.to(address), { kind: 'status' }, CHECK_TIMEOUT_MS, (response) => {
      this.#checking.delete(address)
      const status = this.#statusIn(response)
      if (status !== undefined) {
        unreachable.delete(address)
        if (status.leader === address) this.#switchToAddress(address)
      } else if (!unreachable.has(address)) {
        unreachable.add(address)
        // Other addresses may be blocked too, and a failover should not wait for each of them.
        for (const other of addresses) if (!unreachable.has(other)) this.#check(other)
      }
    })
  }

  /** Undefined unless a node of this cluster responded. From behind a tunnel, an address may lead to another cluster. */
  #statusIn(response: Response): ReturnType<typeof addressesIn> | undefined {
    if (response.status !== 'json') return undefined
    const status = addressesIn(response.json)
    return status.clusterId === (this.#clusterId ?? status.clusterId) ? status : undefined
  }

  /** The next address that is not known to be unreachable, if there is one. The skipped ones are checked again. */
  #indexAfter(index: number): number {
    const { addresses, unreachable } = this.#dependencies
    for (let step = 1; step <= addresses.length; step++) {
      const next = (index + step) % addresses.length
      if (!unreachable.has(addresses[next]!)) return next
      this.#check(addresses[next]!)
    }
    return (index + 1) % addresses.length
  }

  #switchToAddress(address: string): void {
    const { addresses } = this.#dependencies
    const known = addresses.indexOf(address)
    this.#current = known >= 0 ? known : addresses.push(address) - 1
  }

  #watchElsewhere(from: Endpoint): void {
    const { connections, addresses, isPinned } = this.#dependencies
    const at = this.#watchesAt ?? this.#current
    if (isPinned || connections.to(addresses[at]!) !== from) return
    this.#watchesAt = this.#indexAfter(at)
  }

  get #currentEndpoint(): Endpoint {
    return this.#dependencies.connections.to(this.#dependencies.addresses[this.#current]!)
  }
}

/** Whether a paged read will send another request after this response: for the next page, or as a retry. */
const isMoreToCome = (response: Response): boolean =>
  response.status === 'error' ? response.retryable : response.status === 'rows' && response.snapshot !== 0
