import { expect } from 'vitest'
import { MessageTally } from '../../../../../proof/simulation/scenarios/testing/message-tally.ts'
import { SimulatedCluster, type SimulatedNode } from '../../../../../proof/simulation/simulated-cluster.ts'
import type { Runtime } from '../../../../../runtime/runtime.ts'
import { Simulation } from '../../../../../runtime/simulated/simulation.ts'
import { Client } from '../../../../client/client.ts'
import { ClientStore } from '../../../../client/client-store.ts'
import { MembersClient } from '../../../../client/members-client.ts'
import { remoteGuarantees } from '../../../../client/remote/connect-remote.ts'
import { RemoteTransport } from '../../../../client/remote/remote-transport.ts'
import { MemoryTableStore } from '../../../../storage/table/memory/memory-table-store.ts'
import { type DirectoryReport, forceNewCluster, inspectDirectory } from '../force-new-cluster.ts'

const tableFaults = { delayMs: () => 30, flushError: () => undefined, chunkBytes: 400 }

/** A simulated cluster that will lose all of its nodes but one. */
export function doomedCluster(nodeCount: number, seed = 1) {
  const world = new Simulation({ seed })
  const messages = new MessageTally()
  const plan = { nodeCount, raft: {}, storage: { segmentBytes: 64 << 10 }, tableFaults }
  const cluster = new SimulatedCluster(world, { ...plan, wrapRuntime: (...of) => messages.watch(...of) }, [])
  let members = cluster.nodes.slice()
  cluster.start()

  const until = async (condition: () => boolean) =>
    expect(await world.runAwaiting(condition, { withinMs: 60_000 })).toBe(true)
  const transport = (runtime: Runtime) =>
    new RemoteTransport(
      runtime,
      members.map(({ id }) => `node/${id}`),
    )

  /** Runs `work` on a simulated client until it finishes, or until `isOver` returns true. */
  async function byClient(
    work: (store: ClientStore, runtime: Runtime) => Promise<unknown>,
    isOver?: () => boolean,
  ) {
    const process = world.spawn('client')
    const runtime = await new Promise<Runtime>((resolve) => process.startNow(resolve))
    const done = work(
      new ClientStore(runtime, new Client(runtime, transport(runtime)), remoteGuarantees),
      runtime,
    )
    let hasEnded = false
    const ended = (): void => void (hasEnded = true)
    done.then(ended, ended)
    await until(isOver ?? (() => hasEnded))
    process.crash()
    if (hasEnded) await done
  }

  async function onStopped(node: SimulatedNode, run: typeof forceNewCluster): Promise<DirectoryReport> {
    let report: DirectoryReport | undefined
    node.process.start((runtime) => {
      const tables = new MemoryTableStore({ runtime, durable: node.tables, faults: tableFaults })
      // A simulated node always uses this cluster ID.
      run(
        { runtime, openTables: (done) => done(undefined, tables), newClusterId: 'simulated' },
        (error, found) => {
          if (error !== undefined) throw error
          report = found
        },
      )
    })
    await until(() => report !== undefined)
    node.process.crash()
    return report!
  }

  function crashAll(): void {
    for (const { process } of cluster.nodes) process.crash()
    messages.lose(undefined)
  }

  function startMembers(): void {
    cluster.start()
    for (const node of cluster.nodes) if (!members.includes(node)) node.process.retire()
  }

  return {
    nodes: cluster.nodes,
    until,
    byClient,
    /** Drops all further messages of this Raft group to the node. */
    deafen: (node: SimulatedNode, id: number) =>
      messages.lose((_from, to, group) => Number(to) === node.id && group === id),
    /** Crashes all nodes, and returns a report on each one's data directory. */
    async inspect(): Promise<DirectoryReport[]> {
      crashAll()
      const reports: DirectoryReport[] = []
      for (const node of members) reports.push(await onStopped(node, inspectDirectory))
      return reports
    },
    /** Crashes all nodes, and recovers `left` as a new cluster of one node. */
    async recover(left: SimulatedNode): Promise<DirectoryReport> {
      crashAll()
      const report = await onStopped(left, forceNewCluster)
      members = [left]
      startMembers()
      return report
    },
    restart(): void {
      crashAll()
      startMembers()
    },
    async addMember(): Promise<void> {
      const added = cluster.join({ empty: true })
      await byClient(async (_store, runtime) => {
        const client = new MembersClient(runtime, transport(runtime))
        await client.add({ node: added.id, peerAddress: `node/${added.id}` })
        await client.promote(added.id)
      })
      members.push(added)
    },
  }
}
