import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Hono } from 'hono'
import { expect, test } from 'vitest'
import { adminApp } from '../entries/hono.ts'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import { Dure } from './dure.ts'
import { open } from './open.ts'

const newStore = () =>
  new ReferenceStore(new ReferenceModel({ nowMs: () => nodeTime.clock.monotonicMs(), timer: nodeTime.timer }))

test('clients with separate stores call each other and reserve through a shared registry', async () => {
  await using server = createServer((_request, response) => response.end('{}')).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  await using registry = new Dure(newStore())
  await using stock = new Dure(newStore(), undefined, { registry })
  await using orders = new Dure(newStore(), undefined, { registry })

  await stock.service('stock').register({ url })
  expect(await registry.service('stock').instances()).toMatchObject([{ url }])
  expect((await orders.service('stock').fetch('/')).status).toBe(200)
  await orders.reserve('r-1', (parts) => parts.try({ service: 'stock', path: '/holds' }))
  const reservationIn = (dure: Dure) =>
    dure
      .saga('dure-reserve', () => {})
      .get('r-1')
      .state()
  expect(await reservationIn(orders)).toBeDefined()
  expect(await reservationIn(registry)).toBeUndefined()
})

test("a client's health, console and close cover its services in the registry", async () => {
  await using registry = new Dure(newStore())
  await using stock = new Dure(newStore(), undefined, { registry })
  await stock.service('stock').register({ url: 'http://127.0.0.1:1' })
  const admin = new Hono().use('*', adminApp(stock, { authorize: () => true }))
  expect(await (await admin.request('/v1/contents?kind=services')).json()).toMatchObject({
    items: [{ name: 'stock' }],
  })
  expect(JSON.stringify((await stock.health()).workers)).toContain('stock')
  await stock.close()
  expect(await registry.service('stock').instances()).toEqual([])
})

test('open refuses a registry that is not a client, and does not repeat it', async () => {
  const opening = open({ connect: ['127.0.0.1:1'], registry: 'postgres://app:secret@db/app' as never })
  await expect(opening).rejects.toMatchObject({
    code: 'invalid',
    message: expect.stringMatching(/^(?!.*secret).*registry is not a Dure client/),
  })
})
