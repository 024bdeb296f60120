import { unreachable } from '../../foundation/assert.ts'
import type { NodeId } from '../../foundation/ids.ts'
import { type GossipUpdate, GossipUpdates } from './gossip-updates.ts'

export type Liveness = 'alive' | 'suspect' | 'dead'

/**
 * Identifies a ping and its ack. It names both the origin and the target, so a third node can relay either message
 * without keeping state.
 */
interface Probe {
  readonly origin: NodeId
  readonly target: NodeId
  readonly sequence: number
}

/**
 * The kinds of SWIM message. `sync` carries the sender's view of all members, and requests the receiver's view in
 * return.
 */
type Body = { readonly kind: 'ping' | 'ack'; readonly probe: Probe } | { readonly kind: 'news' | 'sync' }

/** Sent between nodes as JSON, so the field names are part of the wire protocol. `rumours` are the gossip updates. */
export type SwimMessage = Body & { readonly from: NodeId; readonly rumours: readonly GossipUpdate[] }

export type SwimEvent =
  /**
   * The host delivers a tick every `TICK_MS`. Timeouts count ticks instead of elapsed time, so they do not expire while
   * this process is paused.
   */
  | { readonly type: 'tick' }
  /** The members of the cluster. Gossip never adds or removes one. */
  | { readonly type: 'members'; readonly members: readonly NodeId[] }
  | { readonly type: 'received'; readonly message: SwimMessage }

export type SwimEffect =
  | { readonly type: 'send'; readonly to: NodeId; readonly message: SwimMessage }
  | { readonly type: 'changed'; readonly node: NodeId; readonly liveness: Liveness }

export const TICK_MS = 200
const PROBE_TICKS = 5
/** Ticks without an ack before other nodes are asked to ping indirectly. */
const DIRECT_TICKS = 2
const RELAYS = 3
const FANOUT = 3
const SYNC_TICKS = 150
/**
 * A suspected node is declared dead after `SUSPICION_TICKS`, and each gossip update is sent `RETRANSMIT_FACTOR` times.
 * With more than 10 members, both are multiplied by log10 of the member count.
 */
const SUSPICION_TICKS = 20
const RETRANSMIT_FACTOR = 6
const LOCAL_HEALTH_MAX = 3

interface Member {
  readonly liveness: Liveness
  readonly incarnation: number
  readonly sinceTick: number
}

/** One node of the SWIM failure detector. See DESIGN.md. */
export class Swim {
  readonly #self: NodeId
  readonly #random: () => number
  #others = new Map<NodeId, Member>()
  readonly #updates = new GossipUpdates()
  #effects: SwimEffect[] = []
  #incarnation = 0
  #tick = 0
  /** Members that were not probed yet in this round. */
  #round: NodeId[] = []
  #pendingProbe: Probe | undefined
  #relayTick = 0
  #probeTick = 0
  #syncTick: number
  /**
   * A score that rises when there are signs that this node itself is slow. A higher score lengthens its probe timeouts.
   */
  #localHealth = 0

  /** `random` is uniform in [0, 1). */
  constructor(self: NodeId, random: () => number) {
    this.#self = self
    this.#random = random
    this.#syncTick = random() * SYNC_TICKS
  }

  /** This node's view of whether each of the other members is alive. */
  get view(): ReadonlyMap<NodeId, { readonly liveness: Liveness }> {
    return this.#others
  }

  step(event: SwimEvent): readonly SwimEffect[] {
    this.#effects = []
    switch (event.type) {
      case 'tick':
        this.#onTick()
        break
      case 'members': {
        const others = event.members.filter((node) => node !== this.#self)
        this.#others = new Map(others.map((node) => [node, this.#others.get(node) ?? newcomer]))
        this.#round = this.#round.filter((node) => this.#others.has(node))
        break
      }
      case 'received':
        this.#receive(event.message)
        break
      default:
        unreachable(event)
    }
    return this.#effects
  }

  #onTick(): void {
    this.#tick++
    const expiredTick = this.#tick - this.#scaled(SUSPICION_TICKS)
    this.#others.forEach(({ liveness, incarnation, sinceTick }, node) => {
      if (liveness === 'suspect' && sinceTick <= expiredTick) this.#set(node, 'dead', incarnation)
    })
    const probe = this.#pendingProbe
    if (probe !== undefined && this.#tick === this.#relayTick) {
      for (const relay of this.#randomLiveMembers(RELAYS, probe.target))
        this.#send(relay, { kind: 'ping', probe })
    }
    if (this.#tick >= this.#probeTick) this.#probeNext()
    if (this.#tick >= this.#syncTick) {
      this.#syncTick += SYNC_TICKS
      for (const node of this.#randomLiveMembers(1)) this.#send(node, { kind: 'sync' }, this.#allKnown())
    }
    if (!this.#updates.isEmpty)
      for (const node of this.#randomLiveMembers(FANOUT)) this.#send(node, { kind: 'news' })
  }

  /**
   * Pings the next member. Dead members are probed too, so that the sides of a network partition find each other again.
   */
  #probeNext(): void {
    const silent = this.#pendingProbe?.target
    if (silent !== undefined && this.#others.get(silent)?.liveness === 'alive') {
      this.#localHealth = Math.min(this.#localHealth + 1, LOCAL_HEALTH_MAX)
      this.#applyUpdate({ ...this.#updateFor(silent), isSuspect: true })
    }
    if (this.#round.length === 0) this.#round = [...this.#others.keys()]
    const [target] = this.#takeRandom(this.#round, 1)
    this.#relayTick = this.#tick + DIRECT_TICKS * (1 + this.#localHealth)
    this.#probeTick = this.#tick + PROBE_TICKS * (1 + this.#localHealth)
    this.#pendingProbe = undefined
    if (target === undefined) return
    this.#pendingProbe = { origin: this.#self, target, sequence: this.#tick }
    this.#send(target, { kind: 'ping', probe: this.#pendingProbe })
  }

  #receive(message: SwimMessage): void {
    const { from } = message
    if (!this.#others.has(from)) return
    for (const update of message.rumours) this.#applyUpdate(update)
    switch (message.kind) {
      case 'ping': {
        const { probe } = message
        if (probe.target === this.#self) return this.#send(from, { kind: 'ack', probe })
        return this.#send(probe.target, { kind: 'ping', probe })
      }
      case 'ack': {
        const { probe } = message
        if (probe.origin !== this.#self) return this.#send(probe.origin, { kind: 'ack', probe })
        if (probe.sequence !== this.#pendingProbe?.sequence) return
        this.#pendingProbe = undefined
        this.#localHealth = Math.max(this.#localHealth - 1, 0)
        return
      }
      case 'sync':
        return this.#send(from, { kind: 'news' }, this.#allKnown())
      case 'news':
        return
    }
  }

  /**
   * Applies a gossip update about a member. A higher incarnation number overrides a lower one, and within one
   * incarnation, "suspected" overrides "alive".
   */
  #applyUpdate(update: GossipUpdate): void {
    const { node, incarnation, isSuspect } = update
    if (node === this.#self) return this.#applyUpdateAboutSelf(update)
    const known = this.#others.get(node)
    if (known === undefined || incarnation < known.incarnation) return
    if (incarnation === known.incarnation && (!isSuspect || known.liveness !== 'alive')) return
    this.#set(node, isSuspect ? 'suspect' : 'alive', incarnation)
    this.#updates.add(update, this.#scaled(RETRANSMIT_FACTOR))
    // The node is reported alive, so cancel any earlier probe of it. That probe's timeout would wrongly make it a
    // suspect again.
    if (!isSuspect && this.#pendingProbe?.target === node) this.#pendingProbe = undefined
  }

  /**
   * Handles gossip about this node, and refutes a suspicion. A node restarts at incarnation 0, and learns its earlier
   * incarnation number from such gossip.
   */
  #applyUpdateAboutSelf({ node, incarnation, isSuspect }: GossipUpdate): void {
    if (incarnation < this.#incarnation) return
    this.#incarnation = isSuspect ? incarnation + 1 : incarnation
    if (!isSuspect) return
    this.#localHealth = Math.min(this.#localHealth + 1, LOCAL_HEALTH_MAX)
    this.#updates.add(this.#updateFor(node), this.#scaled(RETRANSMIT_FACTOR))
  }

  #set(node: NodeId, liveness: Liveness, incarnation: number): void {
    if (this.#others.get(node)?.liveness !== liveness) this.#effects.push({ type: 'changed', node, liveness })
    this.#others.set(node, { liveness, incarnation, sinceTick: this.#tick })
  }

  /**
   * Sends a message with gossip attached. It includes the sender's view of the receiver, so that a suspected node can
   * refute the suspicion at once.
   */
  #send(to: NodeId, body: Body, news?: readonly GossipUpdate[]): void {
    if (!this.#others.has(to)) return
    const updates = [this.#updateFor(this.#self), this.#updateFor(to), ...(news ?? this.#updates.take())]
    this.#effects.push({ type: 'send', to, message: { from: this.#self, rumours: updates, ...body } })
  }

  #updateFor(node: NodeId): GossipUpdate {
    if (node === this.#self) return { node, incarnation: this.#incarnation, isSuspect: false }
    const { incarnation, liveness } = this.#others.get(node)!
    return { node, incarnation, isSuspect: liveness !== 'alive' }
  }

  #allKnown(): GossipUpdate[] {
    return [...this.#others.keys()].map((node) => this.#updateFor(node))
  }

  /** Random members that are not dead. */
  #randomLiveMembers(count: number, except?: NodeId): NodeId[] {
    const nodes: NodeId[] = []
    this.#others.forEach(({ liveness }, node) => {
      if (liveness !== 'dead' && node !== except) nodes.push(node)
    })
    return this.#takeRandom(nodes, count)
  }

  /** Removes random nodes from the list and returns them. */
  #takeRandom(nodes: NodeId[], count: number): NodeId[] {
    const length = Math.min(count, nodes.length)
    return Array.from({ length }, () => nodes.splice(Math.floor(this.#random() * nodes.length), 1)[0]!)
  }

  #scaled(count: number): number {
    return Math.round(count * Math.max(1, Math.log10(this.#others.size + 1)))
  }
}

const newcomer: Member = { liveness: 'alive', incarnation: 0, sinceTick: 0 }
