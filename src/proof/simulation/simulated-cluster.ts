import type { NodeObserver } from '../../cluster/node/dispatcher/node-observer.ts'
import type { Group } from '../../cluster/node/group/group.ts'
import { type EmbeddedNode, openNode } from '../../cluster/node/host/node.ts'
import { DurableTables } from '../../cluster/storage/table/memory/durable-tables.ts'
import { MemoryTableStore } from '../../cluster/storage/table/memory/memory-table-store.ts'
import type { TableFaults } from '../../cluster/storage/table/memory/table-faults.ts'
import type { WireChange } from '../../cluster/wire/envelope/change-batch.ts'
import { DureError } from '../../foundation/errors.ts'
import { type GroupId, type LogIndex, type NodeId, nodeId } from '../../foundation/ids.ts'
import { roundRobinZone } from '../../protocols/placement/zones.ts'
import { DiskError } from '../../runtime/disk.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { SimulatedProcess } from '../../runtime/simulated/simulated-process.ts'
import type { Simulation } from '../../runtime/simulated/simulation.ts'
import { BrokenInvariant, type Invariant } from './invariants/invariant.ts'
import type { Scenario } from './scenario.ts'

export interface SimulatedNode {
  readonly id: NodeId
  readonly process: SimulatedProcess
  readonly tables: DurableTables
  /** Set while the node is up and recovered. */
  node: EmbeddedNode | undefined
  /**
   * Whether the node starts empty and receives all state from the cluster. Otherwise it initializes its own state, as
   * the cluster's initial members do.
   */
  readonly joins: boolean
  /** Whether the node has ever opened its data directory. From then on, an empty directory means data loss. */
  hasOpened: boolean
  /** Whether the node's disk was wiped or damaged. Such a node must not start, and no longer belongs to the cluster. */
  lostItsData: boolean
  isReplaced: boolean
  /** The error with which the node refused to start, if it did. */
  refused: DureError | undefined
}

/** The configuration of a cluster, from a `Scenario` or from a single test. */
export interface ClusterPlan extends Pick<Scenario, 'nodeCount' | 'raft' | 'storage'> {
  readonly groupCount?: number
  /** The zones that are assigned to the nodes in turn. */
  readonly zones?: readonly string[] | undefined
  readonly deadAfterMs?: number | undefined
  readonly rebuildBytesPerSecond?: number | undefined
  /**
   * An offset for node ids, which start at this number plus one. It lets a second cluster run in the same simulation.
   */
  readonly idsAfter?: number
  /**
   * The delays and failures of the nodes' table storage. By default they are chosen at random each time a node starts.
   */
  readonly tableFaults?: TableFaults
  /** Whether the randomly chosen storage faults may include failed flushes (default true). */
  readonly tablesFail?: boolean
  /**
   * The protocol version that the initial members run at their first start, to simulate the previous release. A restart
   * upgrades the node.
   */
  readonly firstProtocolVersion?: number | undefined
  /** Wraps a node's runtime, to count or delay its messages. */
  readonly wrapRuntime?: (runtime: Runtime, id: NodeId) => Runtime
  /** Creates hooks for each start of a node. They do not replace the hooks of the invariants. */
  readonly observe?: (runtime: Runtime, node: SimulatedNode) => NodeObserver
}

/** The nodes of a simulated cluster, watched by invariants. */
export class SimulatedCluster {
  readonly #world: Simulation
  readonly #plan: ClusterPlan
  readonly #invariants: readonly Invariant[]
  readonly #nodes: SimulatedNode[] = []
  /** The nodes that run the previous release. */
  readonly #old = new Set<NodeId>()
  readonly #foundedGroups = new Set<GroupId>()
  /**
   * Nodes that were missing from the membership at some point. The cluster may have raised its protocol version without
   * waiting for them to upgrade.
   */
  readonly #leftOut = new Set<NodeId>()

  constructor(world: Simulation, plan: ClusterPlan, invariants: readonly Invariant[]) {
    this.#world = world
    this.#plan = plan
    this.#invariants = invariants
    while (this.#nodes.length < plan.nodeCount) this.#addNode()
    world.onAbort((process, reason) => this.#aborted(process, reason))
  }

  get nodes(): readonly SimulatedNode[] {
    return this.#nodes
  }

  /** The nodes whose data is intact. */
  get alive(): readonly SimulatedNode[] {
    return this.#nodes.filter(({ lostItsData }) => !lostItsData)
  }

  get addresses(): readonly string[] {
    return this.alive.map(({ id }) => `node/${id}`)
  }

  start(): void {
    for (const node of this.nodes) node.process.start((runtime) => this.#main(node, runtime))
  }

  /**
   * Starts an additional node, which waits for the leader to add it to the cluster. By default the node is initialized
   * like the original members, and can become a voter immediately. With `empty`, it starts without any state, and must
   * first join as a learner.
   */
  join(options: { readonly empty?: boolean } = {}): SimulatedNode {
    const node = this.#addNode(options.empty ?? false)
    node.process.start((runtime) => this.#main(node, runtime))
    return node
  }

  #nodeWith(id: NodeId): SimulatedNode {
    return this.#nodes[id - (this.#plan.idsAfter ?? 0) - 1]!
  }

  #addNode(joins = false): SimulatedNode {
    const id = nodeId((this.#plan.idsAfter ?? 0) + this.#nodes.length + 1)
    const node: SimulatedNode = {
      id,
      process: this.#world.spawn(`node ${id}`, { nodeId: id, promises: false }),
      tables: new DurableTables(),
      node: undefined,
      joins,
      hasOpened: false,
      lostItsData: false,
      isReplaced: false,
      refused: undefined,
    }
    this.#nodes.push(node)
    return node
  }

  /** Whether all nodes with intact data are up, recovered, and at the same applied index. */
  get isConverged(): boolean {
    const applied = this.alive.map(({ node }) => node?.groups[0]?.appliedIndex)
    return applied[0] !== undefined && applied.every((index) => index === applied[0])
  }

  #main(simulated: SimulatedNode, given: Runtime): void {
    simulated.node = undefined
    for (const invariant of this.#invariants) invariant.restarted?.(simulated.id)
    const { nodeCount, groupCount = 1, raft, storage, wrapRuntime, firstProtocolVersion } = this.#plan
    const { zones, deadAfterMs, rebuildBytesPerSecond } = this.#plan
    const isOld = this.#startsOld(simulated)
    if (isOld) this.#old.add(simulated.id)
    else this.#old.delete(simulated.id)
    const runtime = wrapRuntime?.(given, simulated.id) ?? given
    const faults = this.#plan.tableFaults ?? drawTableFaults(runtime, this.#plan.tablesFail ?? true)
    openNode(
      runtime,
      {
        clusterId: `simulated${this.#plan.idsAfter ?? ''}`,
        nodeId: simulated.id,
        members: [
          ...this.#nodes.slice(0, nodeCount).map(({ id }) => ({ node: id, address: `node/${id}` })),
          ...(simulated.joins ? [{ node: simulated.id, address: `node/${simulated.id}` }] : []),
        ],
        join: simulated.joins,
        // Allow initialization only at the first start. If the data directory is empty at a later start, the node has
        // lost its data and must refuse to run.
        initialize: !simulated.hasOpened,
        groupCount,
        ...(isOld && { protocolVersion: firstProtocolVersion }),
        openTables: (done) =>
          done(undefined, new MemoryTableStore({ runtime, durable: simulated.tables, faults })),
        raft,
        storage,
        zone: isOld ? undefined : roundRobinZone(zones, simulated.id),
        healing: { deadAfterMs, rebuildBytesPerSecond },
      },
      (error, node) => {
        simulated.refused = error
        simulated.node = node
        if (node !== undefined) {
          simulated.hasOpened = true
          for (const group of node.groups.slice(0, groupCount)) this.#reloaded(simulated.id, group)
        }
        if (error !== undefined) this.#refused(simulated, error, runtime)
      },
      { ...this.#plan.observe?.(runtime, simulated), ...this.#observer(simulated.id) },
    )
  }

  /**
   * Whether the node starts as the previous release. Only original members do, until they are restarted in a founded
   * cluster: the founders of a cluster run one release.
   */
  #startsOld({ id, process }: SimulatedNode): boolean {
    const { nodeCount, groupCount = 1, firstProtocolVersion } = this.#plan
    const isFounded = this.#foundedGroups.size >= groupCount
    return firstProtocolVersion !== undefined && id <= nodeCount && (process.incarnations === 1 || !isFounded)
  }

  #refused(simulated: SimulatedNode, error: DureError, runtime: Runtime): void {
    if (error.cause instanceof BrokenInvariant) throw error.cause
    // A disk error during startup aborts the node, just as one at run time does.
    if (error.cause instanceof DiskError) runtime.abort(error)
    if (simulated.lostItsData && (error.code === 'forgotten' || error.code === 'corrupt')) {
      // Simulates an operator replacing the machine with a new one that has a new id.
      this.#world.after(0, () => simulated.process.retire())
      if (!simulated.isReplaced) this.#world.after(0, () => this.join())
      simulated.isReplaced = true
      return
    }
    throw new BrokenInvariant(
      'a node with intact storage starts',
      `node ${simulated.id} refused: ${error.message}`,
    )
  }

  #aborted(process: SimulatedProcess, reason: Error): void {
    const simulated = this.nodes.find((node) => node.process === process)
    if (simulated !== undefined) simulated.node = undefined
    if (reason instanceof DiskError || reason.cause instanceof DiskError) return
    if (simulated !== undefined && reason instanceof DureError) {
      if (simulated.lostItsData && reason.code === 'corrupt') return
      // This abort is expected: the cluster raised its protocol version while this outdated node was not a member. The
      // node restarts upgraded, as its error message advises.
      if (reason.code === 'data-directory' && this.#old.has(simulated.id) && this.#leftOut.has(simulated.id))
        return
    }
    throw new BrokenInvariant('only a failed disk stops a node', `${process.name} stopped: ${reason.message}`)
  }

  #noteLeftOut(node: NodeId, group: GroupId): void {
    const membership = this.#nodeWith(node).node?.group(group)?.raft.membership
    if (membership === undefined) return
    const { voters, votersOutgoing, learners } = membership
    for (const { id } of this.#nodes) {
      if (![voters, votersOutgoing, learners].some((members) => members.includes(id))) this.#leftOut.add(id)
    }
  }

  #reloaded(node: NodeId, group: Group): void {
    for (const invariant of this.#invariants) invariant.reloaded?.(node, group)
  }

  #hooks<Hook extends keyof Hooks>(name: Hook): readonly Hooks[Hook][] {
    return this.#invariants.flatMap((invariant) => {
      const hook = invariant[name]
      return hook === undefined ? [] : [hook.bind(invariant) as Hooks[Hook]]
    })
  }

  #observer(node: NodeId): NodeObserver {
    // Collect the invariants' hooks in advance for speed, because they are called after every simulated event.
    const stepped = this.#hooks('stepped')
    const sent = this.#hooks('sent')
    const persisted = this.#hooks('persisted')
    const applied = this.#hooks('applied')
    const changed = this.#hooks('changed')
    const installed = this.#hooks('installed')
    return {
      stepped(group, raft) {
        for (let i = 0; i < stepped.length; i++) stepped[i]!(node, group, raft)
      },
      sent(group, message) {
        for (let i = 0; i < sent.length; i++) sent[i]!(node, group, message)
      },
      persisted(group, hardState, entries) {
        for (let i = 0; i < persisted.length; i++) persisted[i]!(node, group, hardState, entries)
      },
      applied: (group, entry, result) => {
        if (entry.kind === 'membership') this.#noteLeftOut(node, group)
        if (entry.kind === 'command') this.#foundedGroups.add(group)
        for (let i = 0; i < applied.length; i++) applied[i]!(node, group, entry, result)
      },
      ...(changed.length > 0 && {
        changed: (group: GroupId, index: LogIndex, changes: readonly WireChange[]) => {
          for (let i = 0; i < changed.length; i++) changed[i]!(node, group, index, changes)
        },
      }),
      hosted: (group) => {
        // Once a partition exists, any node may resolve cross-partition transactions. That code uses promises, so the
        // simulator must run microtasks for all nodes.
        for (const { process } of this.#nodes) process.usesPromises = true
        this.#reloaded(node, group)
      },
      installed: (group, index) => {
        for (let i = 0; i < installed.length; i++) installed[i]!(node, group, index)
        const of = this.#nodeWith(node).node?.group(group)
        if (of !== undefined) this.#reloaded(node, of)
      },
    }
  }
}

type Hooks = Required<Pick<Invariant, 'stepped' | 'sent' | 'persisted' | 'applied' | 'changed' | 'installed'>>

/**
 * Randomly chooses the behaviour of a node's table storage: mostly fast, with occasional stalls and failed flushes. The
 * chunk size is small, so that a snapshot is sent in several chunks.
 */
function drawTableFaults(runtime: Runtime, mayFail: boolean): TableFaults {
  const { random } = runtime
  const chunkBytes = random.integer(64, 2_048)
  const failureProbability = random.next() < 0.2 ? 0.01 : 0
  return {
    delayMs: () => (random.next() < 0.02 ? random.integer(100, 2_000) : 1 + 9 * random.next()),
    flushError: () =>
      random.next() < failureProbability && mayFail
        ? new DiskError('failed', 'table', 'the table cannot be written')
        : undefined,
    chunkBytes,
  }
}
