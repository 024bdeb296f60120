import { testCluster } from 'dure/testing'
import { expect, test } from 'vitest'
import { auditStock } from '../../../examples/shop/lessons/audit-stock.ts'
import { EventualStock } from '../../../examples/shop/lessons/eventual-stock.ts'
import { StrongStock } from '../../../examples/shop/lessons/strong-stock.ts'

test('the stock is never oversold, even if the leader dies and orders are repeated', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const shops = await Promise.all([1, 2, 3].map(async () => new StrongStock(await cluster.open())))
  await shops[0]!.fill('lamp', 5)
  const leader = await cluster.leader()
  const rush = () => Promise.all(Array.from({ length: 12 }, (_, i) => shops[i % 3]!.sell('lamp', `o-${i}`)))
  const [answers] = await Promise.all([rush(), cluster.kill(leader)])
  expect(answers.filter(Boolean)).toHaveLength(5)
  expect(await rush()).toEqual(answers)
})

test('eventual stock sells on both sides of a network partition, and the audit reports what it corrects', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  await EventualStock.create(await cluster.open(), 3)
  const shops = await Promise.all(
    [1, 2, 3].map(async (node) => new EventualStock(await cluster.open({ node }))),
  )
  // The node is down for longer than the timeout of one attempt.
  await cluster.pause(1)
  await Promise.all([shops[0]!.deliver('lamp', 3, 'd-1'), cluster.sleep(3_000).then(() => cluster.resume(1))])
  await auditStock(shops)
  await cluster.partition([[1], [2, 3]])
  for (const order of ['a', 'a', 'b', 'c']) expect(await shops[0]!.sell('lamp', order)).toBe(true)
  expect(await shops[0]!.sell('lamp', 'd')).toBe(false)
  for (const order of ['e', 'f']) expect(await shops[1]!.sell('lamp', order)).toBe(true)
  expect(await auditStock(shops)).toEqual([{ sku: 'lamp', found: [0, 1, 1], left: -2 }])
  await cluster.heal()
  await cluster.sleep(5_000)
  expect(await auditStock(shops)).toEqual([])
})

test('each product of an order or a delivery counts', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const dure = await cluster.open({ node: 1 })
  await EventualStock.create(dure, 3)
  const strong = new StrongStock(dure)
  const eventual = new EventualStock(dure)
  for (const sku of ['lamp', 'desk']) {
    await strong.fill(sku, 1)
    await eventual.deliver(sku, 1, 'd-1')
  }
  for (const shop of [strong, eventual]) {
    const sold: boolean[] = []
    for (const sku of ['lamp', 'desk', 'chair']) sold.push(await shop.sell(sku, 'o-1'))
    expect(sold).toEqual([true, true, false])
  }
})
