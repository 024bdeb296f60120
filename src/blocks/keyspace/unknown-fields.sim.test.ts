import { expect, test } from 'vitest'
import * as z from 'zod'
import { SimulatedTestCluster } from '../../proof/clusters/simulated/simulated-test-cluster.ts'

test('a put that replaces siblings keeps their fields that the schema lacks', async () => {
  await using cluster = new SimulatedTestCluster(3, 1)
  const dure = await cluster.open({ node: 1 })
  await dure.createKeyspace('carts', { conflicts: 'siblings' })
  const carts = dure.keyspace('carts')
  await carts.put('ann', { items: [] })
  const replaces = await carts.get('ann')
  await carts.put('ann', { items: ['tea'], coupon: 'X' }, { replaces })
  await carts.put('ann', { items: ['milk'], isGift: true }, { replaces })
  const old = dure.keyspace('carts', { schema: z.object({ items: z.array(z.string()) }) })
  await old.put('ann', { items: ['milk', 'tea'] }, { replaces: await old.get('ann') })
  expect((await carts.get('ann')).value).toEqual({ items: ['milk', 'tea'], coupon: 'X', isGift: true })
})
