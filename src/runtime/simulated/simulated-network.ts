import { AssertionError } from '../../foundation/assert.ts'
import { checksum } from '../../foundation/checksum.ts'
import { DureError } from '../../foundation/errors.ts'
import { NODE_ID_MAX } from '../../foundation/ids.ts'
import { type Endpoint, endpoint, type SendOutcome } from '../network.ts'
import type { SeededRandom } from '../seeded-random.ts'
import { ByteSlab } from './byte-slab.ts'
import type { Span } from './faults.ts'
import type { ClientLink, Connection, Incarnation, ProcessIdentity } from './incarnation.ts'
import type { Scheduler } from './scheduler.ts'
import { SendQueue } from './send-queue.ts'
import type { SimulatedProcess } from './simulated-process.ts'

/** After a refused connection, a process waits this long before it reconnects, as in `NodeNetwork`. */
const REDIAL_US = 20_000
const QUEUE_BYTES_MAX = 32 << 20
const MESSAGE_BYTES_MAX = 8 << 20

/** The state of the network link from one process to another, in that direction only. */
interface Link {
  readonly delayUs: number
  readonly random: SeededRandom
  isCut: boolean
  /** After a connection reset, messages that are sent on this link before this time are lost. */
  redialAtUs: number
  /** No message on this link arrives before this time. */
  cloggedUntilUs: number
  /** The arrival time of the last message. While reordering is off, no later message arrives before it. */
  lastArrivalUs: number
  /** Undefined if the link's bandwidth was never limited. */
  queue: SendQueue | undefined
  sentBytes: number
}

/** The part of `Simulation` that the network uses. */
interface NetworkHost extends Scheduler {
  readonly processes: readonly SimulatedProcess[]
  member(nodeId: number): SimulatedProcess | undefined
  recordMessage(process: number, from: number, check: number, message: Uint8Array): void
}

/** All links of the simulation, and their faults. */
export class SimulatedNetwork {
  readonly #world: NetworkHost
  readonly #random: SeededRandom
  readonly #links = new Map<number, Link>()
  readonly #slab = new ByteSlab()
  #cuts = 0

  constructor(world: NetworkHost, random: SeededRandom) {
    this.#world = world
    this.#random = random
  }

  // Fault injection, for tests and for the random fault injector (`Nemesis`).

  /** Cuts one direction of a link. Messages in flight are lost too. */
  cutOneWay(from: SimulatedProcess, to: SimulatedProcess): void {
    this.#setCut(from, to, true)
  }

  cut(left: SimulatedProcess, right: SimulatedProcess): void {
    this.#setCut(left, right, true)
    this.#setCut(right, left, true)
  }

  mend(left: SimulatedProcess, right: SimulatedProcess): void {
    this.#setCut(left, right, false)
    this.#setCut(right, left, false)
  }

  /** Cuts every link between different groups, and heals those within a group. Processes in no group are unaffected. */
  partition(groups: readonly (readonly SimulatedProcess[])[]): void {
    for (const group of groups) {
      for (const other of groups) {
        for (const left of group) {
          for (const right of other) {
            if (left !== right) this.#setCut(left, right, group !== other)
          }
        }
      }
    }
  }

  isolate(process: SimulatedProcess): void {
    for (const other of this.#world.processes) if (other !== process) this.cut(process, other)
  }

  /** Partitions the members into two halves that cannot reach each other, except for one member that reaches both. */
  bridge(members: readonly SimulatedProcess[]): void {
    const middle = members.length >>> 1
    for (const left of members.slice(0, middle)) {
      for (const right of members.slice(middle + 1)) this.cut(left, right)
    }
  }

  /**
   * Partitions the members into a ring, in which each reaches just enough neighbours on either side to see a majority,
   * and each sees a different majority.
   */
  majorityRing(members: readonly SimulatedProcess[]): void {
    const count = members.length
    const reach = Math.ceil(((count >>> 1) + 1 - 1) / 2)
    for (let i = 0; i < count; i++) {
      for (let j = i + 1; j < count; j++) {
        const distance = Math.min(j - i, count - (j - i))
        if (distance > reach) this.cut(members[i]!, members[j]!)
      }
    }
  }

  /** Delays all messages in one direction for `forMs`; they then arrive together. */
  clog(from: SimulatedProcess, to: SimulatedProcess, forMs: number): void {
    const link = this.#link(from, to)
    link.cloggedUntilUs = Math.max(link.cloggedUntilUs, this.#world.nowUs + forMs * 1_000)
  }

  /**
   * Sets the bandwidth of one direction of a link, for the messages that are sent from now on. `Infinity` removes the
   * limit; `heal` does not.
   */
  setBandwidth(from: SimulatedProcess, to: SimulatedProcess, bytesPerSecond: number): void {
    checkBandwidth(bytesPerSecond)
    const link = this.#link(from, to)
    link.queue ??= new SendQueue(bytesPerSecond)
    link.queue.bytesPerSecond = bytesPerSecond
  }

  /**
   * The total size of the messages that have been sent in one direction of a link, including those still in flight.
   * It excludes injected duplicates, and messages that were rejected or lost when they were sent.
   */
  sentBytes(from: SimulatedProcess, to: SimulatedProcess): number {
    return this.#links.get(linkKey(from, to))?.sentBytes ?? 0
  }

  /**
   * Resets the connection between two running members, as a proxy or a firewall can. Both are notified, and reconnect
   * after 20 ms unless their link is cut. Members without an `onMemberConnection` handler are unaffected.
   */
  reset(left: SimulatedProcess, right: SimulatedProcess): void {
    for (const [from, to] of [
      [left, right],
      [right, left],
    ] as const) {
      const [sender, receiver] = [from.incarnation, to.incarnation]
      if (sender === undefined || receiver?.onMemberConnection === undefined) continue
      const link = this.#link(from, to)
      this.#discardUnsent(from, to)
      link.redialAtUs = this.#world.nowUs + REDIAL_US
      const delayUs = this.#notifyMemberLost(receiver, from)
      this.#world.schedule('disconnect', receiver, delayUs + REDIAL_US, () => {
        if (!sender.isDead && !link.isCut) reconnect(receiver, from.nodeId)
      })
    }
  }

  /** Heals every link. */
  heal(): void {
    for (const link of this.#links.values()) {
      link.isCut = false
      link.cloggedUntilUs = 0
    }
    this.#cuts = 0
  }

  isCut(from: SimulatedProcess, to: SimulatedProcess): boolean {
    return this.#isCut(from, to)
  }

  // The methods below implement a runtime's `Network`.

  /** @internal */
  send(from: Incarnation, to: Endpoint, message: Uint8Array): SendOutcome {
    if (message.length > MESSAGE_BYTES_MAX) {
      throw new DureError(
        'protocol',
        `cannot send a message of ${message.length} bytes: the limit is ${MESSAGE_BYTES_MAX}`,
      )
    }
    if (to <= NODE_ID_MAX) {
      const target = this.#world.member(to)?.incarnation
      if (target === undefined || target === from || !knows(from, to)) return 'unreachable'
      return this.#transmit(from, target, endpoint(from.process.nodeId), undefined, message)
    }
    const served = from.connections.get(to)
    if (served !== undefined) {
      return this.#transmit(from, served.client, served.clientEndpoint, served, message)
    }
    const link = from.clientLinks.get(to)
    return link === undefined ? 'unreachable' : this.#sendAsClient(from, link, message)
  }

  #sendAsClient(from: Incarnation, link: ClientLink, message: Uint8Array): SendOutcome {
    let connection = link.connection
    if (connection === undefined) {
      if (link.retryAtUs > this.#world.nowUs) return 'unreachable'
      const process = this.#world.member(link.nodeId)
      const server = process?.incarnation
      if (process === undefined || server === undefined) {
        link.retryAtUs = this.#world.nowUs + REDIAL_US
        this.#notifyDisconnect(from, link.endpoint, process)
        return 'accepted'
      }
      connection = {
        client: from,
        clientEndpoint: link.endpoint,
        server,
        serverEndpoint: endpoint(server.nextEndpoint++),
        isOpen: true,
      }
      link.connection = connection
      server.connections.set(connection.serverEndpoint, connection)
    }
    return this.#transmit(from, connection.server, connection.serverEndpoint, connection, message)
  }

  /** @internal */
  connect(from: Incarnation, address: string): Endpoint {
    const found = /^node\/(\d+)$/.exec(address)
    if (found === null) {
      throw new DureError(
        'invalid',
        `cannot use the address ${JSON.stringify(address)} in a simulation: give node/<id>, for example node/1`,
      )
    }
    const id = endpoint(from.nextEndpoint++)
    if (!from.isDead) {
      from.clientLinks.set(id, {
        endpoint: id,
        nodeId: Number(found[1]),
        connection: undefined,
        retryAtUs: 0,
      })
    }
    return id
  }

  /** @internal */
  disconnect(from: Incarnation, id: Endpoint): void {
    const link = from.clientLinks.get(id)
    from.clientLinks.delete(id)
    const connection = link?.connection ?? from.connections.get(id)
    if (connection !== undefined) this.#close(connection, from)
  }

  /** @internal */
  isReachable(from: Incarnation, id: Endpoint): boolean {
    if (id > NODE_ID_MAX) {
      return from.connections.has(id) || from.clientLinks.get(id)?.connection !== undefined
    }
    const target = this.#world.member(id)
    if (target === undefined || target.incarnation === from || !target.isRunning) return false
    if (!knows(from, id)) return false
    return !this.#isCut(from.process, target) && !this.#isCut(target, from.process)
  }

  /** @internal Closes the connections of a crashed process, and notifies their other ends. */
  hangUp(dead: Incarnation): void {
    for (const other of this.#world.processes) {
      other.incarnation?.heardFrom.delete(dead.process.nodeId)
      this.#discardUnsent(dead.process, other)
      this.#discardUnsent(other, dead.process)
    }
    for (const connection of dead.connections.values()) this.#close(connection, dead)
    for (const link of dead.clientLinks.values()) {
      if (link.connection !== undefined) this.#close(link.connection, dead)
    }
    if (dead.outputLost || dead.process.nodeId === 0) return
    for (const { incarnation } of this.#world.processes) {
      if (incarnation?.onMemberConnection === undefined || this.#isCut(dead.process, incarnation.process))
        continue
      this.#notifyMemberLost(incarnation, dead.process)
    }
  }

  /**
   * Tells the process `to` that a member's connection has closed. As in TCP, the notification arrives after the
   * messages in flight. Returns its delay.
   */
  #notifyMemberLost(to: Incarnation, member: ProcessIdentity): number {
    const link = this.#link(member, to.process)
    const delayUs = Math.max(
      link.delayUs,
      Math.max(link.lastArrivalUs, link.cloggedUntilUs) - this.#world.nowUs,
    )
    this.#world.schedule('disconnect', to, delayUs, () => {
      if (to.lostMembers.has(member.nodeId)) return
      this.#world.record('disconnect', to.process.number)
      to.lostMembers.add(member.nodeId)
      to.onMemberConnection?.(endpoint(member.nodeId), false)
    })
    return delayUs
  }

  #close(connection: Connection, by: Incarnation): void {
    if (!connection.isOpen) return
    connection.isOpen = false
    const { client, server } = connection
    this.#discardUnsent(client.process, server.process, connection)
    this.#discardUnsent(server.process, client.process, connection)
    server.connections.delete(connection.serverEndpoint)
    const link = client.clientLinks.get(connection.clientEndpoint)
    if (link?.connection === connection) link.connection = undefined
    if (by === server) this.#notifyDisconnect(client, connection.clientEndpoint, server.process)
    else this.#notifyDisconnect(server, connection.serverEndpoint, client.process)
  }

  /** Empties the send queue of a connection that has ended, so that its successor does not wait behind it. */
  #discardUnsent(from: ProcessIdentity, to: ProcessIdentity, connection?: Connection): void {
    const link = this.#links.get(linkKey(from, to))
    const { nowUs } = this.#world
    if (link?.queue?.discard(nowUs, connection)) link.lastArrivalUs = nowUs + link.delayUs
  }

  #notifyDisconnect(to: Incarnation, from: Endpoint, process: ProcessIdentity | undefined): void {
    if (to.isDead) return
    const delayUs = process === undefined ? 100 : this.#link(process, to.process).delayUs
    this.#world.schedule('disconnect', to, delayUs, () => {
      this.#world.record('disconnect', to.process.number)
      to.onDisconnect?.(from)
    })
  }

  #transmit(
    from: Incarnation,
    to: Incarnation,
    sender: Endpoint,
    connection: Connection | undefined,
    message: Uint8Array,
  ): SendOutcome {
    const size = message.length
    const queued = to.inboundBytes[from.process.number] ?? 0
    if (queued > 0 && queued + size > QUEUE_BYTES_MAX) return 'full'
    const link = this.#link(from.process, to.process)
    if (link.isCut || this.#world.nowUs < link.redialAtUs) return 'accepted'
    const faults = this.#world.faults.network
    if (link.random.chance(faults.lossProbability)) return 'accepted'
    const check = checksum(message)
    const copies = link.random.chance(faults.duplicateProbability) ? 2 : 1
    const { nowUs } = this.#world
    const leavesAtUs = link.queue?.leavesAtUs(nowUs, size) ?? nowUs
    let isDiscarded = false
    link.queue?.push(nowUs, {
      connection,
      leavesAtUs,
      discard: () => {
        isDiscarded = true
        to.inboundBytes[from.process.number]! -= size * copies
      },
    })
    link.sentBytes += size
    for (let copy = 0; copy < copies; copy++) {
      to.inboundBytes[from.process.number] = (to.inboundBytes[from.process.number] ?? 0) + size
      this.#world.schedule('message', to, this.#delayUs(link, leavesAtUs), () => {
        if (isDiscarded) return
        to.inboundBytes[from.process.number]! -= size
        if (link.isCut || (from.isDead && from.outputLost)) return
        if (connection !== undefined && !connection.isOpen) return
        // Check that the sender has not modified the message. This avoids `assert`, so that the error text is built
        // only on failure.
        if (checksum(message) !== check) {
          throw new AssertionError(`${from.process.name} left the bytes of a message alone after sending it`)
        }
        this.#world.recordMessage(to.process.number, from.process.number, check, message)
        if (connection === undefined) {
          to.heardFrom.add(from.process.nodeId)
          if (to.lostMembers.size > 0) reconnect(to, from.process.nodeId)
        }
        // Deliver a copy, so that two processes never share memory.
        to.onMessage?.(sender, this.#slab.copy(message))
      })
    }
    return 'accepted'
  }

  #delayUs(link: Link, leavesAtUs: number): number {
    const faults = this.#world.faults.network
    const now = this.#world.nowUs
    // The random number is squared below, so that the jitter is usually small and occasionally large.
    const luck = link.random.next()
    let arrival = leavesAtUs + link.delayUs + Math.ceil(luck * luck * faults.jitterMs * 1_000)
    if (link.random.chance(faults.reorderProbability)) {
      arrival += Math.ceil(link.random.next() * faults.reorderMs * 1_000)
    } else if (faults.reorderProbability === 0) {
      arrival = Math.max(arrival, link.lastArrivalUs)
    }
    arrival = Math.max(arrival, link.cloggedUntilUs)
    if (arrival > link.lastArrivalUs) link.lastArrivalUs = arrival
    return arrival - now
  }

  #isCut(from: ProcessIdentity, to: ProcessIdentity): boolean {
    return this.#cuts > 0 && this.#link(from, to).isCut
  }

  #setCut(from: SimulatedProcess, to: SimulatedProcess, isCut: boolean): void {
    const link = this.#link(from, to)
    if (link.isCut === isCut) return
    link.isCut = isCut
    this.#cuts += isCut ? 1 : -1
  }

  #link(from: ProcessIdentity, to: ProcessIdentity): Link {
    const key = linkKey(from, to)
    let link = this.#links.get(key)
    if (link === undefined) {
      const random = this.#random.fork(`${from.name} to ${to.name}`)
      const { min, max } = this.#world.faults.network.delayMs
      const delayUs = Math.max(1, Math.round(random.between(min, max) * 1_000))
      const queue = drawSendQueue(random, this.#world.faults.network.bandwidthBytesPerSecond)
      link = {
        delayUs,
        random,
        isCut: false,
        redialAtUs: 0,
        cloggedUntilUs: 0,
        lastArrivalUs: 0,
        queue,
        sentBytes: 0,
      }
      this.#links.set(key, link)
    }
    return link
  }
}

function linkKey(from: ProcessIdentity, to: ProcessIdentity): number {
  return from.number * 65_536 + to.number
}

function drawSendQueue(random: SeededRandom, bandwidth: Span | undefined): SendQueue | undefined {
  // As for every other fault, 0 switches it off.
  if (bandwidth === undefined || bandwidth.max === 0) return undefined
  const bytesPerSecond = random.fork('bandwidth').between(bandwidth.min, bandwidth.max)
  checkBandwidth(bytesPerSecond)
  return new SendQueue(bytesPerSecond)
}

function checkBandwidth(bytesPerSecond: number): void {
  if (bytesPerSecond > 0) return
  throw new DureError(
    'invalid',
    `a link's bandwidth must be above 0 bytes per second; got ${bytesPerSecond}. To stop all messages, cut the link`,
  )
}

function reconnect(to: Incarnation, member: number): void {
  if (to.lostMembers.delete(member)) to.onMemberConnection?.(endpoint(member), true)
}

/** Whether a process can send to `node`: it knows the node's address, or has received a message from the node. */
function knows({ peers, heardFrom }: Incarnation, node: number): boolean {
  if (peers === undefined || heardFrom.has(node)) return true
  return peers.get(node)?.includes(`node/${node}`) ?? false
}
