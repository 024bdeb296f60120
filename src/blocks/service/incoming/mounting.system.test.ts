import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { getRequestListener } from '@hono/node-server'
import express from 'express'
import { type FastifyReply, type FastifyRequest, fastify } from 'fastify'
import { Hono } from 'hono'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../../app/dure.ts'
import { idempotent as forExpress } from '../../../integrations/express.ts'
import { idempotent as forFastify, rateLimit } from '../../../integrations/fastify.ts'
import { idempotent as forHono } from '../../../integrations/hono.ts'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { Log } from '../../core/log.ts'
import { currentCall } from '../call-context.ts'
import type { IdempotentOptions } from './idempotent-options.ts'

type Options = IdempotentOptions<unknown>
const PUBLIC = { callerOf: () => 'public' }
type Handler = () => Promise<string>

function setUp() {
  const model = new ReferenceModel({ nowMs: () => nodeTime.clock.monotonicMs(), timer: nodeTime.timer })
  const dure = new Dure(new ReferenceStore(model))
  const warn = vi.spyOn(Log.prototype, 'warn')
  onTestFinished(async () => {
    warn.mockRestore()
    await dure.close()
  })
  const runs: string[] = []
  const handler: Handler = async () => `run ${runs.push(currentCall()!.idempotencyKey!)}`
  return { dure, runs, handler, warnings: () => warn.mock.calls.map(([{ event }]) => event) }
}

/** Builds a test app for each web framework, with the `idempotent` middleware mounted once per element of `mounts`. */
const frameworks: Readonly<
  Record<string, (dure: Dure, mounts: readonly Options[], handler: Handler) => Promise<RequestListener>>
> = {
  async hono(dure, mounts, handler) {
    const app = new Hono().onError((error, c) => c.text(error.message, 500))
    for (const options of mounts) app.use(forHono(dure, options))
    app.post('/', async (c) => c.text(await handler()))
    return getRequestListener(app.fetch, { overrideGlobalObjects: false })
  },
  async express(dure, mounts, handler) {
    const app = express()
    for (const options of mounts) app.use(forExpress<express.Request>(dure, options))
    return app.post('/', async (_, response) => void response.send(await handler()))
  },
  async fastify(dure, mounts, handler) {
    const app = fastify()
    for (const options of mounts) await app.register(forFastify<FastifyRequest>(dure, options))
    await app.post('/', handler).ready()
    return app.routing
  },
}

describe.each(Object.keys(frameworks))('%s', (framework) => {
  async function serve(dure: Dure, mounts: readonly Options[], handler: Handler) {
    const server = createServer(await frameworks[framework]!(dure, mounts, handler)).listen(0, '127.0.0.1')
    await once(server, 'listening')
    onTestFinished(() => server.close().closeAllConnections())
    return async (key = 'k', more = {}) => {
      const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
      const response = await fetch(url, {
        method: 'POST',
        body: 'x',
        headers: { 'idempotency-key': key, ...more },
      })
      const text = await response.text()
      return response.ok || response.status === 500 ? text : response.status
    }
  }

  test.for([undefined, null, '', ['acme', undefined], []])(
    'nothing is replayed if callerOf returns %o',
    async (caller) => {
      const { dure, handler, warnings } = setUp()
      await (await serve(dure, [PUBLIC], handler))('earlier')
      const send = await serve(dure, [{ callerOf: () => caller }], handler)
      expect([await send('earlier'), await send(), await send()]).toEqual(['run 2', 'run 3', 409])
      expect(warnings()).toContain('caller-not-identified')
    },
  )

  test.each([undefined, {}, { callerOf: 'alice' }])(
    '%o is refused with the line to write',
    async (options) => {
      const { dure, handler } = setUp()
      await expect(serve(dure, [options as never], handler)).rejects.toMatchObject({
        code: 'invalid',
        message: expect.stringMatching(
          /write idempotent\(dure, { callerOf: \(.*callerOf: \(\) => 'public' }\)/,
        ),
      })
    },
  )

  test('callerOf may return a number or a promise, and the error for an object names it', async () => {
    const { dure, handler } = setUp()
    const results = [0, Promise.resolve(1), '0', {} as string]
    const send = await serve(dure, [{ callerOf: () => results.shift() }], handler)
    expect([await send(), await send(), await send()]).toEqual(['run 1', 'run 2', 'run 1'])
    expect(await send()).toContain('callerOf returned')
  })

  test('the parts of an id are kept apart', async () => {
    const { dure, handler } = setUp()
    const results = [
      ['a:b', 'c'],
      ['a', 'b:c'],
      ['a:b', 'c'],
    ]
    const send = await serve(dure, [{ callerOf: () => results.shift() }], handler)
    expect([await send(), await send(), await send()]).toEqual(['run 1', 'run 2', 'run 1'])
  })

  test('a second instance passes the request through, unless it differs from the first', async () => {
    const { dure, handler, warnings } = setUp()
    const send = await serve(dure, [PUBLIC, { ...PUBLIC }], handler)
    expect([await send(), await send(), warnings()]).toEqual(['run 1', 'run 1', []])
    for (const second of [{ callerOf: () => 'alice' }, { ...PUBLIC, rerunAfterCrash: true }]) {
      const twice = await serve(dure, [PUBLIC, second], handler)
      expect(await twice(`key-${Object.keys(second).length}`)).toContain('mounted twice')
    }
  })

  test('named services have their own keys', async () => {
    const { dure, handler, runs } = setUp()
    await (await serve(dure, [PUBLIC], handler))('earlier')
    const pay = await serve(dure, [{ ...PUBLIC, name: 'payments' }], handler)
    const ship = await serve(dure, [{ ...PUBLIC, name: 'shipping' }], handler)
    expect([await pay(), await ship(), await pay(), await ship()]).toEqual([
      'run 2',
      'run 3',
      'run 2',
      'run 3',
    ])
    expect([await pay('earlier'), new Set(runs).size]).toEqual(['run 1', 3])
  })

  test('two transactions with one key are refused, unlike those with derived keys and a later retry', async () => {
    const { dure, warnings } = setUp()
    let keys = ['k/debit', 'k/credit']
    const send = await serve(dure, [PUBLIC], async () => {
      for (const idempotencyKey of keys) await dure.transact(() => 1, { idempotencyKey })
      return 'done'
    })
    expect([await send('a'), await send('b'), warnings()]).toEqual(['done', 'done', []])
    keys = ['same', 'same']
    expect(await send('c')).toContain('give each transaction its own key')
  })
})

describe.each(['/route', '/scope'])('Fastify authenticates in a preHandler of the %s', (url) => {
  const users = new WeakMap<object, string>()
  const userOf = (request: object) => users.get(request)

  function serve(plugin: ReturnType<typeof forFastify>, handler: Handler) {
    let attempts = 0
    const authenticate = async (request: FastifyRequest, reply: FastifyReply) => {
      if (!request.headers.cookie) return reply.code(401).send()
      users.set(request, request.headers.cookie)
      request.body = { attempt: ++attempts }
      return undefined
    }
    const app = fastify()
    // Deliberately not awaited, so that the first route is declared before the plugin loads.
    void app.register(plugin)
    app.post('/route', { preHandler: authenticate }, handler)
    void app.register(async (scope) => void scope.addHook('preHandler', authenticate).post('/scope', handler))
    return async (...cookies: string[]) => {
      const results: (string | number)[] = []
      for (const cookie of cookies) {
        const headers = { cookie, 'idempotency-key': 'k' }
        const { statusCode, body } = await app.inject({ method: 'POST', url, headers, payload: {} })
        results.push(statusCode === 200 ? body : statusCode)
      }
      return results
    }
  }

  test('before callerOf and before a replay', async () => {
    const { dure, handler } = setUp()
    const send = serve(forFastify(dure, { callerOf: userOf }), handler)
    expect(await send('alice', 'bob', '', 'alice')).toEqual(['run 1', 'run 2', 401, 'run 1'])
  })

  test('before a replay with a constant caller', async () => {
    const { dure, handler } = setUp()
    expect(await serve(forFastify(dure, PUBLIC), handler)('alice', '', 'alice')).toEqual([
      'run 1',
      401,
      'run 1',
    ])
  })

  test('before rateLimit treats a request as having no key', async () => {
    const limiter = setUp().dure.limiter('api', { count: 1, perMs: 600_000 })
    const send = serve(rateLimit(limiter, { key: userOf }), async () => 'ok')
    expect(await send('alice', 'bob', 'alice')).toEqual(['ok', 'ok', 429])
  })
})
