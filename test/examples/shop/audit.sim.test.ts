import { expect, test } from 'vitest'
import { Audit } from '../../../examples/shop/audit/audit.ts'
import { type Level, Stock } from '../../../examples/shop/catalogue/stock.ts'
import { KEEP_MS } from '../../../examples/shop/common/settings.ts'
import { Orders } from '../../../examples/shop/order/orders.ts'
import { Wallets } from '../../../examples/shop/payment/wallets.ts'
import type { Dure } from '../../../src/entries/index.ts'
import { testCluster } from '../../../src/entries/testing.ts'
import { testShop } from './in-process.ts'

const charge = (dure: Dure, order: string) =>
  new Wallets(dure).streams.decide('alice', () => [{ type: 'charged', order, coins: 12 }])

const planted: Record<string, { plant: (dure: Dure) => Promise<unknown>; problem: string }> = {
  'a double charge': {
    plant: (dure) => charge(dure, 'paid'),
    problem: 'order paid is shipped, and took 24 coins, not 12',
  },
  'a missing refund': {
    plant: (dure) => charge(dure, 'refunded'),
    problem: 'order refunded is cancelled, and took 12 coins, not 0',
  },
  'a charge without an order': {
    plant: (dure) => charge(dure, 'other'),
    problem: 'alice paid 12 coins for other, which is not their order',
  },
  'a shipment without a payment': {
    plant: (dure) => new Wallets(dure).refund('alice', 'paid'),
    problem: 'order paid is shipped, and took 0 coins, not 12',
  },
  'a lost order': {
    plant: (dure) => new Orders(dure).rows.delete('refunded'),
    problem: 'order refunded was acknowledged for 12 coins, and is missing or has changed',
  },
  'a wrong projection': {
    plant: (dure) => dure.keyspace('shop-balances-v1').put('alice', { balance: 400, events: 4 }),
    problem: 'alice has 388 coins, and is shown 400',
  },
  'a shipped item that is back on the shelf': {
    plant: (dure) =>
      new Stock(dure).takeBack([{ customer: 'alice', order: 'paid', sku: 'tea/green', count: 1 }]),
    problem: 'order paid is shipped, and took 0 of tea/green, not 1',
  },
  'a hold without an order': {
    plant: (dure) =>
      dure.transact((tx) =>
        new Stock(dure).hold(tx, { customer: 'alice', order: 'other', sku: 'tea/green', count: 2 }, 'h'),
      ),
    problem: '2 of tea/green are allocated to other, which did not order them',
  },
  'a lost update of the stock': {
    async plant(dure) {
      const levels = dure.keyspace<Level>('shop-stock')
      await levels.put('level/tea/green', { ...(await levels.get('level/tea/green')).value!, available: 30 })
    },
    problem: '30 of tea/green were delivered and 1 taken, but 30 are left',
  },
}

test.for(Object.entries(planted))('the audit detects %s', async ([, { plant, problem }]) => {
  await using shop = await testShop()
  await shop.order('paid', { 'tea/green': 1 })
  await shop.order('refunded', { 'tea/green': 1 }, 'NO/Tromsø')
  expect(await shop.audit.check()).toMatchObject({
    verdict: 'balanced',
    orders: { expected: 2, found: 2 },
    money: { expected: 12, found: 12 },
    stock: { expected: 1, found: 1 },
  })
  await plant(shop.dure)
  expect(await shop.audit.check()).toMatchObject({ verdict: 'unbalanced', problems: [problem] })
})

test('the audit raises no false alarm while orders run and an account is erased', async () => {
  await using shop = await testShop()
  const verdicts = new Set<string>()
  for (let i = 0; i < 40; i++) {
    if (i < 10)
      await shop.place(`o-${i}`, { 'tea/green': 1, 'ceramics/moon-jar': 1 }, i % 3 ? 'NO/Tromsø' : 'KR/Seoul')
    if (i === 10) await shop.api('DELETE', '/customers/alice')
    verdicts.add((await shop.audit.check()).verdict)
    if (i > 20) await shop.dure.advance(500)
  }
  expect([...verdicts]).toEqual(['balanced'])
  expect(await shop.api('GET', '/customers/alice/orders')).toEqual([])
})

test('the totals of the audit do not fall while an account is closed and its orders are deleted', async () => {
  await using shop = await testShop()
  await shop.order('paid', { 'tea/green': 2 })
  await shop.order('refunded', { 'tea/green': 1 }, 'NO/Tromsø')
  const before = await shop.audit.check()
  expect(before).toMatchObject({
    orders: { found: 2 },
    money: { found: 24 },
    states: { shipped: 1, cancelled: 1 },
  })
  await shop.api('DELETE', '/customers/alice')
  for (const ms of [0, 100, 1_000, KEEP_MS]) {
    await shop.dure.advance(ms)
    expect(await Promise.all([shop.audit.check(), shop.audit.check()])).toEqual([before, before])
  }
  expect(await new Audit(shop.dure).check()).toMatchObject({ money: { found: 0 }, states: { shipped: 0 } })
})

test('the audit says that it cannot check without a majority of the nodes', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const audit = new Audit(await cluster.open())
  await cluster.partition([[1], [2], [3]])
  await cluster.sleep(2_000)
  expect(await audit.check()).toEqual({
    verdict: 'unknown',
    reason: expect.stringMatching(/leader|majority/),
  })
})
