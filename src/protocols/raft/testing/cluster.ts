import { assert, unreachable } from '../../../foundation/assert.ts'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import type { ArchiveLimits, CatchUpEvent } from '../catch-up-protocol.ts'
import type { RaftConfig } from '../config.ts'
import type { Effect, Role } from '../effect.ts'
import type { RaftEvent } from '../event.ts'
import type { Membership, MembershipChange } from '../membership.ts'
import type { Message } from '../message.ts'
import { Safety } from './safety.ts'
import { applyEntry, emptyTable } from './state-machine.ts'
import { testConfig } from './test-config.ts'
import { TestDisk, TestNode } from './test-node.ts'

export type Answer = Extract<Effect, { type: 'proposed' | 'refused' | 'read' }>

export interface ClusterOptions {
  readonly voters?: number
  readonly config?: Partial<RaftConfig>
  /** If set, the nodes keep compacted entries in their log files for lagging followers. */
  readonly archiveLimits?: ArchiveLimits | undefined
  /** Called with the effects of each step. */
  readonly observe?: (node: TestNode, event: RaftEvent | CatchUpEvent, effects: readonly Effect[]) => void
}

/**
 * An in-memory cluster of Raft nodes, in which the test controls the network, the disks and the clock. The safety
 * invariants are checked after every step.
 */
export class Cluster {
  readonly nodes = new Map<NodeId, TestNode>()
  readonly network: Message[] = []
  readonly answers = new Map<number, Answer>()
  readonly safety = new Safety(this.nodes)
  nowMs = 0
  #token = 0
  readonly #options: ClusterOptions
  readonly #founders: readonly NodeId[]

  constructor(options: ClusterOptions = {}) {
    this.#options = options
    this.#founders = Array.from({ length: options.voters ?? 3 }, (_, i) => nodeId(i + 1))
    for (const id of this.#founders) this.add(id)
  }

  /**
   * Adds a node with an empty log. Even a node that joins later is given the group's initial voters, because the log
   * records only changes to that set.
   */
  add(id: NodeId, voters: readonly NodeId[] = this.#founders, config: Partial<RaftConfig> = {}): TestNode {
    // By default each node has its own fixed election timeout. A test can pass `random` to randomize it.
    const random = () => (id - 1) / 16
    const disk = new TestDisk(emptyTable(membershipOf(voters)))
    const node = new TestNode({ ...testConfig, random, ...this.#options.config, ...config, id }, disk)
    this.nodes.set(id, node)
    this.step(id, { type: 'tick', nowMs: this.nowMs })
    return node
  }

  node(id: number): TestNode {
    const node = this.nodes.get(nodeId(id))
    assert(node !== undefined, 'the node that a test names exists')
    return node
  }

  /** The leader of the highest term. */
  get leader(): TestNode | undefined {
    let found: TestNode | undefined
    for (const node of this.nodes.values()) {
      if (node.isUp && node.raft.role === 'leader' && node.raft.term >= (found?.raft.term ?? 0)) found = node
    }
    return found
  }

  roles(): readonly Role[] {
    return [...this.nodes.values()].map((node) => node.raft.role)
  }

  step(id: number, event: RaftEvent | CatchUpEvent): readonly Effect[] {
    const node = this.node(id)
    if (!node.isUp) return []
    const before = this.safety.before(node)
    const effects: Effect[] = []
    for (const effect of node.raft.stepWithCatchUp(event)) {
      if (effect.type === 'retain' || effect.type === 'read-archive') node.archive.carryOut(effect)
      else if (effect.type !== 'await-window') effects.push(effect)
    }
    for (const effect of effects) this.#carryOut(node, effect)
    this.safety.after(node, before, effects)
    this.#options.observe?.(node, event, effects)
    return effects
  }

  tick(id: number): readonly Effect[] {
    return this.step(id, { type: 'tick', nowMs: this.nowMs })
  }

  /** Advances time and ticks every node whose deadline has passed, except a paused one. */
  advance(byMs: number, paused?: NodeId): void {
    this.nowMs += byMs
    for (const node of this.nodes.values()) {
      if (node.isUp && node.id !== paused && node.deadlineMs <= this.nowMs) this.tick(node.id)
    }
  }

  propose(id: number, ...commands: readonly Uint8Array[]): number {
    const token = ++this.#token
    this.step(id, { type: 'propose', nowMs: this.nowMs, token, commands })
    return token
  }

  read(id: number): number {
    const token = ++this.#token
    this.safety.readBegins(token)
    this.step(id, { type: 'read', nowMs: this.nowMs, token })
    return token
  }

  change(id: number, change: MembershipChange): number {
    const token = ++this.#token
    this.step(id, { type: 'change-membership', nowMs: this.nowMs, token, change })
    return token
  }

  transfer(from: number, to: number): void {
    this.step(from, { type: 'transfer-leadership', nowMs: this.nowMs, to: nodeId(to) })
  }

  compact(id: number, keepBytes = 0): void {
    const node = this.node(id)
    node.flushTable()
    const limits = this.#options.archiveLimits
    const event = { nowMs: this.nowMs, index: node.disk.table.index, keepBytes }
    const before = node.raft.entriesAfter(node.raft.base)
    this.step(
      id,
      limits === undefined ? { ...event, type: 'compact' } : { ...event, type: 'archive', limits },
    )
    node.archive.compacted(before.filter(({ index }) => index <= node.raft.base.index))
  }

  persist(id: number, count?: number): void {
    const answer = this.node(id).writeLog(this.nowMs, count)
    if (answer !== undefined) this.step(id, answer)
  }

  workOnTable(id: number): boolean {
    const node = this.node(id)
    const answer = node.archive.read(this.nowMs) ?? node.workOnTable(this.nowMs)
    if (answer === undefined) return false
    if (answer.type === 'snapshot-installed') this.safety.applied(node)
    this.step(id, answer)
    return true
  }

  /** Delivers the message at this index of `network`. */
  deliverAt(position: number): void {
    const [message] = this.network.splice(position, 1)
    if (message === undefined || !this.nodes.has(message.to)) return
    this.step(message.to, { type: 'message', nowMs: this.nowMs, message })
  }

  /**
   * Delivers messages and completes disk work until nothing is left. Messages for which `loses` is true are dropped.
   */
  settle(loses: (message: Message) => boolean = () => false): void {
    for (let rounds = 0; rounds < 10_000; rounds++) {
      let busy = false
      while (this.network.length > 0) {
        busy = true
        if (loses(this.network[0]!)) this.network.shift()
        else this.deliverAt(0)
      }
      for (const node of this.nodes.values()) {
        if (!node.isUp) continue
        if (node.logWrites.length > 0) busy = true
        this.persist(node.id)
        while (this.workOnTable(node.id)) busy = true
      }
      if (!busy) return
    }
    throw new Error('the cluster does not come to rest')
  }

  /** Advances time for one node only, until it campaigns. */
  stand(id: number): void {
    const node = this.node(id)
    this.nowMs += 2 * testConfig.electionTimeoutMs
    for (let ticks = 0; ticks < 5; ticks++) {
      this.tick(id)
      if (node.raft.role !== 'follower') return
      this.nowMs = Math.max(this.nowMs, node.deadlineMs)
    }
  }

  /** Makes a node campaign, and then delivers messages and completes disk writes until the cluster is idle. */
  elect(id: number): void {
    this.stand(id)
    this.settle()
    assert(this.leader?.id === id, 'the node that was to be elected leads')
  }

  /** Advances time in steps. After each step, delivers messages and completes disk writes until the cluster is idle. */
  run(forMs: number, loses?: (message: Message) => boolean): void {
    for (const end = this.nowMs + forMs; this.nowMs < end;) {
      this.advance(10)
      this.settle(loses)
    }
  }

  crash(id: number, written = 0): void {
    this.node(id).crash(written)
  }

  restart(id: number): void {
    const node = this.node(id)
    node.restart()
    this.tick(id)
  }

  #carryOut(node: TestNode, effect: Effect): void {
    switch (effect.type) {
      case 'send':
        this.network.push(effect.message)
        return
      case 'persist':
      case 'compacted':
        node.logWrites.push(effect)
        return
      case 'apply':
        for (const entry of effect.entries) {
          assert(entry.index === node.table.index + 1, 'entries are applied in order, each once')
          node.table = applyEntry(node.table, entry, node.raft.membership)
          this.safety.applied(node)
        }
        return
      case 'proposed':
      case 'refused':
      case 'read':
        assert(!this.answers.has(effect.token), 'a request is answered once')
        this.answers.set(effect.token, effect)
        return
      case 'deadline':
        node.deadlineMs = effect.atMs
        return
      case 'read-snapshot':
      case 'write-snapshot':
      case 'install-snapshot':
        node.tableWork.push(effect)
        return
      case 'snapshot-done':
        node.snapshotDone(effect.to)
        return
      case 'role':
      case 'membership':
        return
      default:
        unreachable(effect)
    }
  }
}

export const membershipOf = (voters: readonly NodeId[]): Membership => ({
  voters,
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
})
