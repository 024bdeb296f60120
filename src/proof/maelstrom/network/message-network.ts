import type { Random } from '../../../runtime/random.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Cut, LinkDisturbance } from '../../chaos/nemesis/cluster-under-test.ts'
import type { Message } from '../protocol/message.ts'
import { drawLatencyMs, type LatencyDistribution } from './latency.ts'
import { MessageCounter, type MessageStatistics } from './message-statistics.ts'

export interface MessageNetworkOptions {
  /**
   * The mean latency of messages between nodes, and between nodes and services. Messages from or to clients are not
   * delayed.
   */
  readonly latencyMs: number
  readonly distribution: LatencyDistribution
  readonly random: Random
  /**
   * Called when a message is sent, and on each delivery. A lost message has no delivery, and a duplicated one has two.
   */
  readonly onMessage?: ((event: 'sent' | 'received', id: number, message: Message) => void) | undefined
}

export type MemberKind = 'node' | 'client' | 'service'

/**
 * Carries messages between nodes, clients and services, with delay, reordering and loss.
 *
 * ```ts
 * const network = new MessageNetwork(runtime, { latencyMs: 10, distribution: 'exponential', random })
 * network.attach('n1', 'node', (message) => child.write(message))
 * network.send({ src: 'c1', dest: 'n1', body: { type: 'read', msg_id: 1 } })
 * ```
 *
 * Faults affect only messages between nodes; clients and services are always reachable. A message in flight
 * is lost if its link is cut at the time it arrives.
 */
export class MessageNetwork {
  readonly #runtime: Runtime
  readonly #options: MessageNetworkOptions
  readonly #members = new Map<string, Member>()
  /** Disconnected clients. Messages to them are dropped without an error. */
  readonly #gone = new Set<string>()
  readonly #counter = new MessageCounter()
  /** For each node, the senders whose messages it does not receive. */
  #cuts = new Map<string, ReadonlySet<string>>()
  #disturbance: LinkDisturbance = {}
  /** The messages that arrive in this event-loop iteration, in send order. */
  #due: Delivery[] = []
  #nextId = 0

  constructor(runtime: Runtime, options: MessageNetworkOptions) {
    this.#runtime = runtime
    this.#options = options
  }

  get statistics(): MessageStatistics {
    return this.#counter.statistics
  }

  attach(name: string, kind: MemberKind, receive: (message: Message) => void): void {
    this.#members.set(name, { kind, receive })
  }

  detach(name: string): void {
    if (this.#members.delete(name)) this.#gone.add(name)
  }

  /** Partitions the network: each cut drops the messages from one node to another. Replaces any previous cuts. */
  cut(cuts: readonly Cut[]): void {
    const deaf = new Map<string, Set<string>>()
    for (const { from, to } of cuts) {
      const to_ = deaf.get(to)
      if (to_ === undefined) deaf.set(to, new Set([from]))
      else to_.add(from)
    }
    this.#cuts = deaf
  }

  disturb(disturbance: LinkDisturbance | undefined): void {
    this.#disturbance = disturbance ?? {}
  }

  /** Whether `name` is a client, including one that has disconnected. */
  isClient(name: string): boolean {
    return this.#gone.has(name) || this.#members.get(name)?.kind === 'client'
  }

  /** Whether a node, client or service of that name is attached to the network, or was attached earlier. */
  knows(name: string): boolean {
    return this.#gone.has(name) || this.#members.has(name)
  }

  /**
   * Sends a message. Returns `'nobody'` if the destination has never existed.
   *
   * `from` is the member that sends the message. It differs from `message.src` if a node forwards a message,
   * and determines the latency and cuts.
   */
  send(message: Message, from: string = message.src): 'sent' | 'nobody' {
    const source = this.#members.get(from)
    const destination = this.#members.get(message.dest)
    if (destination === undefined && !this.#gone.has(message.dest)) return 'nobody'
    const isOfClient = source?.kind === 'client' || destination === undefined || destination.kind === 'client'
    const id = this.#nextId++
    this.#counter.count('sent', isOfClient)
    this.#options.onMessage?.('sent', id, message)
    if (destination === undefined) return 'sent'
    const { random, distribution, latencyMs } = this.#options
    const delivery = { id, message, from, isOfClient }
    if (isOfClient) return this.#deliverAfter(0, delivery)
    const meanMs = drawLatencyMs(distribution, latencyMs, random)
    if (source?.kind !== 'node' || destination.kind !== 'node') return this.#deliverAfter(meanMs, delivery)
    const {
      nodes,
      lossProbability = 0,
      duplicateProbability = 0,
      reorderProbability = 0,
      delayMs = 0,
    } = this.#disturbance
    if (nodes !== undefined && !nodes.includes(from)) return this.#deliverAfter(meanMs, delivery)
    if (lossProbability > 0 && random.next() < lossProbability) return 'sent'
    const isHeldBack = reorderProbability === 0 || random.next() < reorderProbability
    const delayedMs = meanMs + (delayMs > 0 && isHeldBack ? delayMs * (0.5 + random.next()) : 0)
    if (duplicateProbability > 0 && random.next() < duplicateProbability)
      this.#deliverAfter(delayedMs + 20 * random.next(), delivery)
    return this.#deliverAfter(delayedMs, delivery)
  }

  #deliverAfter(delayMs: number, delivery: Delivery): 'sent' {
    if (delayMs > 0) {
      this.#runtime.timer(delayMs, () => this.#deliver(delivery))
    } else {
      this.#due.push(delivery)
      if (this.#due.length === 1) this.#runtime.soon(() => this.#deliverDue())
    }
    return 'sent'
  }

  #deliverDue(): void {
    const due = this.#due
    this.#due = []
    for (const delivery of due) this.#deliver(delivery)
  }

  #deliver({ id, message, from, isOfClient }: Delivery): void {
    const member = this.#members.get(message.dest)
    if (member === undefined || this.#cuts.get(message.dest)?.has(from)) return
    this.#counter.count('received', isOfClient)
    this.#options.onMessage?.('received', id, message)
    member.receive(message)
  }
}

interface Member {
  readonly kind: MemberKind
  readonly receive: (message: Message) => void
}

interface Delivery {
  readonly id: number
  readonly message: Message
  /** The network member that sent or forwarded the message. */
  readonly from: string
  readonly isOfClient: boolean
}
