import { expect, test } from 'vitest'
import { sleep } from '../../../blocks/block-context.ts'
import { makeKeyspace } from '../../../blocks/keyspace/make-keyspace.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { groupId } from '../../../foundation/ids.ts'
import { MessageTally } from '../../../proof/simulation/scenarios/message-tally.ts'
import { SimulatedCluster, type SimulatedNode } from '../../../proof/simulation/simulated-cluster.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import { MemoryTableStore } from '../../../storage/table/memory/memory-table-store.ts'
import { Client } from '../../client/client.ts'
import { ClientStore } from '../../client/client-store.ts'
import { splitAndWait } from '../../client/partitions/split-keyspace.ts'
import { remoteGuarantees } from '../../remote/connect-remote.ts'
import { RemoteTransport } from '../../remote/remote-transport.ts'
import { RESTORED_INDEX_GAP } from '../backup/seed-directory.ts'
import { type DirectoryReport, recoverAlone } from '../membership/recover-alone.ts'

const names = ['a', 'h', 'z']
const keyOf = (name: string) => utf8(`visits\0${name}`)
const tableFaults = { delayMs: () => 30, flushError: () => undefined, chunkBytes: 400 }

/** Three nodes and one partition with some keys. The node that will be left leads nothing. */
async function filledCluster() {
  const world = new Simulation({ seed: 1 })
  const messages = new MessageTally()
  const plan = { nodeCount: 3, raft: {}, storage: { segmentBytes: 64 << 10 }, tableFaults }
  const cluster = new SimulatedCluster(world, { ...plan, wrapRuntime: (...of) => messages.watch(...of) }, [])
  cluster.start()
  const until = async (condition: () => boolean) =>
    expect(await world.runAwaiting(condition, { withinMs: 60_000 })).toBe(true)
  async function byClient(
    work: (store: ClientStore, runtime: Runtime) => Promise<unknown>,
    isOver?: () => boolean,
  ) {
    const process = world.spawn('client')
    const runtime = await new Promise<Runtime>((resolve) => process.startNow(resolve))
    const client = new Client(runtime, new RemoteTransport(runtime, cluster.addresses))
    const done = work(new ClientStore(runtime, client, remoteGuarantees), runtime)
    let hasEnded = false
    const ended = (): void => void (hasEnded = true)
    done.then(ended, ended)
    await until(isOver ?? (() => hasEnded))
    process.crash()
    if (hasEnded) await done
  }
  await byClient(async (store, runtime) => {
    await makeKeyspace({ store, runtime }, 'visits', { copy: 'consensus', split: 'range', at: ['zz'] })
    for (const name of names) await store.put(keyOf(name), utf8(name))
    await sleep(runtime, 500)
  })
  const groupOn = ({ node }: SimulatedNode, id: number) => node!.group(groupId(id))
  const left = cluster.nodes.find((node) => [0, 1].every((id) => groupOn(node, id)!.raft.role !== 'leader'))!
  return {
    byClient,
    group: (id: number) => groupOn(left, id),
    map: () => groupOn(left, 0)!.stateMachine.keyspaces.maps.get('visits')!,
    deafen: (id: number) => messages.lose((_from, to, group) => Number(to) === left.id && group === id),
    /** All nodes die, and one goes on alone. */
    async recover(): Promise<DirectoryReport> {
      for (const { process } of cluster.nodes) process.crash()
      messages.lose(undefined)
      let report: DirectoryReport | undefined
      left.process.start((runtime) => {
        const tables = new MemoryTableStore({ runtime, durable: left.tables, faults: tableFaults })
        // The simulated node knows no other name for its cluster.
        recoverAlone(
          { runtime, openTables: (done) => done(undefined, tables), newClusterId: 'simulated' },
          (error, found) => {
            if (error !== undefined) throw error
            report = found
          },
        )
      })
      await until(() => report !== undefined)
      left.process.crash()
      cluster.start()
      for (const node of cluster.nodes) if (node !== left) node.process.retire()
      return report!
    },
  }
}

type Filled = Awaited<ReturnType<typeof filledCluster>>

interface Moment {
  /** The node hears nothing more of this group. */
  readonly deafTo?: number
  readonly cuts?: readonly string[]
  readonly hasCome: (cluster: Filled) => boolean
}

const isSealed = ({ group }: Filled): boolean => group(1)!.stateMachine.territory.isSealed
const moments: Readonly<Record<string, Moment>> = {
  'the plan': { hasCome: ({ map }) => map().planned !== undefined },
  'the new map, but not the seal': { deafTo: 1, hasCome: ({ map }) => map().partitions.length === 3 },
  'the seal, but not the plan': { deafTo: 0, hasCome: isSealed },
  'the map and the seal': {
    hasCome: (cluster) => isSealed(cluster) && cluster.map().partitions.length === 3,
  },
  'one successor': { hasCome: ({ group }) => group(3) !== undefined || group(4) !== undefined },
  'two new maps, but no seal': {
    deafTo: 1,
    cuts: ['m', 'e'],
    hasCome: ({ map }) => map().partitions.length === 4,
  },
}

test.for(Object.entries(moments))(
  'a node that is left alone during a split keeps all keys, when it has %s',
  async ([, { deafTo, cuts = ['m'], hasCome }]) => {
    const cluster = await filledCluster()
    if (deafTo !== undefined) cluster.deafen(deafTo)
    await cluster.byClient(
      async (store, runtime) => {
        for (const at of cuts) await splitAndWait({ store, runtime }, 'visits', { at })
      },
      () => hasCome(cluster),
    )
    const { lostPartitions } = await cluster.recover()
    await cluster.byClient(async (store) => {
      for (const name of names) {
        expect(text((await store.get(keyOf(name))).value!)).toBe(name)
        expect((await store.put(keyOf(name), utf8('new'))).version).toBeGreaterThan(RESTORED_INDEX_GAP)
      }
    })
    expect(lostPartitions).toEqual([])
  },
)
