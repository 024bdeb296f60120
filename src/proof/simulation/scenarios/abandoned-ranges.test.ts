import { expect, test } from 'vitest'
import { DrivenCluster } from './testing/driven-cluster.ts'

test('a range of a primary keyspace that ends early releases its snapshot, whichever node was asked', () => {
  const cluster = new DrivenCluster(1, { nodeCount: 3 })
  return cluster.play(async () => {
    const dure = cluster.open()
    await dure.createKeyspace('items', { copy: 'primary', copies: 2 })
    for (const key of ['a', 'b', 'c']) await dure.keyspace('items').put(key, 1)
    for (const node of [1, 2, 3]) {
      const items = cluster.open(node).keyspace('items')
      const startMs = cluster.world.nowMs
      for (let i = 0; i < 70; i++) for await (const _ of items.list({ pageSize: 1 })) break
      expect(cluster.world.nowMs - startMs).toBeLessThan(2_000)
    }
  })
})
