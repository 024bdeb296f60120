import { sleep } from '../../blocks/core/block-context.ts'
import { QUORUM_REPLICAS_GROUP } from '../../cluster/node/group/startup/recover.ts'
import type { EmbeddedNode } from '../../cluster/node/host/node.ts'
import type { GroupId, NodeId } from '../../foundation/ids.ts'
import { roundRobinZone } from '../../protocols/placement/zones.ts'
import type { Simulation } from '../../runtime/simulated/simulation.ts'
import { isDeleted } from '../operations/keyspace-kinds.ts'
import { SimulatedOperator } from '../operations/simulated-operator.ts'
import { BrokenInvariant } from '../simulation/invariants/invariant.ts'
import { KeyspaceLoad, replicasOf } from './keyspace-load.ts'
import { type LiveNode, missingRedundancy, type Writes } from './missing-redundancy.ts'

const DEAD_AFTER_MS = 2_000
/** The approximate time from a failure to the start of the rebuild. */
const DETECTION_MS = 3_000 + DEAD_AFTER_MS
const HEALING_MS_MAX = 90_000
const POLL_MS = 500
const FLAPS = 3
/** Longer than any election timeout. */
const SLOW_SYNC_MS = { min: 800, max: 1_200 } as const
/** Tombstones expire soon, so that a node can return later than that. */
const storage = { forgetAfterMs: 3_000, compareIntervalMs: 8_000 } as const
/** Fewer heartbeats make a seed cheaper. */
const raft = { heartbeatIntervalMs: 100 } as const
/** The lower rate makes a rebuild last long enough for faults to interrupt it. */
const REBUILD_RATES = [16 << 10, 32 << 20] as const
const failures = ['crashes', 'pauses', 'partitions'] as const

/** Fails nodes and zones of a simulated cluster under load, and issues no command. Rejects with `BrokenInvariant`. */
export class HealingRun {
  readonly load: KeyspaceLoad
  /** What has happened so far. A failure report lists it. */
  readonly steps: string[] = []
  readonly faults = { crashes: 0, pauses: 0, partitions: 0, lostNodes: 0 }
  readonly #world: Simulation
  readonly #operator: SimulatedOperator
  readonly #voterCount: number
  readonly #zones: readonly string[] | undefined

  constructor(world: Simulation, voterCount: number) {
    this.#world = world
    this.#voterCount = voterCount
    this.#zones = this.#pick([undefined, ['a', 'b', 'c']])
    const healing = { deadAfterMs: DEAD_AFTER_MS, rebuildBytesPerSecond: this.#pick(REBUILD_RATES) }
    this.#operator = new SimulatedOperator(world, (node) => ({
      raft,
      storage,
      healing,
      zone: this.#zoneOf(node),
    }))
    this.load = new KeyspaceLoad(this.#operator)
    this.#note(
      `zones: ${this.#zones ?? 'none'}; rebuilds at ${healing.rebuildBytesPerSecond} bytes per second`,
    )
  }

  async play(): Promise<void> {
    await this.#operator.up(this.#voterCount)
    if (this.#pick([true, false])) {
      this.#note(`node ${this.#voterCount + 1} joins as a learner`)
      await this.#operator.addLearner(this.#voterCount + 1)
    }
    await this.load.prepare()
    await this.#untilRedundant()
    await this.#returnLate(this.#anyZone())
    const flapsBefore = this.#pick([1, 2])
    for (const death of [1, 2]) {
      if (death === flapsBefore) await this.#survive(() => this.#flap())
      await this.#survive(() => this.#die())
    }
    await this.#survive(() => this.#electOnSlowDisks())
  }

  async #electOnSlowDisks(): Promise<void> {
    const disks = this.#live.map(({ nodeId }) => this.#world.member(nodeId)!.disk)
    this.#note('all disks are slow')
    for (const disk of disks) disk.setFaults({ syncLatencyMs: SLOW_SYNC_MS })
    await this.#restartLeader()
    await this.#until(() => (this.#leader === undefined ? 'no leader is elected' : undefined))
    for (const disk of disks) disk.setFaults(this.#world.faults.disk)
  }

  /** The nodes stay away until their replicas are rebuilt, keys are deleted, and the tombstones are old. */
  async #returnLate(nodes: readonly number[]): Promise<void> {
    let bringBack: () => Promise<void>
    await this.#survive(async () => {
      bringBack = await this.#fail(nodes)
      await this.#perhapsRestartLeader()
    })
    await sleep(this.#operator.runtime, storage.forgetAfterMs + storage.compareIntervalMs)
    await this.#survive(() => bringBack())
  }

  /** One or two nodes fail repeatedly, and return before, during or after their rebuild. */
  async #flap(): Promise<void> {
    const nodes = [this.#anyNode(), this.#anyNode()]
    for (let i = 0; i < FLAPS; i++) {
      const bringBack = await this.#fail([...new Set([this.#pick(nodes), this.#pick(nodes)])])
      await this.#sleepBetween(DETECTION_MS / 2, DETECTION_MS * 1.5)
      await bringBack()
      await this.#sleepBetween(0, 2 * DEAD_AFTER_MS)
    }
  }

  async #die(): Promise<void> {
    // A pause that never ends is a power loss: the node's connections stay open.
    await this.#fail([this.#anyNode()], this.#pick(['crashes', 'pauses'] as const))
    this.#note('that failure is permanent')
    this.faults.lostNodes++
    await this.#perhapsRestartLeader()
  }

  async #perhapsRestartLeader(): Promise<void> {
    await this.#sleepBetween(DETECTION_MS - 500, DETECTION_MS + 1_500)
    if (this.#pick([false, true])) await this.#restartLeader()
  }

  async #restartLeader(): Promise<void> {
    const leader = this.#leader
    if (leader === undefined) return
    const bringBack = await this.#fail([leader.nodeId], 'crashes')
    await bringBack()
  }

  /** Takes nodes out of service, and returns the function that brings them back. Clients reach both sides of a partition. */
  async #fail(nodes: readonly number[], failure = this.#pick(failures)): Promise<() => Promise<void>> {
    const world = this.#world
    const processes = nodes.map((node) => world.member(node)!)
    this.#note(`${failure}: node ${nodes.join(', ')}`)
    this.faults[failure]++
    this.load.absent = [...this.load.absent, ...nodes]
    if (failure === 'partitions') this.load.cutOffCount = nodes.length
    if (failure === 'crashes') await Promise.all(nodes.map((node) => this.#operator.kill(node)))
    else if (failure === 'pauses') for (const each of processes) each.pause()
    else world.network.partition([processes, this.#live.map(({ nodeId }) => world.member(nodeId)!)])
    return async () => {
      this.#note(`back: node ${nodes.join(', ')}`)
      if (failure === 'crashes') await Promise.all(nodes.map((node) => this.#operator.start(node)))
      else if (failure === 'pauses') for (const each of processes) each.resume()
      else world.network.heal()
      if (failure === 'partitions') this.load.cutOffCount = 0
      this.load.absent = this.load.absent.filter((node) => !nodes.includes(node))
    }
  }

  async #survive(fault: () => Promise<void>): Promise<void> {
    const earlier = this.#leaderlessWrites()
    await this.load.during(async () => {
      await fault()
      await this.#until(() => this.#unfinishedWork())
      // Checked at once, because periodic anti-entropy soon hides a rebuild that skipped rows.
      const missing = missingRedundancy(earlier, this.#liveTables())
      if (missing !== undefined) throw new BrokenInvariant('a finished rebuild has copied every row', missing)
      await this.#untilRedundant()
    })
    this.#note('healed')
    await this.load.verifyAndChange()
    // The next fault must not find a write that only one node has acknowledged.
    await this.#untilRedundant()
  }

  /** The writes that replicated leaderless keyspaces hold now. */
  #leaderlessWrites(): readonly Writes[] {
    return this.load.available
      .filter(({ kind }) => kind.settings?.copy === 'quorum' && replicasOf(kind) > 1)
      .map((ledger) => ({
        kind: ledger.kind,
        acknowledged: ledger.acknowledged.filter((id) => !ledger.isRemoved(id) && !isDeleted(id)),
        isRemoved: () => false,
      }))
  }

  #untilRedundant(): Promise<void> {
    return this.#until(() => this.#unfinishedWork() ?? this.#missingRedundancy())
  }

  async #until(obstacle: () => string | undefined): Promise<void> {
    const deadlineMs = this.#world.nowMs + HEALING_MS_MAX
    while (obstacle() !== undefined) {
      if (this.#world.nowMs > deadlineMs)
        throw new BrokenInvariant(
          'redundancy is restored',
          [...new Set([this.#missingRedundancy(), obstacle()])].filter(Boolean).join('; '),
        )
      await sleep(this.#operator.runtime, POLL_MS)
    }
  }

  /** The cluster's own view, which is necessary but not sufficient. */
  #unfinishedWork(): string | undefined {
    for (const node of this.#live) {
      const unhealed = this.load.unhealedIn(node.status)
      if (unhealed !== undefined) return unhealed
      if (node.leaderlessStatistics.isMoving) return `node ${node.nodeId} is moving leaderless replicas`
    }
    return undefined
  }

  #liveTables(): readonly LiveNode[] {
    return this.#live.map(({ nodeId: id, groups }) => ({
      id,
      zone: this.#zoneOf(id),
      isVoter: groups[0]!.raft.membership.voters.includes(id),
      tables: [...this.#operator.nodes.tablesOf(id)].filter(([group]) => this.#isReplica(id, group)),
    }))
  }

  #missingRedundancy(): string | undefined {
    const nodes = this.#liveTables()
    const voters = nodes.filter(({ isVoter }) => isVoter).length
    const expected = Math.min(this.#voterCount, nodes.length)
    if (voters !== expected) return `${voters} live nodes vote, instead of ${expected}`
    return missingRedundancy(this.load.available, nodes)
  }

  /** A former replica keeps its table for a while, so a table counts only if the group's leader replicates to it. */
  #isReplica(node: NodeId, group: GroupId): boolean {
    if (group === QUORUM_REPLICAS_GROUP) return true
    const leader = this.#live
      .map((each) => (each.group(group) ?? each.primaries.replica(group)?.group)?.raft)
      .find((raft) => raft?.role === 'leader')
    return leader !== undefined && [...leader.membership.voters, ...leader.membership.learners].includes(node)
  }

  get #live(): readonly EmbeddedNode[] {
    return this.#operator.nodes.running.filter(({ nodeId }) => !this.load.absent.includes(nodeId))
  }

  get #leader(): EmbeddedNode | undefined {
    return this.#live.find(({ status }) => status.state === 'leader')
  }

  #anyNode(): number {
    return this.#pick(this.#live).nodeId
  }

  /** The nodes of one zone, or a single node if there are no zones. */
  #anyZone(): readonly number[] {
    const node = this.#anyNode()
    if (this.#zones === undefined) return [node]
    return this.#operator.nodes.members.filter((other) => this.#zoneOf(other) === this.#zoneOf(node))
  }

  #zoneOf(node: number): string | undefined {
    return roundRobinZone(this.#zones, node)
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#world.random.integer(0, items.length - 1)]!
  }

  #sleepBetween(minMs: number, maxMs: number): Promise<void> {
    return sleep(this.#operator.runtime, this.#world.random.integer(minMs, maxMs))
  }

  #note(step: string): void {
    this.steps.push(`${(this.#world.nowMs / 1_000).toFixed(1).padStart(6)} s  ${step}`)
  }
}
