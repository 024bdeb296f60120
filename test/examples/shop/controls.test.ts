import { expect, test, vi } from 'vitest'
import { newApp, servedAs } from '../../../examples/shop/common/http.ts'
import { type Controlled, controls } from '../../../examples/shop/demo/controls.ts'
import { sameOriginOnly } from '../../../examples/shop/storefront/page-routes.ts'

const OWN = 'http://127.0.0.1:8100'
const FROM_PAGE = { origin: OWN, 'x-shop-token': 'secret' }

async function killPayment(url: string, headers: Record<string, string>, token: string | undefined) {
  const stop = vi.fn()
  const routes = controls({ token, services: [{ name: 'payment', stop }] } as unknown as Controlled)
  const app = newApp().use(servedAs(), sameOriginOnly).route('/', routes)
  const body = JSON.stringify({ action: 'kill', service: 'payment' })
  const { status } = await app.request(`${url}/faults`, { method: 'POST', headers, body })
  return { status, kills: stop.mock.calls.length }
}

test('the page can kill a service', async () => {
  expect(await killPayment(OWN, FROM_PAGE, 'secret')).toEqual({ status: 200, kills: 1 })
})

test.for<[string, string, Record<string, string>]>([
  ['without the token', OWN, { origin: OWN }],
  ['with the token of an earlier start', OWN, { ...FROM_PAGE, 'x-shop-token': 'old' }],
  ['without an origin', OWN, { 'x-shop-token': 'secret' }],
  ['from a page on another port', OWN, { ...FROM_PAGE, origin: 'http://127.0.0.1:3000' }],
  [
    'under another host name',
    'http://shop.example:8100',
    { ...FROM_PAGE, origin: 'http://shop.example:8100' },
  ],
])('a fault is refused %s', async ([, url, headers]) => {
  expect(await killPayment(url, headers, 'secret')).toEqual({ status: 403, kills: 0 })
})

test('a read-only shop refuses every fault', async () => {
  expect(await killPayment(OWN, { origin: OWN }, undefined)).toEqual({ status: 403, kills: 0 })
})
