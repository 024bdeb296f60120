import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import express from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { participant as forExpress } from '../../integrations/express.ts'
import { participant as forFastify } from '../../integrations/fastify.ts'
import { participant as forHono } from '../../integrations/hono.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { type Holder, holdHandler } from './hold-handler.ts'
import type { Reserving } from './reservations.ts'

const { clock, timer } = nodeTime
const dure = new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))
const stock = dure.keyspace<number>('stock')
const urls: string[] = []
const servers: Server[] = []

interface Wish {
  readonly item: string
  readonly count: number
}

/** Stock counts by item. Held units are counted under `item held`, and sold units under `item sold`. */
const holder: Holder<Wish> = {
  try: (tx, { item, count }) => move(tx, item, `${item} held`, count),
  confirm: (tx, { item, count }) => move(tx, `${item} held`, `${item} sold`, count),
  cancel: (tx, { item, count }) => move(tx, `${item} held`, item, count),
}

async function move(
  tx: Parameters<Holder['try']>[0],
  from: string,
  to: string,
  count: number,
): Promise<void> {
  const [there, here] = await tx.get(stock, [from, to])
  if ((there.value ?? 0) < count) throw new Error(`there are not ${count} of ${from}`)
  tx.put(stock, from, there.value! - count)
  tx.put(stock, to, (here.value ?? 0) + count)
}

const stockOf = async (item: string) =>
  Promise.all([item, `${item} held`, `${item} sold`].map(async (key) => (await stock.get(key)).value ?? 0))

beforeAll(async () => {
  const hono = new Hono().post('/hold', forHono(dure, holder))
  servers.push(serve({ fetch: hono.fetch, port: 0, hostname: '127.0.0.1' }) as Server)
  const app = express()
  app.post('/hold', express.json(), forExpress(dure, holder))
  servers.push(createServer(app).listen(0, '127.0.0.1'))
  const fast = fastify()
  fast.post('/hold', forFastify(dure, holder))
  await fast.listen({ port: 0, host: '127.0.0.1' })
  servers.push(fast.server)
  for (const server of servers) {
    if (!server.listening) await new Promise((resolve) => server.once('listening', resolve))
    urls.push(`http://127.0.0.1:${(server.address() as AddressInfo).port}/hold`)
  }
})

afterAll(async () => {
  for (const server of servers) server.close()
  await dure.close()
})

test('services of three frameworks confirm together, once, and cancel together when one declines', async () => {
  for (const item of ['cup', 'pot', 'tea']) await stock.put(item, 5)
  const reserve = (id: string, count: number) =>
    dure.reserve(id, async (parts) => {
      for (const [i, item] of ['cup', 'pot', 'tea'].entries()) {
        await parts.try(urls[i]!, { item, count: item === 'tea' ? 2 * count : count })
      }
    })
  for (const _ of [1, 2]) await reserve('o-1', 2)
  for (const item of ['cup', 'pot']) expect(await stockOf(item)).toEqual([3, 0, 2])
  expect(await stockOf('tea')).toEqual([1, 0, 4])
  await expect(reserve('o-2', 1)).rejects.toMatchObject({
    code: 'not-acquired',
    message: expect.stringContaining('responded with 409: there are not 2 of tea'),
  })
  await expect(reserve('o-2', 1)).rejects.toThrow('the reservation o-2 was cancelled')
  for (const item of ['cup', 'pot']) expect(await stockOf(item)).toEqual([3, 0, 2])
})

test('a reservation can fall back to another service when one declines', async () => {
  for (const [item, count] of [
    ['mug', 0],
    ['can', 3],
  ] as const)
    await stock.put(item, count)
  const ask = (parts: Reserving, i: number, item: string) => parts.try(urls[i]!, { item, count: 1 })
  await dure.reserve('m-1', async (parts) => {
    await ask(parts, 0, 'mug').catch(() => Promise.all([ask(parts, 1, 'can'), ask(parts, 2, 'can')]))
  })
  expect(await stockOf('can')).toEqual([1, 0, 2])
  const { steps } = (await dure
    .saga('dure-reserve', () => {})
    .get('m-1')
    .state())!
  expect(steps.map(({ name, state }) => `${name.split('.')[0]}: ${state}`).slice(-3)).toEqual([
    'give back 1: done',
    'confirm 2: done',
    'confirm 3: done',
  ])
})

test('a failed request is retried, and a reservation that times out is cancelled', async () => {
  await stock.put('jar', 1)
  let requests = 0
  const respond = holdHandler(dure, holder)
  const flaky = createServer(async (request, response) => {
    const body = JSON.parse((await request.toArray()).join(''))
    const { 'dure-hold': key, 'dure-phase': phase } = request.headers
    const { status, text } = await respond(`${key}`, `${phase}`, body)
    // The first request takes effect but gets a 500 response.
    response.writeHead(++requests === 1 ? 500 : status).end(text)
  }).listen(0, '127.0.0.1')
  servers.push(flaky)
  await new Promise((resolve) => flaky.once('listening', resolve))
  const url = `http://127.0.0.1:${(flaky.address() as AddressInfo).port}`
  const wish: Wish = { item: 'jar', count: 1 }
  const tooLong = async (parts: Reserving) => {
    await parts.try(url, wish)
    await new Promise(() => {})
  }
  const slow = dure.reserve('j-1', tooLong, {
    timeoutMs: 500,
  })
  await expect(slow).rejects.toMatchObject({ code: 'timeout' })
  await expect.poll(() => stockOf('jar')).toEqual([1, 0, 0])
  await dure.reserve('j-2', (parts) => parts.try(url, wish))
  expect(await stockOf('jar')).toEqual([0, 0, 1])
  await expect(dure.reserve('j-3', (parts) => parts.try('stock/hold'))).rejects.toThrow(/begins with http/)
})

test('duplicated, delayed and reordered requests take effect at most once', async () => {
  await stock.put('box', 9)
  const respond = holdHandler(dure, holder)
  const ask = async (...phases: readonly string[]) => {
    const key = phases.join()
    const found: number[] = []
    for (const phase of phases) found.push((await respond(key, phase, { item: 'box', count: 1 })).status)
    return found
  }
  expect(await ask('cancel', 'try', 'confirm')).toEqual([200, 409, 409])
  expect(await ask('try', 'try', 'cancel', 'cancel', 'try')).toEqual([200, 200, 200, 200, 409])
  expect(await ask('try', 'confirm', 'confirm', 'try', 'cancel')).toEqual([200, 200, 200, 200, 409])
  expect(await ask('confirm')).toEqual([409])
  const all = await Promise.all(
    Array.from({ length: 5 }, () => respond('same', 'try', { item: 'box', count: 1 })),
  )
  expect(all.map(({ status }) => status)).toEqual([200, 200, 200, 200, 200])
  expect(await stockOf('box')).toEqual([7, 1, 1])
  expect((await respond(undefined, 'try', { item: 'box', count: 1 })).status).toBe(400)
})
