import { expect, onTestFinished, test } from 'vitest'
import { SimulatedTestCluster } from '../../proof/clusters/simulated/simulated-test-cluster.ts'
import { ElectionLog } from './election-log.ts'
import { createLog } from './log.ts'

interface Line {
  readonly node: number
  readonly event: string
  readonly kind: string
  readonly leader?: number
  readonly partitions?: readonly { readonly id: number }[]
}

async function start() {
  const lines: Line[] = []
  const cluster = new SimulatedTestCluster(3, 1, {
    observe: (runtime, simulated) => {
      const log = createLog({ fields: { node: simulated.id }, write: (line) => lines.push(JSON.parse(line)) })
      const keyspaces = () => simulated.node?.groups[0]?.stateMachine.keyspaces
      return new ElectionLog({ runtime, log, self: simulated.id, keyspaces }).observer
    },
  })
  onTestFinished(() => cluster.close())
  const dure = await cluster.open()
  await dure.createKeyspace('bills', { copy: 'primary' })
  await dure.createKeyspace('visits', { split: 'ring', partitions: 24 })
  await cluster.sleep(10_000)
  return { cluster, dure, atStart: lines.splice(0), lines }
}

test.each(['system', 'primary', 'split'])('both survivors log a failover of the kind %s', async (kind) => {
  const { cluster, atStart, lines } = await start()
  const failed = atStart.findLast((line) => line.kind === kind)!.leader!
  await cluster.kill(failed)
  await cluster.sleep(10_000)
  for (const node of cluster.nodes.filter((node) => node !== failed)) {
    const change = { node, event: 'leader-changed', kind, previous_leader: failed }
    expect(lines).toContainEqual(expect.objectContaining(change))
  }
})

test('an isolated node warns once for each group, in few lines, and logs the end of the outage', async () => {
  const { cluster, lines } = await start()
  await cluster.partition([[1], [2, 3]])
  await cluster.sleep(60_000)
  const isolated = lines.splice(0).filter(({ node }) => node === 1)
  expect(isolated.filter(({ event }) => event !== 'leader-lost')).toEqual([])
  expect(isolated.filter(({ kind }) => kind === 'system')).toHaveLength(1)
  expect(isolated.flatMap(({ partitions = [] }) => partitions)).toHaveLength(24)
  expect(isolated.length).toBeLessThanOrEqual(8)

  await cluster.heal()
  await cluster.sleep(5_000)
  expect(lines).toContainEqual(expect.objectContaining({ node: 1, event: 'leader-changed', kind: 'system' }))
})

test('a healthy cluster logs nothing, even when keyspaces are deleted', async () => {
  const { cluster, dure, lines } = await start()
  for (const name of ['bills', 'visits']) await dure.deleteKeyspace(name)
  await cluster.sleep(30_000)
  expect(lines).toEqual([])
})
