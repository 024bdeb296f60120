/** `crashTest` on the unchanged code of the examples `shop` and `travel`. HTTP requests go to the routes without a port. */
import type { Hono } from 'hono'
import { afterEach, describe, expect, test, vi } from 'vitest'
import { historyService } from '../../examples/shop/history-service.ts'
import { orderService } from '../../examples/shop/order-service.ts'
import { paymentService, WELCOME_GIFT } from '../../examples/shop/payment-service.ts'
import { topicsOf } from '../../examples/shop/topics.ts'
import { userService } from '../../examples/shop/user-service.ts'
import { bookingService, bookingsOf } from '../../examples/travel/bookings.ts'
import { addressesOf, tripOf } from '../../examples/travel/trip.ts'
import { reactToEvents, topicOf } from '../../examples/travel/trip-by-events.ts'
import { crashTest, type TestDure } from '../../src/entries/testing.ts'
import { collect } from '../../src/proof/workloads/testing/collect.ts'

const realWaitMs = 60_000
const unavailable = (error: Error): Response => new Response(error.message, { status: 503 })

afterEach(() => vi.unstubAllGlobals())

test('the shop charges each order once, and its search and history are complete', async () => {
  const services = {
    user: userService,
    order: orderService,
    payment: paymentService,
    history: historyService,
  }
  const { boundaries } = await crashTest({
    realWaitMs,
    setup: () => new Map<string, Hono>(),
    app: Object.fromEntries(
      Object.entries(services).map(([name, start]) => [
        name,
        async (dure: TestDure, routes: Map<string, Hono>) =>
          routes.set(name, (await start(dure)).app.onError(unavailable)),
      ]),
    ),
    run: async (dure, routes) => {
      /** Retries, as a client does when a process dies during its request. */
      const put = async (service: string, path: string, body: object): Promise<void> => {
        for (;;) {
          const response = routes.get(service)?.request(path, { method: 'PUT', body: JSON.stringify(body) })
          const responses: Response[] = []
          void Promise.resolve(response).then((each) => each && responses.push(each))
          await dure.advance(60_000)
          if (responses[0]?.ok) return
        }
      }
      await put('user', '/customers/alice', {})
      await dure.advance(60_000)
      await put('user', '/posts/p-1', { customer: 'alice', text: 'lamp' })
      await put('order', '/orders/o-1', { customer: 'alice', item: 'lamp', price: 60 })
      await put('order', '/orders/o-2', { customer: 'alice', item: 'desk', price: 500 })
    },
    check: async (dure, routes) => {
      const get = async (service: string, path: string) => (await routes.get(service)!.request(path)).json()
      expect(await get('payment', '/wallets/alice')).toEqual({ balance: WELCOME_GIFT - 60 })
      expect(await get('order', '/orders/o-1')).toMatchObject({ state: 'paid' })
      expect(await get('order', '/orders/o-2')).toMatchObject({ state: 'refused' })
      expect(await get('user', '/search/lamp')).toEqual(['p-1'])
      expect(await get('history', '/customers/alice/items')).toEqual(['lamp', 'desk'])
      expect(await dure.published(topicsOf(dure).payments)).toHaveLength(2)
    },
  })
  expect(boundaries).toBeGreaterThan(20)
})

describe.for([
  { card: 'full', active: [1, 1, 1] },
  { card: 'empty', active: [0, 0, 0] },
])('a trip with a card that is $card books everything or nothing', ({ card, active }) => {
  const services = ['hotel', 'airline', 'bank']
  const trip = { id: 'alice', guest: 'alice', card }
  const check = async (dure: TestDure): Promise<void> => {
    const bookings = await Promise.all(services.map((name) => collect(bookingsOf(dure, name).list())))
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
