import type { GroupId } from '../../../foundation/ids.ts'
import type { Endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { ErrorResponse, Request, Response } from '../../wire/envelope/envelope.ts'
import { errorResponse } from '../error-response.ts'
import type { OpenWatch, Transport, WatchReceiver } from '../transport.ts'
import type { Connections, Requester } from './connections.ts'
import { leaderAddressIn } from './leader-address.ts'

const FIND_LEADER_INTERVAL_MS = 2_000

interface GroupTransportDependencies {
  readonly runtime: Runtime
  readonly connections: Connections
  /** Shared by all groups: what one learns the others may use. */
  readonly addresses: string[]
  /** Only the first address is ever asked: what it cannot answer ends in its own error. */
  readonly isPinned: boolean
}

/**
 * Requests of a client to one group: to one node at a time, the leader as soon as an answer names it. A node that does not
 * answer is left for the next address.
 */
export class GroupTransport implements Transport, Requester {
  readonly group: GroupId
  readonly #dependencies: GroupTransportDependencies
  /** The connection that a range in pages began on: its snapshot is held there, or where that node passes it on to. */
  readonly #snapshots = new Map<number, Endpoint>()
  #current = 0
  /** Where watches are opened, once one failed at the current address. */
  #watchesAt: number | undefined
  #findLeaderAtMs = 0

  constructor(dependencies: GroupTransportDependencies, group: GroupId) {
    this.#dependencies = dependencies
    this.group = group
    dependencies.connections.add(this)
  }

  request(request: Request, timeoutMs: number, done: (response: Response) => void): void {
    const { connections } = this.#dependencies
    if (connections.isClosed) return done(errorResponse('closed', 'the client was closed'))
    if (request.kind === 'range' || request.kind === 'get-many' || request.kind === 'end-range') {
      const holder = this.#snapshots.get(request.snapshot)
      const endsPage = (response: Response): void => {
        if (!isMoreToCome(response)) this.#snapshots.delete(request.snapshot)
        done(response)
      }
      if (holder !== undefined) return connections.request(this, holder, request, timeoutMs, endsPage)
    }
    connections.request(this, this.#currentEndpoint, request, timeoutMs, done)
    this.#findLeaderWhenDue()
  }

  /** On one node, and on another one after it failed; followers serve watches as well. */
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
    return connections.watches.open({ group: this.group, endpoint: at, request, received, ended, failed })
  }

  toGroup(group: GroupId): Transport {
    return new GroupTransport(this.#dependencies, group)
  }

  /** The connections belong to all groups, and end with the client of the cluster. */
  close(): void {}

  get endpoints(): Iterable<Endpoint> {
    return [this.#currentEndpoint, ...this.#snapshots.values()]
  }

  refused(from: Endpoint, response: ErrorResponse): void {
    if (this.#dependencies.isPinned) return
    if (response.leaderAddress !== '') this.#switchToAddress(response.leaderAddress)
    else if (response.code === 'not-leader' || response.code === 'closed') this.leave(from)
  }

  holds(from: Endpoint, snapshot: number): void {
    this.#snapshots.set(snapshot, from)
  }

  /** The next address from now on, if this one is still the current. */
  leave(from: Endpoint): void {
    if (this.#dependencies.isPinned || this.#currentEndpoint !== from) return
    this.#current = (this.#current + 1) % this.#dependencies.addresses.length
  }

  /** Whoever is asked next answers that the snapshot is gone, or passes the request on to where it is. */
  disconnected(from: Endpoint): void {
    for (const [snapshot, holder] of this.#snapshots) if (holder === from) this.#snapshots.delete(snapshot)
    this.leave(from)
  }

  /**
   * A follower passes requests on, so a client that is connected to one works, a hop slower. Now and then, while there
   * is traffic, the client asks who leads and goes there.
   */
  #findLeaderWhenDue(): void {
    const { runtime, connections, isPinned } = this.#dependencies
    const nowMs = runtime.clock.monotonicMs()
    if (isPinned || nowMs < this.#findLeaderAtMs) return
    this.#findLeaderAtMs = nowMs + FIND_LEADER_INTERVAL_MS
    connections.closeUnused()
    this.request({ kind: 'status' }, FIND_LEADER_INTERVAL_MS, (response) => {
      if (response.status !== 'json') return
      const address = leaderAddressIn(response.json)
      if (address !== undefined) this.#switchToAddress(address)
    })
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
    this.#watchesAt = (at + 1) % addresses.length
  }

  get #currentEndpoint(): Endpoint {
    return this.#dependencies.connections.to(this.#dependencies.addresses[this.#current]!)
  }
}

/** A page that another one follows, or that is asked for again. */
const isMoreToCome = (response: Response): boolean =>
  response.status === 'error' ? response.retryable : response.status === 'rows' && response.snapshot !== 0
