import type { Dure } from 'dure'
import type { Context, Hono } from 'hono'
import type { Audit } from '../audit/audit.ts'
import { limitBody, newApp } from '../common/http.ts'
import type { Method } from '../common/json-client.ts'
import type { ServiceName } from '../common/service.ts'
import { SESSION_HEADER } from '../common/settings.ts'
import type { Order } from '../order/orders.ts'

const TIMEOUT_MS = 3_000

/** Charges, holds, returns and changes to the catalogue are not listed: customers may not call them. */
const routes: readonly (readonly [Method, string, ServiceName])[] = [
  ['GET', '/products', 'catalogue'],
  ['PUT', '/customers/:id', 'user'],
  ['DELETE', '/customers/:id', 'user'],
  ['GET', '/carts/:customer', 'user'],
  ['PUT', '/carts/:customer', 'user'],
  ['GET', '/reviews', 'user'],
  ['PUT', '/reviews/:id', 'user'],
  ['GET', '/cities', 'order'],
  ['GET', '/customers/:customer/orders', 'order'],
  ['GET', '/orders/:id', 'order'],
  ['PUT', '/orders/:id', 'order'],
  ['GET', '/wallets/:customer', 'payment'],
  ['PUT', '/wallets/:customer/deposits/:id', 'payment'],
]

const forwarded = (headers: Headers): Headers =>
  new Headers([...headers].filter(([name]) => name === 'content-type' || name === SESSION_HEADER))

/** The customers' API. It finds each service by name. A real shop would authenticate its customers here. */
export function gateway(dure: Dure, audit: Audit): Hono {
  const app = newApp()

  app.put('/orders/:id', async (c, next) => {
    await next()
    if (c.res.ok) audit.acknowledge((await c.res.clone().json()) as Order)
  })
  app.delete('/customers/:id', (c, next) => {
    audit.forget(c.req.param('id'))
    return next()
  })

  async function forward(c: Context, method: Method, service: ServiceName): Promise<Response> {
    const { pathname, search } = new URL(c.req.url)
    const body = method === 'PUT' ? await c.req.text() : null
    const response = await dure.service(service).fetch(pathname + search, {
      method,
      body,
      headers: forwarded(c.req.raw.headers),
      timeoutMs: TIMEOUT_MS,
    })
    const headers = forwarded(response.headers)
    return new Response(await response.text(), { status: response.status, headers })
  }

  for (const [method, path, service] of routes)
    app.on(method, path, limitBody, (c) => forward(c, method, service))
  return app
}
