import { beforeAll, expect, test } from 'vitest'
import { Client } from '../../../cluster/client/client.ts'
import { RemoteTransport } from '../../../cluster/client/remote/remote-transport.ts'
import { PROTOCOL_VERSION_MAX, PROTOCOL_VERSION_MIN } from '../../../cluster/wire/protocol-version.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import type { DureError } from '../../../foundation/errors.ts'
import { STORE_FORMAT } from '../../../ports/key-value/store-format.ts'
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

test('a new cluster starts at the current version and format while a founder is unreachable', () => {
  overSeeds(seeds, { nodes: 3 }, (cluster) => {
    const [first, ...others] = cluster.ids
    cluster.cutOff(first!)
    cluster.agree({ on: 2 })
    for (const id of others) {
      expect(cluster.group(id).stateMachine).toMatchObject({
        protocolVersion: PROTOCOL_VERSION_MAX,
        storeFormat: { format: STORE_FORMAT, isMigrating: false },
      })
    }
    cluster.reconnect(first!)
    cluster.until('the version is raised everywhere', () => isRaised(cluster))
  })
})

test('a stopped cluster of an old version serves no data, and names the member that it waits for', () => {
  overSeeds(seeds, { nodes: 3, firstProtocolVersion: PROTOCOL_VERSION_MIN - 1 }, (cluster) => {
    cluster.agree()
    const [first, ...others] = cluster.ids
    cluster.crash(first!)
    for (const id of others) cluster.restart(id)
    cluster.leader()
    expect(write(cluster)).toMatchObject({
      outcome: 'failed',
      retryable: true,
      message: expect.stringContaining(`start node ${first} with this release`),
    })
    cluster.restart(first!)
    expect(write(cluster)).toBeUndefined()
  })
})

/** Returns the error of a write, if any. */
function write(cluster: ScenarioCluster): DureError | undefined {
  let ended: { readonly error: DureError | undefined } | undefined
  cluster.world.spawn(`writes at ${cluster.world.nowMs}`, { promises: false }).start((runtime) => {
    const client = new Client(runtime, new RemoteTransport(runtime, cluster.addresses))
    client.commit({ operations: [{ kind: 'delete', key: utf8('k') }] }, 4_000, (error) => {
      client.close()
      ended = { error }
    })
  })
  cluster.until('the write ended', () => ended !== undefined)
  return ended!.error
}

const versionsInUse = (cluster: ScenarioCluster): Set<number> =>
  new Set(
    cluster.ids.filter((id) => cluster.isUp(id)).map((id) => cluster.group(id).stateMachine.protocolVersion),
  )

const isRaised = (cluster: ScenarioCluster): boolean =>
  cluster.ids.every((id) => cluster.isUp(id)) &&
  versionsInUse(cluster).size === 1 &&
  versionsInUse(cluster).has(PROTOCOL_VERSION_MAX)
