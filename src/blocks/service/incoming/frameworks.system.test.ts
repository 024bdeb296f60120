import { AsyncResource } from 'node:async_hooks'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import express from 'express'
import { fastify } from 'fastify'
import { Hono } from 'hono'
import { afterAll, describe, expect, test } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { guard } from '../../../app/guard.ts'
import type { DureError } from '../../../foundation/errors.ts'
import { idempotent as forExpress } from '../../../integrations/express.ts'
import { idempotent as forFastify } from '../../../integrations/fastify.ts'
import { idempotent as forHono } from '../../../integrations/hono.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { currentCall } from '../call-context.ts'

const { clock, timer } = nodeTime
const dure = new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))
afterAll(() => dure.close())

/** Returns the time that a call gets from work that the latest handler has left behind. */
let laterCall: () => Promise<number>

/** The application that runs on each framework. It responds with the number of times it has run. */
class Counted {
  #runs = 0

  /** Waits until the caller's deadline has passed, and returns the code with which the signal has aborted by then. */
  async waited(): Promise<string> {
    const { signal, callerLeftMs } = currentCall()!
    await new Promise((resolve) => setTimeout(resolve, callerLeftMs + 100))
    return signal.aborted ? (signal.reason as DureError).code : 'later'
  }

  respond({ status }: { readonly status?: number }): { readonly status: number; readonly body: object } {
    const { idempotencyKey, leftMs } = currentCall()!
    laterCall = AsyncResource.bind(guard(() => currentCall()!.leftMs, { timeoutMs: 3_600_000 }))
    return { status: status ?? 201, body: { run: ++this.#runs, idempotencyKey, isTimed: leftMs <= 60_000 } }
  }
}

interface Application {
  send(path: string, init: RequestInit): Promise<Response>
  close(): Promise<unknown>
}

const frameworks: Readonly<Record<string, () => Promise<Application>>> = {
  async hono() {
    const counted = new Counted()
    const app = new Hono()
    app.use(forHono(dure, { callerOf: (c) => c.req.header('authorization') ?? 'public' }))
    app.post('/*', async (c) => {
      if (c.req.path === '/waits') return c.text(await counted.waited())
      const { status, body } = counted.respond(await c.req.json())
      return c.json(body, status as 201, { 'x-run': 'yes' })
    })
    return { send: async (path, init) => app.request(path, init), close: async () => undefined }
  },
  async express() {
    const counted = new Counted()
    const app = express()
    app.use(
      express.json(),
      forExpress(dure, { callerOf: ({ headers }) => headers.authorization?.toString() ?? 'public' }),
    )
    app.post('/waits', async (_, response) => void response.send(await counted.waited()))
    app.post('/*path', (request, response) => {
      const { status, body } = counted.respond(request.body)
      response.status(status).set('x-run', 'yes').json(body)
    })
    const server: Server = createServer(app)
    await new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(undefined)))
    const { port } = server.address() as AddressInfo
    return {
      send: (path, init) => fetch(`http://127.0.0.1:${port}${path}`, init),
      close: async () => {
        server.closeAllConnections()
        server.close()
      },
    }
  },
  async fastify() {
    const counted = new Counted()
    const app = fastify()
    await app.register(
      forFastify(dure, { callerOf: ({ headers }) => headers.authorization?.toString() ?? 'public' }),
    )
    app.post('/waits', () => counted.waited())
    app.post('/*', async (request, reply) => {
      const { status, body } = counted.respond(request.body as { status?: number })
      return reply.code(status).header('x-run', 'yes').send(body)
    })
    const url = await app.listen({ port: 0, host: '127.0.0.1' })
    return { send: (path, init) => fetch(url + path, init), close: () => app.close() }
  },
}

describe.each(Object.keys(frameworks))('%s', (name) => {
  test('handles a request with an idempotency key once, and a request without one every time', async () => {
    const app = await frameworks[name]!()
    const send = (key: string | undefined, body: object = {}) =>
      app.send(`/${name}?a=1`, {
        method: 'POST',
        body: JSON.stringify(body),
        headers: { 'content-type': 'application/json', ...(key !== undefined && { 'idempotency-key': key }) },
      })
    const seen = async (response: Response) => [
      response.status,
      response.headers.get('x-run'),
      response.headers.get('idempotency-replayed'),
      await response.json(),
    ]
    const one = { run: 1, idempotencyKey: expect.stringMatching(/^[0-9a-f]{64}$/), isTimed: true }
    expect(await seen(await send(name))).toEqual([201, 'yes', null, one])
    expect(await seen(await send(name))).toEqual([201, 'yes', 'true', one])
    expect((await send(name, { other: true })).status).toBe(422)
    expect(await seen(await send(undefined))).toEqual([201, 'yes', null, { run: 2, isTimed: true }])
    // A 503 means that the request was not processed, so it is not stored.
    expect((await send(`${name}-2`, { status: 503 })).status).toBe(503)
    expect(await seen(await send(`${name}-2`, { status: 503 }))).toMatchObject([503, 'yes', null, { run: 4 }])
    expect((await send('é')).status).toBe(400)
    await app.close()
  })
  test('replays a response only to the original caller, and accepts long keys', async () => {
    const app = await frameworks[name]!()
    const key = `${name}-${'long'.repeat(400)}`
    const send = async (authorization: string) => {
      const headers = { 'content-type': 'application/json', 'idempotency-key': key, authorization }
      const response = await app.send('/once', { method: 'POST', body: '{}', headers })
      return [response.status, (await response.json()) as { readonly idempotencyKey?: string }] as const
    }
    const [status, first] = await send('Bearer of-alice')
    // The handler sees a 64-character hash of a long idempotency key, which is short enough to pass to a transaction.
    expect([status, first.idempotencyKey?.length]).toEqual([201, 64])
    expect(await send('Bearer of-alice')).toEqual([201, first])
    expect(await send('Bearer of-bob')).toEqual([201, expect.objectContaining({ run: 2 })])
    await app.close()
  })
  test.each([undefined, 'ends'])('ends the deadline with the response (key: %s)', async (key) => {
    const app = await frameworks[name]!()
    const headers = {
      'content-type': 'application/json',
      ...(key !== undefined && { 'idempotency-key': name + key }),
    }
    await (await app.send('/ends', { method: 'POST', body: '{}', headers })).text()
    expect(await laterCall()).toBeGreaterThan(60_000)
    await app.close()
  })
  test.each([
    [undefined, 'timeout'],
    ['waits', 'later'],
  ])(
    "aborts the signal of the handler at the caller's deadline only without a key (key: %s)",
    async (key, expected) => {
      const app = await frameworks[name]!()
      const headers = { 'dure-timeout-ms': '20', ...(key !== undefined && { 'idempotency-key': name + key }) }
      const response = await app.send('/waits', { method: 'POST', headers })
      expect(await response.text()).toBe(expected)
      await app.close()
    },
  )
})

test('headers that a Node.js handler passes as a list are stored', async () => {
  const handle = forExpress(dure, { callerOf: () => 'alice' })
  const server = createServer((request, response) =>
    handle(request, response, () => {
      response.setHeader('x-run', 'before')
      response.writeHead(201, ['x-run', 'yes', 'set-cookie', 'a=1', 'set-cookie', 'b=2']).end('done')
    }),
  )
  await new Promise((resolve) => server.listen(0, '127.0.0.1', () => resolve(undefined)))
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  for (const replayed of [null, 'true']) {
    const response = await fetch(url, { method: 'POST', headers: { 'idempotency-key': 'list' } })
    const { headers } = response
    expect([headers.get('x-run'), headers.getSetCookie()]).toEqual(['yes', ['a=1', 'b=2']])
    expect([await response.text(), headers.get('idempotency-replayed')]).toEqual(['done', replayed])
  }
  server.closeAllConnections()
  server.close()
})

test.each(['Express', 'Fastify'])(
  'close waits for a request without a key on %s, and no longer',
  async (name) => {
    const own = new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))
    let closing: Promise<void> | undefined
    const handle = async (): Promise<string> => {
      await new Promise((resolve) => setImmediate(resolve))
      // The test would time out if this waited for its timeout.
      closing = own.close({ timeoutMs: 600_000 })
      await new Promise((resolve) => setTimeout(resolve, 200))
      await own.keyspace('k').put('a', 1)
      return 'stored'
    }
    if (name === 'Fastify') {
      const app = fastify()
      await app.register(forFastify(own, { callerOf: () => 'public' }))
      expect((await app.post('/', handle).inject({ method: 'POST', url: '/' })).body).toBe('stored')
    } else {
      const app = express().use(forExpress(own, { callerOf: () => 'public' }))
      await using server = createServer(
        app.post('/', async (_, response) => void response.send(await handle())),
      )
      await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
      expect(await (await fetch(url, { method: 'POST' })).text()).toBe('stored')
    }
    await closing
  },
)
