import { expect, onTestFinished, test } from 'vitest'
import { SimulatedTestCluster } from '../../clusters/simulated/simulated-test-cluster.ts'

const everywhere = { copies: 5, write: 1, read: 1 }
const kinds = {
  posts: everywhere,
  carts: { ...everywhere, conflicts: 'siblings' },
  likes: { ...everywhere, type: 'counter' },
  tags: { ...everywhere, type: 'set' },
  bills: { copy: 'primary' },
  visits: { split: 'ring', partitions: 2 },
} as const

async function start() {
  const cluster = new SimulatedTestCluster(5, 1)
  onTestFinished(() => cluster.close())
  const dure = await cluster.open()
  for (const [name, settings] of Object.entries(kinds)) await dure.createKeyspace(name, settings)
  await cluster.sleep(3_000)
  return { cluster, dure }
}

test.each([0, 30_000])(
  'a service that starts %i ms into a network partition declares its keyspaces and writes in the minority',
  async (afterMs) => {
    const { cluster } = await start()
    await cluster.partition([
      [1, 2],
      [3, 4, 5],
    ])
    await cluster.sleep(afterMs)
    const dure = await cluster.open({ node: 1 })
    for (const [name, settings] of Object.entries(kinds))
      await dure.createKeyspace(name, settings, { timeoutMs: 100 })
    for (const name of ['posts', 'carts']) {
      await dure.keyspace(name).put('mina', 'tea')
      expect(await dure.keyspace(name).get('mina')).toMatchObject({ value: 'tea' })
    }
    await dure.keyspace<number>('likes').update('tea', (count) => count.add(1))
    await dure.keyspace<string[]>('tags').update('tea', (set) => set.add('green'))
    await expect(dure.createKeyspace('new', everywhere)).rejects.toMatchObject({ outcome: 'failed' })
    await expect(dure.createKeyspace('posts', { copies: 3 })).rejects.toMatchObject({ outcome: 'failed' })
  },
)

test('no node takes a deleted keyspace for an existing one', async () => {
  const { cluster, dure } = await start()
  for (const node of [1, 2, 3, 4, 5]) {
    const service = await cluster.open({ node })
    await dure.deleteKeyspace('likes')
    await service.createKeyspace('likes', kinds.likes)
    await service.keyspace<number>('likes').update('tea', (count) => count.add(1))
  }
})
