import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import express from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../app/dure.ts'
import { recordingLogger } from '../blocks/core/testing/recording-logger.ts'
import type { Limiter } from '../blocks/limiter/limiter.ts'
import { DureError } from '../foundation/errors.ts'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import { rateLimit as forExpress } from './express.ts'
import { rateLimit as forFastify } from './fastify.ts'
import { rateLimit as forHono } from './hono.ts'

type Get = (headers: Record<string, string>) => Promise<Response>

const apps: Record<string, (limiter: Limiter, failOpen: boolean) => Promise<Get>> = {
  async hono(limiter, failOpen) {
    const app = new Hono()
    app.use(
      forHono(limiter, {
        failOpen,
        key: (c) => c.req.header('user'),
        cost: (c) => Number(c.req.header('cost') ?? 1),
      }),
    )
    app.get('/', (c) => c.text('ok')).onError((_, c) => c.text('error', 500))
    return async (headers) => app.request('/', { headers })
  },
  async express(limiter, failOpen) {
    const app = express()
    app.use(
      forExpress<express.Request>(limiter, {
        failOpen,
        key: (r) => r.get('user'),
        cost: (r) => Number(r.get('cost') ?? 1),
      }),
    )
    const server = app.get('/', (_, response) => void response.send('ok')).listen(0, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    return (headers) => fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`, { headers })
  },
  async fastify(limiter, failOpen) {
    const app = fastify()
    await app.register(
      forFastify(limiter, {
        failOpen,
        key: (r) => r.headers.user?.toString(),
        cost: (r) => Number(r.headers.cost ?? 1),
      }),
    )
    onTestFinished(() => app.close())
    const url = await app.get('/', async () => 'ok').listen({ port: 0, host: '127.0.0.1' })
    return (headers) => fetch(url, { headers })
  },
}

function setUp() {
  const { clock, timer } = nodeTime
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  const logger = recordingLogger()
  const dure = new Dure(store, nodeTime, { logger })
  return { store, logger, limiter: dure.limiter('api', { count: 2, perMs: 3_600_000 }) }
}

describe.for(Object.keys(apps))('%s', (name) => {
  test('a key that has used its allowance gets 429 with Retry-After', async () => {
    const get = await apps[name]!(setUp().limiter, false)
    const statuses: number[] = []
    const requests: Record<string, string>[] = [
      { user: 'a' },
      { user: 'a' },
      { user: 'a' },

      { user: 'a', cost: '0' },
      { user: 'b'.repeat(500), cost: '2' },
      { user: 'b', cost: '-1' },
    ]
    for (const headers of [...requests, { cost: '2' }, {}] as typeof requests)
      statuses.push((await get(headers)).status)
    expect(statuses).toEqual([200, 200, 429, 200, 200, 500, 200, 429])
    const refused = await get({ user: 'a' })
    expect(Number(refused.headers.get('retry-after')) / 3_600).toBeCloseTo(1, 1)
    expect(await refused.text()).toBe('Too Many Requests')
  })

  test('a cost above the count gets 429 without Retry-After, and takes nothing', async () => {
    const get = await apps[name]!(setUp().limiter, true)
    const refused = await get({ cost: '3' })
    expect([refused.status, refused.headers.get('retry-after')]).toEqual([429, null])
    expect(await refused.text()).toContain('costs 3 units, but the rate limit is 2')
    expect((await get({ cost: '2' })).status).toBe(200)
  })

  test.for([false, true])('an outage is logged once (failOpen: %s)', async (failOpen) => {
    const { store, logger, limiter } = setUp()
    const get = await apps[name]!(limiter, failOpen)
    const read = vi.spyOn(store, 'get').mockRejectedValue(new DureError('unavailable', 'db-1 is down'))
    for (const response of [await get({}), await get({})])
      expect([response.status, await response.text()]).toEqual(
        failOpen ? [200, 'ok'] : [503, 'Service Unavailable'],
      )
    read.mockRestore()
    expect((await get({})).status).toBe(200)
    expect(logger.events()).toEqual(['retrying', 'recovered'])
  })
})

test('a missing key function, or a Dure in place of the limiter, is refused at once', () => {
  expect(() => forHono(setUp().limiter, {} as never)).toThrow('key is undefined')
  expect(() => forHono({} as never, { key: () => 'a' })).toThrow('expects a limiter')
})
