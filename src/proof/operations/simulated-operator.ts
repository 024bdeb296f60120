import { type BlockRuntime, sleep } from '../../blocks/core/block-context.ts'
import { Client } from '../../cluster/client/client.ts'
import { ClientStore } from '../../cluster/client/client-store.ts'
import { MembersClient } from '../../cluster/client/members-client.ts'
import { readLayout } from '../../cluster/client/partitions/layout.ts'
import { type Cluster, setDrained } from '../../cluster/client/partitions/move-partitions.ts'
import { remoteGuarantees } from '../../cluster/client/remote/connect-remote.ts'
import { RemoteTransport } from '../../cluster/client/remote/remote-transport.ts'
import { chunksOf } from '../../cluster/node/backup/backup-bytes.ts'
import type { BackupSource } from '../../cluster/node/backup/backups.ts'
import {
  type DirectoryReport,
  forceNewCluster,
  inspectDirectory,
} from '../../cluster/node/backup/recovery/force-new-cluster.ts'
import { rankForRecovery } from '../../cluster/node/backup/recovery/incomplete-keyspaces.ts'
import { restoredPositions, seedLog, seedTables } from '../../cluster/node/backup/seed-directory.ts'
import type { BackupHeader } from '../../cluster/storage/snapshot/backup-format.ts'
import { decodeChunk } from '../../cluster/storage/table/chunk-codec.ts'
import type { Row } from '../../cluster/storage/table/table.ts'
import { type NodeId, nodeId } from '../../foundation/ids.ts'
import { replaceNodes } from '../../protocols/partitions/place-partitions.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { Simulation } from '../../runtime/simulated/simulation.ts'
import { BrokenInvariant } from '../simulation/invariants/invariant.ts'
import { pendingPartitionWork } from '../simulation/pending-partition-work.ts'
import type { Named, OperatedCluster } from './operated-cluster.ts'
import { addressOf, type OptionsOfNode, SimulatedNodes } from './simulated-nodes.ts'

const call = { timeoutMs: 60_000 }
/** How long a backup waits for unavailable partitions. An incomplete backup then continues without them. */
const BACKUP_TIMEOUT_MS = 10_000
const POLL_MS = 100
/**
 * Storage settings that flush often and keep little of the log. New nodes must then catch up from snapshots, and
 * restarted nodes must load their state from the flushed tables.
 */
const smallStorage = { flushIntervalMs: 500, logKeepBytes: 4_096 }

/** Runs the operator's commands on a simulated cluster, by calling the same engine functions as the CLI. */
export class SimulatedOperator implements OperatedCluster {
  readonly runtime: BlockRuntime
  readonly #world: Simulation
  readonly #nodes: SimulatedNodes
  #backup: { readonly header: BackupHeader; readonly chunks: readonly (readonly Row[])[] } | undefined

  constructor(world: Simulation, optionsOf: OptionsOfNode = () => ({})) {
    this.#world = world
    this.runtime = timeOf(this.#spawn().runtime)
    const storage = this.#flip() ? smallStorage : {}
    this.#nodes = new SimulatedNodes(world, this.runtime, (node) => {
      const options = optionsOf(node)
      return { ...options, storage: { ...storage, ...options.storage } }
    })
  }

  get nodes(): SimulatedNodes {
    return this.#nodes
  }

  up(nodeCount: number): Promise<void> {
    this.#nodes.members = firstIds(nodeCount)
    return this.#nodes.startAll('initialize')
  }

  async connect() {
    const { runtime, end } = this.#spawn()
    const client = new Client(runtime, this.#transport(runtime))
    return { store: new ClientStore(runtime, client, remoteGuarantees, end), runtime: timeOf(runtime) }
  }

  async addLearner(node: number): Promise<void> {
    await this.#withMembers((members) => members.add({ node, peerAddress: addressOf(node) }, call))
    this.#nodes.members = [...this.#nodes.members, nodeId(node)]
    await this.#nodes.start(nodeId(node), 'join')
  }

  async add(node: number): Promise<void> {
    await this.addLearner(node)
    await this.#withMembers((members) => members.promote(node, call))
  }

  drain(node: number): Promise<void> {
    return this.#withCluster(async (cluster, members) => {
      const isMoving = async () => (await members.drain(node, call))!.moving.length > 0
      await isMoving()
      await setDrained(cluster, nodeId(node), true)
      await this.#until('the keyspaces are handed over', async () => !(await isMoving()))
      await this.#until('the partitions have moved', async () => {
        const { maps, drained, health } = await readLayout(cluster.store, call)
        const isPlanned = [...maps.values()].every(
          (map) => replaceNodes(map, cluster.voters, [], drained, health) === undefined,
        )
        return isPlanned && pendingPartitionWork(this.#nodes.running) === undefined
      })
    })
  }

  undoDrain(node: number): Promise<void> {
    return this.#withCluster(async (cluster, members) => {
      await members.undoDrain(node, call)
      await setDrained(cluster, nodeId(node), false)
    })
  }

  async remove(node: number, force = false): Promise<Named> {
    const { lost } = await this.#withMembers((members) => members.remove(node, { ...call, force }))
    this.#nodes.members = this.#nodes.members.filter((member) => member !== node)
    await this.#nodes.stop(node, 'close')
    return (lost ?? []).map(({ keyspace }) => keyspace)
  }

  kill(node: number): Promise<void> {
    return this.#nodes.stop(node, 'kill')
  }

  /** Restarts a node that was killed. */
  start(node: number): Promise<void> {
    return this.#nodes.start(nodeId(node))
  }

  /** The keys that match the pattern in the durable tables of all members. */
  storedKeys(pattern: RegExp): string[] {
    return this.#nodes.storedKeys().filter((key) => pattern.test(key))
  }

  async replace(dead: number, node: number): Promise<Named> {
    await this.add(node)
    return this.remove(dead).catch((error: Error) => {
      if (!error.message.includes('accept the loss with --force')) throw error
      return this.remove(dead, true)
    })
  }

  async restartRolling(): Promise<void> {
    for (const node of this.#nodes.members) {
      await this.#nodes.stop(node, 'close')
      await this.#nodes.start(node)
      await this.#until('the cluster is healthy again', () => this.#isHealthy())
    }
  }

  async backup(options: { readonly allowIncomplete: boolean }): Promise<Named> {
    const { running } = this.#nodes
    const node = running[this.runtime.random.integer(0, running.length - 1)]!
    const source = await called<BackupSource>((done) => node.backups.open(BACKUP_TIMEOUT_MS, done, options))
    const chunks: Row[][] = []
    for await (const chunk of chunksOf(source)) chunks.push(decodeChunk(chunk))
    this.#backup = { header: source.header, chunks }
    return source.missing.map(({ keyspace }) => keyspace)
  }

  async restore(nodeCount: number): Promise<void> {
    const { header, chunks } = this.#backup!
    await this.#nodes.stopAll('kill')
    const nodes = firstIds(nodeCount)
    const clusterId = this.#newClusterId()
    for (const node of nodes) {
      this.#nodes.wipe(node)
      await this.#nodes.offline(node, async ({ runtime, openTables }) => {
        const places = restoredPositions(header, nodes, node)
        await seedLog(runtime, { clusterId, nodeId: node, places })
        await seedTables(openTables, { header, clusterId, nodes, node }, streamOf(chunks))
      })
    }
    await this.#startCluster(clusterId, nodes)
  }

  async recover(survivors: readonly number[]) {
    await this.#nodes.stopAll('kill')
    const reports: DirectoryReport[] = []
    for (const node of survivors)
      reports.push(
        await this.#nodes.offline(node, (stopped) => called((done) => inspectDirectory(stopped, done))),
      )
    const [best, ...others] = rankForRecovery(reports)
    const node = best!.nodeId
    const newClusterId = this.#newClusterId()
    const report = await this.#nodes.offline(node, (stopped) =>
      called<DirectoryReport>((done) => forceNewCluster({ ...stopped, newClusterId, others }, done)),
    )
    await this.#startCluster(newClusterId, [node])
    return { node, named: report.incompleteKeyspaces.map(({ name }) => name) }
  }

  async restart(): Promise<void> {
    await this.#nodes.stopAll(this.#flip() ? 'close' : 'kill')
    await this.#nodes.startAll()
  }

  /**
   * Whether all running nodes agree on a leader and can reach each other. `dure restart --rolling` waits for the same
   * condition before it restarts the next node.
   */
  #isHealthy(): boolean {
    const statuses = this.#nodes.running.map(({ status }) => status)
    const leader = statuses[0]!.leader_id
    return (
      leader !== null &&
      statuses.every(({ leader_id, unreachable }) => leader_id === leader && unreachable.length === 0)
    )
  }

  async #until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    for (let waitedMs = 0; !(await holds()); waitedMs += POLL_MS) {
      if (waitedMs > call.timeoutMs)
        throw new BrokenInvariant('liveness', `waited ${call.timeoutMs} ms until ${what}`)
      await sleep(this.runtime, POLL_MS)
    }
  }

  #startCluster(clusterId: string, members: readonly NodeId[]): Promise<void> {
    this.#nodes.clusterId = clusterId
    this.#nodes.members = members
    return this.#nodes.startAll()
  }

  async #withCluster(run: (cluster: Cluster, members: MembersClient) => Promise<void>): Promise<void> {
    const { store } = await this.connect()
    await this.#withMembers((members) => run({ store, voters: this.#nodes.members, call }, members))
    await store.close()
  }

  async #withMembers<Result>(run: (members: MembersClient) => Promise<Result>): Promise<Result> {
    const { runtime, end } = this.#spawn()
    const members = new MembersClient(runtime, this.#transport(runtime), end)
    return run(members).finally(() => members.close())
  }

  #spawn(): { readonly runtime: Runtime; readonly end: () => Promise<void> } {
    const process = this.#world.spawn(`client ${this.#world.processes.length}`)
    let runtime: Runtime | undefined
    process.startNow((given) => {
      runtime = given
    })
    // Ends the client's simulated process. The crash is delayed so that the client can finish closing first.
    const end = async (): Promise<void> => void this.#world.after(1_000, () => process.crash())
    return { runtime: runtime!, end }
  }

  #transport(runtime: Runtime): RemoteTransport {
    return new RemoteTransport(runtime, this.#nodes.members.map(addressOf), { pinned: false })
  }

  #newClusterId(): string {
    return `simulated-${this.#world.nowUs}`
  }

  #flip(): boolean {
    return this.runtime.random.next() < 0.5
  }
}

async function* streamOf<Item>(items: readonly Item[]): AsyncGenerator<Item> {
  yield* items
}

const firstIds = (count: number): NodeId[] => Array.from({ length: count }, (_, i) => nodeId(i + 1))

const timeOf = (runtime: Runtime): BlockRuntime => ({
  clock: runtime.clock,
  random: runtime.random,
  timer: (delayMs, fire) => runtime.timer(delayMs, fire),
  name: 'application',
  omitsStacks: true,
})

const called = <Value>(start: (done: (error: Error | undefined, value: Value | undefined) => void) => void) =>
  new Promise<Value>((resolve, reject) =>
    start((error, value) => (error === undefined ? resolve(value as Value) : reject(error))),
  )
