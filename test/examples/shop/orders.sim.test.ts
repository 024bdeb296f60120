import { expect, test } from 'vitest'
import { Stock } from '../../../examples/shop/catalogue/stock.ts'
import { jsonClient } from '../../../examples/shop/common/json-client.ts'
import { KEEP_MS } from '../../../examples/shop/common/settings.ts'
import { SimulatedCustomers } from '../../../examples/shop/demo/simulated-customers.ts'
import { ORDER_SAGA } from '../../../examples/shop/order/order-saga.ts'
import { Wallets, WELCOME_GIFT } from '../../../examples/shop/payment/wallets.ts'
import { testShop } from './in-process.ts'

const TEA = { 'tea/green': 1 }

test.for([
  { reason: 'sold-out', items: { ...TEA, 'ceramics/moon-jar': 3 }, city: 'KR/Seoul' },
  { reason: 'insufficient-funds', items: { ...TEA, 'ceramics/teapot': 14 }, city: 'KR/Seoul' },
  { reason: 'undeliverable', items: TEA, city: 'NO/Tromsø' },
])(
  'an order that is refused as $reason leaves the money and the stock unchanged',
  async ({ reason, items, city }) => {
    await using shop = await testShop()
    expect(await shop.order('o-1', items as Record<string, number>, city)).toMatchObject({
      state: 'cancelled',
      reason,
    })
    expect(await shop.balance()).toBe(WELCOME_GIFT)
    expect(await new Stock(shop.dure).available(['tea/green'])).toEqual([30])
  },
)

test('a repeated order is paid once, even after its saga has expired', async () => {
  await using shop = await testShop()
  await Promise.all([shop.place('o-1', TEA), shop.place('o-1', TEA)])
  await shop.dure.advance(KEEP_MS + 60_000)
  expect(await shop.order('o-1', TEA)).toMatchObject({ state: 'shipped' })
  expect(await shop.balance()).toBe(WELCOME_GIFT - 12)
  await expect(shop.place('o-1', { 'tea/green': 2 })).rejects.toThrow('a different order has the id o-1')
})

test.for(['payment', 'catalogue'])('a long outage of the %s service only delays an order', async (name) => {
  await using shop = await testShop()
  const app = shop.routes.get(name)!
  shop.routes.delete(name)
  await shop.place('o-1', TEA)
  await shop.dure.advance(3 * 60_000)
  expect(await shop.audit.check()).toMatchObject({ verdict: 'balanced', states: { open: 1 } })
  const listed = () => shop.api('GET', '/customers/alice/orders')
  expect(await listed()).toMatchObject([
    { progress: { step: name === 'payment' ? 'charge' : 'reserve stock' } },
  ])
  shop.routes.set(name, app)
  await shop.dure.advance(2 * 60_000)
  expect(await listed()).toEqual([expect.not.objectContaining({ progress: expect.anything() })])
  expect(await shop.audit.check()).toMatchObject({ verdict: 'balanced', states: { shipped: 1 } })
})

test('an operator can cancel a shipped order, and restarting its saga does not ship it again', async () => {
  await using shop = await testShop()
  await shop.order('o-1', TEA)
  const run = shop.dure.saga(ORDER_SAGA, () => {}).get('o-1')
  for (const operate of [() => run.cancel(), () => run.restart()]) {
    expect(await operate()).toBe(true)
    await shop.dure.advance(5_000)
    expect(await shop.audit.check()).toMatchObject({ verdict: 'balanced', states: { cancelled: 1 } })
    expect(await shop.balance()).toBe(WELCOME_GIFT)
  }
})

test('a charge or a hold that arrives after its compensation is refused', async () => {
  await using shop = await testShop()
  const wallets = new Wallets(shop.dure)
  await wallets.refund('alice', 'o-1')
  await expect(wallets.charge('alice', 'o-1', 12)).rejects.toThrow('is refunded')
  const stock = new Stock(shop.dure)
  const line = { customer: 'alice', order: 'o-1', sku: 'tea/green', count: 1 }
  await stock.takeBack([line])
  await expect(shop.dure.transact((tx) => stock.hold(tx, line, 'late'))).rejects.toThrow('is cancelled')
})

test('a repeated deposit counts once, and its id is refused with another amount', async () => {
  await using shop = await testShop()
  const deposit = (coins: number) => shop.api('PUT', '/wallets/alice/deposits/d-1', { coins })
  for (const _ of [1, 2]) expect(await deposit(50)).toEqual({ balance: WELCOME_GIFT + 50 })
  await expect(deposit(60)).rejects.toThrow('the deposit d-1 had another amount')
})

test('an order goes to an imported city', async () => {
  await using shop = await testShop()
  const key = 'KR/Jeju City/33.50972,126.52194'
  await shop.dure.keyspace('default').put(key, { name: 'Jeju City', country: 'KR', lat: '33.50972' })
  expect(await shop.order('o-1', TEA, key)).toMatchObject({ state: 'shipped', city: { name: 'Jeju City' } })
  await expect(shop.place('o-2', TEA, 'Atlantis')).rejects.toThrow('there is no city Atlantis')
})

test('no row about a simulated customer or their orders outlives the retention', async () => {
  await using shop = await testShop()
  const { dure, api } = shop
  const user = jsonClient(dure.service('user').fetch)
  const runFor = async (turns: number, pauseMs: number) => {
    const customers = new SimulatedCustomers(api, user)
    for (let turn = 0; turn < turns; turn++) await Promise.all([customers.takeTurn(), dure.advance(pauseMs)])
  }
  const storedIds = async () => {
    const rows = await Array.fromAsync(dure.store.range({ from: new Uint8Array() }))
    const text = Buffer.concat(rows.flatMap(({ key, value }) => [key, value])).toString()
    return new Set(text.match(/(sim|o)-[\da-f]{12}/g))
  }

  await runFor(25, 1_000)
  const first = await storedIds()
  expect(first.size).toBeGreaterThan(40)
  // The customers of a second start close the accounts of the first.
  await dure.advance(KEEP_MS)
  await runFor(30, 1_000)
  await dure.advance(KEEP_MS + 3 * 60_000)
  expect([...(await storedIds())].filter((id) => first.has(id))).toEqual([])
  expect(await shop.audit.check()).toMatchObject({ verdict: 'balanced' })
})
