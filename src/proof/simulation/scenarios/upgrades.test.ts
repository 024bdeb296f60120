import { beforeAll, expect, test } from 'vitest'
import { Client } from '../../../cluster/client/client.ts'
import { RemoteTransport } from '../../../cluster/client/remote/remote-transport.ts'
import { PROTOCOL_VERSION_MAX, PROTOCOL_VERSION_MIN } from '../../../cluster/wire/protocol-version.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { overSeeds } from './testing/over-seeds.ts'
import type { ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED)
beforeAll(() => console.log(describeSeeds(seeds)))

const shape = { nodes: 3, firstProtocolVersion: PROTOCOL_VERSION_MIN }

test('nodes are updated one by one, and the protocol version is raised when the last one is', () => {
  overSeeds(seeds, shape, (cluster) => {
    cluster.leader()
    cluster.startClients(2, { thinkMs: 50 })
    for (const node of cluster.ids) {
      cluster.run(1_200)
      expect(versionsInUse(cluster)).toEqual(new Set([PROTOCOL_VERSION_MIN]))
      cluster.restart(node)
    }
    cluster.until('the version is raised everywhere', () => isRaised(cluster))
    cluster.restartAll()
    cluster.agree()
    expect(versionsInUse(cluster), 'it outlives a restart').toEqual(new Set([PROTOCOL_VERSION_MAX]))
  })
})

test('the protocol version is not raised until an unreachable member returns', () => {
  overSeeds(seeds, { nodes: 3 }, (cluster) => {
    // Disconnect the node right away, before the leader can ask for its protocol version.
    const [first] = cluster.ids
    cluster.cutOff(first!)
    cluster.agree({ on: 2 })
    cluster.run(1_200)
    expect(versionsInUse(cluster)).toEqual(new Set([PROTOCOL_VERSION_MIN]))
    cluster.reconnect(first!)
    cluster.until('the version is raised everywhere', () => isRaised(cluster))
  })
})

test('a closing client ends its session only once every member supports that command', () => {
  overSeeds(seeds, shape, (cluster) => {
    cluster.leader()
    closeAfterWriting(cluster)
    expect(sessionCounts(cluster)).toEqual([1])
    cluster.restartAll()
    cluster.until('the version is raised everywhere', () => isRaised(cluster))
    closeAfterWriting(cluster)
    cluster.agree()
    expect(sessionCounts(cluster)).toEqual([1])
  })
})

function closeAfterWriting(cluster: ScenarioCluster): void {
  let isClosed = false
  cluster.world.spawn(`closes at ${cluster.world.nowMs}`, { promises: false }).start((runtime) => {
    const client = new Client(runtime, new RemoteTransport(runtime, cluster.addresses))
    const operations = [{ kind: 'delete', key: utf8('k') }] as const
    client.commit({ operations }, 5_000, (error) => {
      expect(error).toBeUndefined()
      client.endSession(5_000, () => {
        client.close()
        isClosed = true
      })
    })
  })
  cluster.until('the client closed', () => isClosed)
}

/** Returns each node's number of client sessions, without duplicates. A single element means that all nodes agree. */
const sessionCounts = (cluster: ScenarioCluster): number[] => [
  ...new Set(cluster.ids.map((id) => cluster.group(id).stateMachine.sessionCount)),
]

const versionsInUse = (cluster: ScenarioCluster): Set<number> =>
  new Set(
    cluster.ids.filter((id) => cluster.isUp(id)).map((id) => cluster.group(id).stateMachine.protocolVersion),
  )

const isRaised = (cluster: ScenarioCluster): boolean =>
  cluster.ids.every((id) => cluster.isUp(id)) &&
  versionsInUse(cluster).size === 1 &&
  versionsInUse(cluster).has(PROTOCOL_VERSION_MAX)
