import { expect, test } from 'vitest'
import { SimulatedTestCluster } from '../../../../proof/clusters/simulated/simulated-test-cluster.ts'

test('changes of one key that reach a node together each build on the one before', async () => {
  await using cluster = new SimulatedTestCluster(3, 1)
  const dure = await cluster.open({ node: 1 })
  await dure.createKeyspace('likes', { type: 'counter' })
  await dure.createKeyspace('carts', { conflicts: 'siblings' })
  await cluster.sleep(5_000)
  const [likes, carts] = [dure.keyspace<number>('likes'), dure.keyspace<number>('carts')]
  const burst = (change: (n: number) => Promise<unknown>) =>
    Promise.all(Array.from({ length: 20 }, (_, n) => change(n)))
  await burst(() => likes.update('post', (count) => count.add(1)))
  const replaces = await carts.get('alice')
  await burst((n) => carts.put('alice', n, { replaces }))
  expect((await likes.get('post')).value).toBe(20)
  expect(await carts.get('alice')).toHaveProperty('siblings.length', 20)
})
