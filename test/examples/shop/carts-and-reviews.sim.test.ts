import { testCluster } from 'dure/testing'
import { expect, test, vi } from 'vitest'
import { jsonClient } from '../../../examples/shop/common/json-client.ts'
import { SESSION_HEADER } from '../../../examples/shop/common/settings.ts'
import { Carts } from '../../../examples/shop/user/carts.ts'
import { Reviews } from '../../../examples/shop/user/reviews.ts'
import { userService } from '../../../examples/shop/user/user-service.ts'

const sku = 'tea/green'
const cartOf = (count: number) => [{ sku, count }]
const idsFound = async (reviews: Reviews, query: string): Promise<string[]> =>
  (await reviews.search(query)).map(({ id }) => id).sort()

test('a node that is cut off accepts reviews, and the search finds them after the partition', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const cutOff = await Reviews.open(await cluster.open({ node: 1 }))
  const others = await Reviews.open(await cluster.open({ node: 2 }))
  await using _indexing = others.index(1_000)
  await others.write('r-1', { sku, text: 'Coffee with sugar' })
  await cluster.sleep(5_000)
  await cluster.partition([[1], [2, 3]])
  await cutOff.write('r-1', { sku, text: 'Coffee with milk' })
  await cutOff.write('r-2', { sku, text: 'Sugar? 녹차 needs none' })
  expect(await cutOff.get('r-1')).toMatchObject({ text: 'Coffee with milk' })
  await cluster.sleep(5_000)
  for (const side of [cutOff, others]) expect(await idsFound(side, 'sugar')).toEqual(['r-1'])
  await cluster.heal()
  await cluster.sleep(15_000)
  for (const side of [cutOff, others]) expect(await idsFound(side, 'sugar')).toEqual(['r-2'])
  expect(await idsFound(others, '녹차')).toEqual(['r-2'])
})

test('an indexer that fails halfway leaves no words of an old text behind', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const dure = await cluster.open()
  const keyspaces = vi.spyOn(dure, 'keyspace')
  const reviews = await Reviews.open(dure)
  const terms = keyspaces.mock.results.find(({ value }) => value.name === 'shop-review-terms')!.value
  const put = terms.put.bind(terms)
  terms.put = (key: string, id: string) =>
    key === 'tea/r-1' ? Promise.reject(new Error('crashed')) : put(key, id)
  await using _indexing = reviews.index(1_000)
  await reviews.write('r-1', { sku, text: 'green tea' })
  await cluster.sleep(3_000)
  expect([await idsFound(reviews, 'green'), await idsFound(reviews, 'tea')]).toEqual([['r-1'], []])
  await reviews.write('r-1', { sku, text: 'coffee' })
  await cluster.sleep(5_000)
  expect([await idsFound(reviews, 'green'), await idsFound(reviews, 'coffee')]).toEqual([[], ['r-1']])
})

test('a search finds Korean words with particles, in compounds and decomposed, and requires every word', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const reviews = await Reviews.open(await cluster.open())
  await using _indexing = reviews.index(1_000)
  const texts = {
    particle: '녹차는 향이 깊어요',
    compound: '제주녹차 추천',
    decomposed: '녹차를 샀어요'.normalize('NFD'),
    barley: '보리차 추천. Barley tea',
    english: 'Green tea',
  }
  for (const [id, text] of Object.entries(texts)) await reviews.write(id, { sku, text })
  await cluster.sleep(5_000)
  for (const form of ['NFC', 'NFD'])
    expect(await idsFound(reviews, '녹차'.normalize(form))).toEqual(['compound', 'decomposed', 'particle'])
  expect(await idsFound(reviews, '녹차 추천')).toEqual(['compound'])
  expect(await idsFound(reviews, 'TEA green')).toEqual(['english'])
  expect(await idsFound(reviews, 'green barley')).toEqual([])
})

test('carts are writable on both sides of a partition, and the later save wins after it', async ({
  onTestFailed,
}) => {
  await using cluster = await testCluster({ nodes: 5, simulated: true, seed: 1, onTestFailed })
  const minority = await Carts.open(await cluster.open({ node: 1 }))
  const majority = await Carts.open(await cluster.open({ node: 3 }))
  await majority.save('cho', cartOf(4))
  await cluster.sleep(1_000)
  await cluster.partition([
    [1, 2],
    [3, 4, 5],
  ])
  await majority.save('ann', cartOf(1))
  await majority.save('ben', cartOf(3))
  await cluster.sleep(3_000)
  await minority.save('ann', cartOf(2))
  await minority.save('cho', [])
  await cluster.sleep(1_000)

  const cartsOn = (side: Carts) => Promise.all(['ann', 'ben', 'cho'].map((customer) => side.get(customer)))
  expect(await cartsOn(minority)).toEqual([cartOf(2), [], []])
  expect(await cartsOn(majority)).toEqual([cartOf(1), cartOf(3), cartOf(4)])
  await cluster.heal()
  await cluster.sleep(15_000)
  for (const side of [minority, majority]) expect(await cartsOn(side)).toEqual([cartOf(2), cartOf(3), []])
})

test.for([3, 5])(
  'reviews, carts and the user service reopen on a node that is cut off from a cluster of %i',
  async (nodes, { onTestFailed }) => {
    await using cluster = await testCluster({ nodes, simulated: true, seed: 1, onTestFailed })
    await userService(await cluster.open())
    await cluster.sleep(1_000)
    await cluster.partition([[1], cluster.nodes.slice(1)])
    await cluster.sleep(3_000)

    const reviews = await Reviews.open(await cluster.open({ node: 1 }))
    await reviews.write('r-1', { sku, text: 'milk' })
    const carts = await Carts.open(await cluster.open({ node: 1 }))
    await carts.save('ann', cartOf(1))

    const api = jsonClient((await userService(await cluster.open({ node: 1 }))).app.request)
    expect(await api('GET', '/reviews')).toMatchObject([{ id: 'r-1' }])
    expect(await api('GET', '/carts/ann')).toEqual(cartOf(1))
    await api('PUT', '/reviews/r-2', { sku, text: 'sugar' })
    await api('PUT', '/carts/ann', cartOf(2))
    expect(await reviews.get('r-2')).toMatchObject({ text: 'sugar' })
    expect(await carts.get('ann')).toEqual(cartOf(2))
  },
)

test('a visitor reads their own cart while no side has a majority', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 5, simulated: true, seed: 1, onTestFailed })
  const dure = await cluster.open()
  const { app } = await userService(dure)
  await cluster.sleep(1_000)
  await cluster.partition([[1, 2], [3, 4], [5]])
  const headers = { [SESSION_HEADER]: '' }
  for (let count = 1; count <= 20; count++) {
    const body = JSON.stringify(cartOf(count))
    const saved = await app.request('/carts/ann', { method: 'PUT', body, headers })
    headers[SESSION_HEADER] = saved.headers.get(SESSION_HEADER)!
    // The client moves from node to node while this call searches for a leader.
    await expect(dure.keyspace('other').get('key', { timeoutMs: 700 })).rejects.toThrow()
    expect(await (await app.request('/carts/ann', { headers })).json()).toEqual(cartOf(count))
  }
})
