import type { Hono } from 'hono'
import { onTestFinished, vi } from 'vitest'
import { Audit } from '../../../examples/shop/audit/audit.ts'
import { jsonClient } from '../../../examples/shop/common/json-client.ts'
import { type ServiceName, serviceNames } from '../../../examples/shop/common/service.ts'
import { addSampleProducts } from '../../../examples/shop/demo/sample-data.ts'
import type { Order } from '../../../examples/shop/order/orders.ts'
import { services } from '../../../examples/shop/services.ts'
import { gateway } from '../../../examples/shop/storefront/gateway.ts'
import type { Dure } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'

export type Routes = Map<string, Hono>

/** Settles the requests that a crashed process never answers, as their connections would be reset. */
const resets = new WeakMap<Hono, PromiseWithResolvers<Response>>()

/** Sends requests for `http://NAME` to the routes of that service, until the test ends. */
export function stubNetwork(): Routes {
  const routes: Routes = new Map()
  // `guard` belongs to no store, so its circuit breaker and its timeout would follow the real clock.
  const clock = vi.spyOn(nodeTime.clock, 'monotonicMs').mockImplementation(() => Date.now())
  const timer = vi.spyOn(nodeTime, 'timer').mockReturnValue({ cancel() {} })
  const renewals = vi.spyOn(nodeTime, 'statisticsTimer').mockReturnValue({ cancel() {} })
  onTestFinished(() => {
    renewals.mockRestore()
    clock.mockRestore()
    timer.mockRestore()
    vi.unstubAllGlobals()
  })
  vi.stubGlobal('fetch', async (url: string, init: RequestInit) => {
    const app = routes.get(new URL(url).host)
    if (app === undefined) return new Response('the service is down', { status: 503 })
    return Promise.race([app.request(url, init), resets.get(app)!.promise])
  })
  return routes
}

export async function startService(dure: Dure, name: ServiceName, routes: Routes): Promise<void> {
  const { app, workers } = await services[name](dure)
  resets.get(routes.get(name)!)?.resolve(new Response(null, { status: 502 }))
  resets.set(app, Promise.withResolvers())
  routes.set(name, app)
  for (const start of workers) await start()
  await dure.service(name).register({ url: `http://${name}` })
}

/** The whole shop on virtual time, with the customer alice. */
export async function testShop() {
  const dure = await testDure({ realWaitMs: 60_000, logger: { warn() {}, error() {} } })
  const routes = stubNetwork()
  for (const name of serviceNames) await startService(dure, name, routes)
  const audit = new Audit(dure)
  const api = jsonClient(gateway(dure, audit).request)
  await addSampleProducts(jsonClient(dure.service('catalogue').fetch))
  await api('PUT', '/customers/alice', { name: 'Alice', email: 'alice@example.com' })
  await dure.advance(1_000)

  const place = (id: string, items: Record<string, number>, city = 'KR/Seoul') => {
    const lines = Object.entries(items).map(([sku, count]) => ({ sku, count }))
    return api<Order>('PUT', `/orders/${id}`, { customer: 'alice', lines, city })
  }
  return {
    dure,
    routes,
    audit,
    api,
    place,
    /** Places an order, and returns it a second later. */
    async order(...args: Parameters<typeof place>) {
      const { id } = await place(...args)
      await dure.advance(1_000)
      return api<Order>('GET', `/orders/${id}`)
    },
    balance: async () => (await api<{ balance: number }>('GET', '/wallets/alice')).balance,
    [Symbol.asyncDispose]: () => dure.close(),
  }
}
