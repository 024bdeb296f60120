import { testCluster } from 'dure/testing'
import { expect, onTestFinished, test, vi } from 'vitest'
import { catalogueService } from '../../../examples/shop/catalogue/catalogue-service.ts'
import { type ProductSearch, Products } from '../../../examples/shop/catalogue/products.ts'
import { productEvents } from '../../../examples/shop/common/contract.ts'
import { jsonClient } from '../../../examples/shop/common/json-client.ts'
import { sampleProducts } from '../../../examples/shop/demo/sample-data.ts'
import { Customers } from '../../../examples/shop/user/customers.ts'
import { partitionsKey } from '../../../src/ports/cluster/split-settings.ts'
import { decodeMap, partitionOf } from '../../../src/protocols/partitions/partition-map.ts'

test('each change of a product has its event, and a search shows the cheapest first', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const dure = await cluster.open()
  const products = await Products.open(dure)
  for (const [i, sku] of ['books/1', 'toys/2', 'music/3', 'toys/2'].entries())
    await products.save(sku, { name: { en: 'Phone', ko: '전화기' }, price: 9 - i, shelfSize: 1 })
  await products.remove('music/3')
  await cluster.sleep(1_000)

  const skus = async (search: ProductSearch) => (await products.search(search)).entries.map(({ key }) => key)
  for (const q of ['phone', '전화', '전화 PHONE']) expect(await skus({ q })).toEqual(['toys/2', 'books/1'])
  expect(await skus({ q: 'phone case' })).toEqual([])
  expect(await skus({ category: 'books' })).toEqual(['books/1'])
  expect(await Array.fromAsync(productEvents(dure).read({ follow: false }), ({ data }) => data)).toEqual([
    { type: 'saved', sku: 'books/1', price: 9 },
    { type: 'saved', sku: 'toys/2', price: 8 },
    { type: 'saved', sku: 'music/3', price: 7 },
    { type: 'saved', sku: 'toys/2', price: 6 },
    { type: 'removed', sku: 'music/3' },
  ])
})

test('the newest products come first across partitions and pages, and an edit does not make one newer', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const dure = await cluster.open()
  const products = await Products.open(dure)
  const product = sampleProducts['tea/green']!
  let nowMs = Date.now()
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => nowMs)
  onTestFinished(() => clock.mockRestore())
  await dure.keyspace('shop-products').put('tea/of-an-earlier-release', product)
  const skus = Array.from(
    { length: 104 },
    (_, i) => `${['tea', 'ceramics', 'desserts', 'gifts'][i % 4]}/${i}`,
  )
  for (const sku of [...skus, skus[0]!, 'tea/of-an-earlier-release']) {
    nowMs++
    await products.save(sku, product)
  }
  await cluster.sleep(1_000)

  const first = await products.search({ sort: 'newest' })
  const second = await products.search({ sort: 'newest', after: first.next! })
  expect([...first.entries, ...second.entries].map(({ key }) => key)).toEqual([
    ...skus.toReversed(),
    'tea/of-an-earlier-release',
  ])
})

test('only one of several concurrent sign-ups gets an address, and a search finds that one', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const customers = await Customers.open(await cluster.open())
  const ids = ['a', 'b', 'c']
  const results = await Promise.allSettled(
    ids.map((name) => customers.save(name, { name, email: 'x@example.com' })),
  )
  const outcomes = results.map((result) => (result.status === 'fulfilled' ? 'saved' : result.reason.code))
  expect(outcomes.toSorted()).toEqual(['conflict', 'conflict', 'saved'])
  const name = ids[outcomes.indexOf('saved')]
  expect(await customers.list()).toMatchObject({ entries: [{ value: { name } }], missing: [] })
})

test('a catalogue that starts while no side has a majority finds the products', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 5, simulated: true, seed: 1, onTestFailed })
  const before = await Products.open(await cluster.open())
  const skus = ['books/1', 'music/2', 'tea/3', 'toys/4']
  for (const [i, sku] of skus.entries())
    await before.save(sku, { name: { en: 'Phone', ko: '전화기' }, price: 1 + i, shelfSize: 1 })
  await cluster.sleep(1_000)
  await cluster.partition([[1, 2], [3, 4], [5]])
  await cluster.sleep(5_000)

  const { app } = await catalogueService(await cluster.open())
  const page = await jsonClient(app.request)('GET', '/products')
  expect(page).toMatchObject({ products: skus.map((sku) => ({ sku })), missing: [] })
})

test('the sample products fill all four partitions', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 1, simulated: true, seed: 1, onTestFailed })
  const dure = await cluster.open()
  await Products.open(dure)
  const map = decodeMap((await dure.store.get(partitionsKey('shop-products'))).value!)!
  const ids = Object.keys(sampleProducts).map((sku) => partitionOf(map, Buffer.from(sku), 0).id)
  expect(new Set(ids).size).toBe(4)
})

test('a search moves on from a node that is cut off from the replicas of a partition', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 5, simulated: true, seed: 1, onTestFailed })
  const before = await Products.open(await cluster.open())
  for (const [sku, product] of Object.entries(sampleProducts)) await before.save(sku, product)
  await cluster.sleep(1_000)
  await cluster.partition([[1, 2], [3], [4], [5]])
  for (const node of [1, 2]) await cluster.kill(node)
  await cluster.sleep(5_000)

  const products = await Products.open(await cluster.open())
  // Each node that lacks a replica costs one partial result at most.
  for (const _ of [1, 2]) await products.search()
  expect(await products.search()).toMatchObject({ missing: [] })
})
