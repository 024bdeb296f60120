import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, test, vi } from 'vitest'
import { TestCluster } from '../../src/cli/testing/command-line.ts'
import { readClusterFile } from '../../src/cluster/local/cluster-file.ts'
import { addressesOf, type NodeAddress } from '../../src/cluster/local/layout.ts'
import { askSupervisor } from '../../src/cluster/supervisor/control-client.ts'
import { open } from '../../src/entries/index.ts'
import { SlowPath } from './slow-path.ts'

const PATIENT = { timeout: 120_000, interval: 200 }

let cluster: TestCluster
let nodes: NodeAddress[]
let path: SlowPath

beforeAll(async () => {
  cluster = await TestCluster.create()
  await cluster.up('--nodes', '3')
  await cluster.stop()
  nodes = addressesOf(readClusterFile(cluster.directory)!)
  path = await SlowPath.to(nodes[2]!.peer)
  cluster.environment.NODE_OPTIONS = path.nodeOptions
  await cluster.up()
})
afterAll(async () => {
  await cluster.dispose()
  path[Symbol.dispose]()
})

const strictCode = async () => (await cluster.run('status', '--strict')).code
const pids = async () => (await askSupervisor(cluster.directory, { command: 'nodes' })).map(({ pid }) => pid)

test('a node that is far behind is not ready, fails status --strict, and holds up a rolling restart', async () => {
  await expect.poll(strictCode, PATIENT).toBe(0)
  await cluster.run('kill', '3')
  await using dure = await open({ connect: nodes.slice(0, 2).map(({ peer }) => peer) })
  for (let from = 0; from < 3_000; from += 300) {
    const keys = Array.from({ length: 300 }, (_, i) => `item-${from + i}`)
    await Promise.all(
      keys.map((key) => dure.keyspace('prices').put(key, 'x'.repeat(4_000), { timeoutMs: 60_000 })),
    )
  }
  // At this rate, the backlog would take a minute.
  path.bytesPerSecond = 200_000
  await askSupervisor(cluster.directory, { command: 'start', node: 3 })
  const before = await pids()
  const restart = cluster.run('restart', '--rolling')
  const third = (route: string) => fetch(`http://${nodes[2]!.http}${route}`)
  for (let notices = ''; !/^\(main log\) +catch-up +3 +– +[\d,]+ entries$/m.test(notices); await sleep(200)) {
    expect((await third('/readyz')).status).toBe(503)
    const { code, stderr } = await cluster.run('status', '--strict')
    expect(code).not.toBe(0)
    notices = stderr
  }
  await expect
    .poll(async () => (await third('/metrics')).text(), PATIENT)
    .toMatch(
      /^dure_catching_up 1$.*^dure_replica_behind\{node="3",keyspace="\+system",unit="entries"\} [1-9]/ms,
    )
  expect(await pids()).toEqual(before)
  path.bytesPerSecond = Number.POSITIVE_INFINITY
  expect(await restart).toMatchObject({ code: 0, stderr: expect.stringContaining('is back, 3 of 3') })
  await expect.poll(strictCode, PATIENT).toBe(0)
})

test('dure start returns once the node has caught up', async () => {
  await cluster.run('kill', '2')
  // `start` does not wait during an election, which the kill causes if node 2 was the leader.
  await expect.poll(async () => (await cluster.run('status')).code, PATIENT).toBe(0)
  await cluster.run('start', '2')
  expect((await fetch(`http://${nodes[1]!.http}/readyz`)).status).toBe(200)
  // `status` gives each node one second, so only a result in which all have responded is conclusive.
  const { code } = await vi.waitFor(async () => {
    const ran = await cluster.run('status', '--strict', '--json')
    expect(JSON.parse(ran.stdout).nodes).not.toContainEqual(expect.objectContaining({ status: null }))
    return ran
  }, PATIENT)
  expect(code).toBe(0)
})
