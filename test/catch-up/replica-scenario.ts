import type { Dure } from '../../src/app/dure.ts'
import type { NodeOverview } from '../../src/cli/cluster/overview.ts'
import { statusExitCode } from '../../src/cli/cluster/status-command.ts'
import { exitCodes } from '../../src/cli/exit-code.ts'
import { MembersClient } from '../../src/cluster/client/members-client.ts'
import { RemoteTransport } from '../../src/cluster/client/remote/remote-transport.ts'
import { notReadyBecause } from '../../src/cluster/node/membership/readiness.ts'
import { groupId, nodeId } from '../../src/foundation/ids.ts'
import { addressOf, type SimulatedNodes } from '../../src/proof/operations/simulated-nodes.ts'
import { type Backlog, bytesOf, latestBytesOf, type Write } from './backlog.ts'
import { historyBytes, historyBytesMax, SnapshotTally } from './replica-bill.ts'
import { checkClaim, checkSettles } from './report-oracle.ts'
import type { SlowWorld } from './slow-world.ts'
import { Writer } from './writer.ts'

type Settings = Parameters<Dure['createKeyspace']>[1] | undefined

/** The keyspaces of each scenario. */
export const KEYSPACES = {
  ordinary: [undefined],
  split: [{ split: 'ring', partitions: 4 }],
  primary: [{ copy: 'primary', acknowledge: 2 }],
  leaderless: [{ conflicts: 'newest' }],
  'many primary': Array.from({ length: 12 }, () => ({ copy: 'primary', acknowledge: 2 }) as const),
} as const satisfies Record<string, readonly Settings[]>
export type Kind = keyof typeof KEYSPACES

/** A `restarted` node has missed some writes. A `new` one replaces it, and has no data. */
export const ARRIVALS = ['restarted', 'new'] as const
export type Arrival = (typeof ARRIVALS)[number]

const HEALTHY = [1, 2]
const call = { timeoutMs: 600_000 }
/** Heartbeats, probes and gossip. */
const IDLE_BYTES_PER_SECOND = 20_000
/** A replica has caught up when it lacks only writes that are younger than this. */
const IN_FLIGHT_MS = 500
const DISK_BYTES = 2 ** 40
const WRITE_MS_MAX = 2_000

/** One of three nodes catches up over a slow path, while writes continue. Every node has a replica of every key. */
export class ReplicaScenario {
  readonly #world: SlowWorld
  readonly #kind: Kind
  readonly #arrival: Arrival
  /** The node that catches up. */
  readonly #late: number
  readonly #snapshots = new SnapshotTally()
  readonly #nodes: SimulatedNodes
  readonly #writers: readonly Writer[]
  readonly #members: MembersClient
  #peakBytes = 0
  readonly plan

  constructor(world: SlowWorld, kind: Kind, arrival: Arrival) {
    this.#world = world
    this.#kind = kind
    this.#arrival = arrival
    this.#late = arrival === 'new' ? 4 : 3
    this.#nodes = world.cluster([...HEALTHY, 3], this.#snapshots)
    const retainedBytes = world.limits.flushLogBytesMax + world.limits.logKeepBytes
    const isShortAbsence = world.random.chance(0.15)
    const hasBurst = world.random.chance(0.5) && !isShortAbsence
    this.plan = {
      ...world.drawPath(),
      valueBytes: world.draw(retainedBytes / 1_000, retainedBytes / 100),
      storeBytes: world.draw(retainedBytes, 3 * retainedBytes),
      missedBytes: isShortAbsence
        ? world.limits.logKeepBytes / 4
        : world.draw(retainedBytes / 2, 6 * retainedBytes),
      /** Written at full speed when the first snapshot begins. */
      burstBytes: hasBurst ? world.draw(retainedBytes, 6 * retainedBytes) : 0,
      /** The share of the path that the continuing writes need. */
      load: world.random.between(0.05, 0.5),
    }
    const { storeBytes, valueBytes } = this.plan
    const { runtime } = world.spawn()
    this.#members = new MembersClient(runtime, new RemoteTransport(runtime, HEALTHY.map(addressOf)))
    const application = world.connect(HEALTHY)
    const keyCount = Math.ceil(storeBytes / valueBytes / KEYSPACES[kind].length)
    this.#writers = KEYSPACES[kind].map(
      (_, i) => new Writer(world, application, { keyspace: `data-${i}`, keyCount, valueBytes }),
    )
  }

  async play(): Promise<void> {
    const world = this.#world
    await this.#prepare()
    world.keepSampling(() => this.#measureMemory())
    await this.#nodes.stop(3, world.random.pick(['close', 'kill'] as const))
    const absentSinceMs = this.#arrival === 'new' ? 0 : world.nowMs
    await this.#burst(this.plan.missedBytes)
    await world.sleep(world.draw(1_000, 15_000))

    const peers = HEALTHY.map((id) => world.machine(id))
    for (const peer of peers) world.limit(peer, world.machine(this.#late), this.plan.bytesPerSecond)
    const transferredBytes = world.meter(world.machine(this.#late), peers)
    const startMs = world.nowMs
    this.#snapshots.begin(this.#late)
    await this.#startLateNode()
    const replacing = this.#arrival === 'new' ? this.#replaceOldNode() : undefined
    const backlogs = this.#writers.map((writer) => writer.backlogOf(this.#nodes, this.#late))
    const missed = this.#writers.map(({ writes }) =>
      writes.filter(({ acknowledgedAtMs }) => acknowledgedAtMs > absentSinceMs),
    )
    this.#checkReports(backlogs)

    const loadEnd = new AbortController()
    const rate = (this.plan.load * this.plan.bytesPerSecond) / this.#writers.length
    const load = Promise.all(this.#writers.map((writer) => writer.keepWriting(rate, loadEnd.signal)))
    await this.#burstDuringSnapshot(backlogs, startMs)
    const isCaughtUp = (): boolean => backlogs.every(({ sinceMs }) => sinceMs > world.nowMs - IN_FLIGHT_MS)
    // A flooded path has failed already, and would take minutes to simulate.
    const isFlooded = (): boolean => transferredBytes() > 2 * this.#transferBytesMax(missed, startMs)
    await world.expectWithin(this.#catchUpMsMax, 'the replica catches up', () => isCaughtUp() || isFlooded())
    const bytesMax = this.#transferBytesMax(missed, startMs)
    world.findings.atMost('bill', 'a replica receives the bytes that it missed', transferredBytes(), bytesMax)

    if (isCaughtUp()) {
      await replacing
      await Promise.all([
        checkSettles(world, 'a node that has caught up is ready', () => this.#isReady),
        checkSettles(world, 'a keyspace that has caught up is healthy', () => this.#isHealthy),
      ])
    }
    loadEnd.abort()
    await load
    this.#snapshots.check(world.findings)
    const hasFurtherGroups = this.#kind !== 'ordinary' && this.#kind !== 'leaderless'
    const memoryMax = historyBytesMax(world.limits, hasFurtherGroups)
    world.findings.atMost('bill', "a node's memory is bounded", this.#peakBytes, memoryMax)
    const slowestMs = Math.max(...this.#writers.map((writer) => writer.slowestMs))
    world.findings.atMost('bill', 'new writes do not wait for a replica', slowestMs, WRITE_MS_MAX)
  }

  async #prepare(): Promise<void> {
    const world = this.#world
    this.#nodes.wipe(this.#late)
    for (const id of HEALTHY) world.separate(world.machine(id), world.machine(this.#late), this.plan)
    await this.#nodes.startAll('initialize')
    for (const id of HEALTHY) this.#reportDiskSpace(id)
    const { dure } = world.connect(HEALTHY)
    for (const [i, settings] of KEYSPACES[this.#kind].entries())
      if (settings !== undefined) await dure.createKeyspace(`data-${i}`, settings, call)
    await Promise.all(this.#writers.map((writer) => writer.fill()))
    const backlogs = this.#writers.map((writer) => writer.backlogOf(this.#nodes, 3))
    await world.expectWithin(
      60_000,
      'the cluster starts',
      () => this.#isHealthy && backlogs.every(({ sinceMs }) => sinceMs > world.nowMs),
    )
  }

  /** A leader chooses between its log files and a snapshot by the size of its tables, which simulated ones do not report. */
  #reportDiskSpace(node: number): void {
    const space = { tablesBytes: this.plan.storeBytes, freeBytes: DISK_BYTES, sizeBytes: DISK_BYTES }
    Object.assign(this.#nodes.tablesOf(node).get(groupId(0))!, { diskSpace: () => space })
  }

  async #startLateNode(): Promise<void> {
    const late = nodeId(this.#late)
    if (this.#arrival === 'restarted') return this.#nodes.start(late)
    await this.#members.add({ node: late, peerAddress: addressOf(late) }, call)
    this.#nodes.members = [...HEALTHY, late].map(nodeId)
    await this.#nodes.start(late, 'join')
  }

  /** Promotes the new node as soon as the cluster agrees to that, and removes the stopped one. */
  async #replaceOldNode(): Promise<void> {
    try {
      await this.#members.promote(this.#late, call)
      await this.#members.remove(3, { ...call, force: true })
    } catch (error) {
      this.#world.findings.add('liveness', 'a node is replaced', String(error))
    }
  }

  #measureMemory(): void {
    this.#peakBytes = Math.max(this.#peakBytes, ...this.#nodes.running.map(historyBytes))
  }

  /** What the path may have carried since the catch-up began. `missed` has the missed writes of each keyspace. */
  #transferBytesMax(missed: readonly (readonly Write[])[], startMs: number): number {
    const written = this.#writers.flatMap(({ writes }) => writes)
    const newBytes = bytesOf(written.filter(({ acknowledgedAtMs }) => acknowledgedAtMs > startMs))
    const idleBytes = (IDLE_BYTES_PER_SECOND * (this.#world.nowMs - startMs)) / 1_000
    // A leaderless row can arrive as a hint, and from each of the other replicas.
    if (this.#kind === 'leaderless') return 3 * (sum(missed.map(latestBytesOf)) + newBytes) + idleBytes
    const logBytes = this.#arrival === 'new' ? 0 : bytesOf(missed.flat())
    const mayNeedSnapshot = this.#arrival === 'new' || logBytes > this.#world.limits.logKeepBytes / 2
    return 1.5 * (Math.max(logBytes, mayNeedSnapshot ? this.#snapshotBytesMax : 0) + newBytes) + idleBytes
  }

  #checkReports(backlogs: readonly Backlog[]): void {
    // A new node is ready before the cluster assigns it replicas of keyspaces that are not on every node.
    if (this.#arrival === 'restarted' || this.#kind === 'ordinary')
      checkClaim(this.#world, 'a ready node has caught up', () => this.#isReady, backlogs)
    checkClaim(
      this.#world,
      'every replica of a healthy keyspace has caught up',
      () => this.#isHealthy,
      backlogs,
    )
  }

  /** A burst after the catch-up would begin a second one, for which the node may stay ready and get another snapshot. */
  async #burstDuringSnapshot(backlogs: readonly Backlog[], startMs: number): Promise<void> {
    const world = this.#world
    const isBehind = (): boolean => backlogs.some(({ sinceMs }) => sinceMs < startMs)
    const hasBegun = (): boolean =>
      this.#snapshots.groups.some((group) => group !== 0 || this.#kind === 'ordinary')
    while (!hasBegun() && isBehind() && world.nowMs < startMs + 5_000) await world.sleep(10)
    if (isBehind()) await this.#burst(this.plan.burstBytes)
  }

  async #burst(sizeBytes: number): Promise<void> {
    await Promise.all(this.#writers.map((writer) => writer.burst(sizeBytes / this.#writers.length)))
  }

  /** What `/readyz` of the late node reports. */
  get #isReady(): boolean {
    const node = this.#nodes.running.find(({ nodeId }) => nodeId === this.#late)
    return node !== undefined && notReadyBecause(node.status) === undefined
  }

  /** Whether `dure status --strict` succeeds. */
  get #isHealthy(): boolean {
    const nodes = this.#nodes.running.map(
      ({ nodeId: node, status }): NodeOverview => ({
        node,
        status,
        process: 'unknown',
        ending: null,
        reason: null,
        lag: null,
      }),
    )
    return statusExitCode(nodes, { strict: true }) === exitCodes.fine
  }

  /** A snapshot has the whole store, and its change feeds. */
  get #snapshotBytesMax(): number {
    const { feedsBytesMax, stateMachine } = this.#world.limits
    return this.plan.storeBytes + (this.#kind === 'ordinary' ? stateMachine.feed.bytesMax : feedsBytesMax)
  }

  /** Four times as long as the path needs for the backlog beside the load, and a minute for timeouts. */
  get #catchUpMsMax(): number {
    const { missedBytes, burstBytes, load, bytesPerSecond } = this.plan
    const backlogBytes = Math.max(missedBytes, this.#snapshotBytesMax) + burstBytes
    return 60_000 + (4_000 * backlogBytes) / ((1 - load) * bytesPerSecond)
  }
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0)
