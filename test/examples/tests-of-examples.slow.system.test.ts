/** `crashTest` on the unchanged code of the examples `shop` and `travel`. HTTP requests go to the routes without a port. */

import { afterEach, describe, expect, test, vi } from 'vitest'
import { Audit } from '../../examples/shop/audit/audit.ts'
import { orderEvents } from '../../examples/shop/common/contract.ts'
import { serviceNames } from '../../examples/shop/common/service.ts'
import { sampleProducts } from '../../examples/shop/demo/sample-data.ts'
import { WELCOME_GIFT } from '../../examples/shop/payment/wallets.ts'
import { bookingService, bookingsOf } from '../../examples/travel/bookings.ts'
import { addressesOf, tripOf } from '../../examples/travel/trip.ts'
import { reactToEvents, topicOf } from '../../examples/travel/trip-by-events.ts'
import { crashTest, type TestDure } from '../../src/entries/testing.ts'
import { isLong } from '../support/size.ts'
import { type Routes, startService, stubNetwork } from './shop/in-process.ts'

const realWaitMs = 60_000

afterEach(() => vi.unstubAllGlobals())

test('the shop ships one order and refunds another, whichever service crashes at whichever write', {
  timeout: 1_200_000,
}, async () => {
  const { boundaries } = await crashTest({
    // A step may await a request to a crashed service, and the clock must move for that service to restart.
    realWaitMs: 0,
    settleMs: 40_000,
    ...(!isLong && { faults: ['crash-after'], pairs: 2 }),
    setup: stubNetwork,
    app: Object.fromEntries(
      serviceNames.map((name) => [
        name,
        (dure: TestDure, routes: Routes) => startService(dure, name, routes),
      ]),
    ),
    run: async (dure, routes) => {
      /** Retries, as a client does when a process dies during its request. */
      const put = async (service: string, path: string, body: unknown): Promise<void> => {
        for (;;) {
          const response = routes.get(service)?.request(path, { method: 'PUT', body: JSON.stringify(body) })
          const responses: Response[] = []
          void Promise.resolve(response).then((each) => each && responses.push(each))
          await dure.advance(1_000)
          if (responses[0]?.ok) return
        }
      }
      const order = { customer: 'alice', lines: [{ sku: 'tea/green', count: 1 }] }
      await put('catalogue', '/products/tea/green', sampleProducts['tea/green'])
      await put('user', '/customers/alice', { name: 'Alice', email: 'alice@example.com' })
      await put('user', '/reviews/r-1', { sku: 'tea/green', text: 'fresh' })
      await put('order', '/orders/o-1', { ...order, city: 'KR/Seoul' })
      await put('order', '/orders/o-2', { ...order, city: 'NO/Tromsø' })
    },
    check: async (dure, routes) => {
      const get = async (service: string, path: string) => (await routes.get(service)!.request(path)).json()
      expect(await get('payment', '/wallets/alice')).toEqual({ balance: WELCOME_GIFT - 12 })
      expect(await get('order', '/orders/o-1')).toMatchObject({ state: 'shipped' })
      expect(await get('order', '/orders/o-2')).toMatchObject({ state: 'cancelled', reason: 'undeliverable' })
      expect(await get('user', '/reviews?q=fresh')).toMatchObject([{ id: 'r-1' }])
      expect(await get('order', '/customers/alice/orders')).toHaveLength(2)
      expect(await dure.published(orderEvents(dure))).toHaveLength(2)
      expect(await new Audit(dure).check()).toMatchObject({ verdict: 'balanced', stock: { found: 1 } })
    },
  })
  expect(boundaries).toBeGreaterThan(100)
})

describe.for([
  { card: 'full', active: [1, 1, 1] },
  { card: 'empty', active: [0, 0, 0] },
])('a trip with a card that is $card books everything or nothing', ({ card, active }) => {
  const services = ['hotel', 'airline', 'bank']
  const trip = { id: 'alice', guest: 'alice', card }
  const check = async (dure: TestDure): Promise<void> => {
    const bookings = await Promise.all(services.map((name) => Array.fromAsync(bookingsOf(dure, name).list())))
    expect(bookings.map((rows) => rows.filter(({ value }) => !value.isCancelled).length)).toEqual(active)
  }

  test('as a saga', async () => {
    await crashTest({
      realWaitMs,
      app: (dure) => tripOf(dure).work(),
      run: async (dure) => {
        const routes = new Map(services.map((name) => [name, bookingService(dure, name, () => name)]))
        vi.stubGlobal('fetch', (url: string, init: RequestInit) =>
          routes.get(new URL(url).host)!.request(url, init),
        )
        for (const name of services) await addressesOf(dure).put(name, `http://${name}`)
        await tripOf(dure).start(trip, { id: 'alice' })
      },
      check,
    })
  })

  test('by events', async () => {
    await crashTest({
      realWaitMs,
      app: Object.fromEntries(services.map((name) => [name, (dure: TestDure) => reactToEvents(dure, name)])),
      run: (dure) => topicOf(dure, 'trip-asked').publish(trip),
      check,
    })
  })
})
