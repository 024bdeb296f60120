import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import express from 'express'
import Fastify from 'fastify'
import { Hono } from 'hono'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../app/dure.ts'
import type { AdminOptions } from '../../dashboard/api/admin/admin-options.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { BODY_BYTES_MAX } from '../../server/transport/request-body.ts'
import { adminApp as forExpress } from '../express.ts'
import { adminApp as forFastify } from '../fastify.ts'
import { adminApp as forHono } from '../hono.ts'

type Options = AdminOptions<unknown>

/** Mounts the app below `/v1/{tenant}/admin`, in an application whose error handler responds with 418. */
const frameworks: Readonly<Record<string, (dure: Dure, options: Options) => Server | Promise<Server>>> = {
  Hono: (dure, options) => onHono(new Hono(), dure, options),
  'Hono after a middleware has read the body': (dure, options) =>
    onHono(
      new Hono().use((c, next) => c.req.text().then(next)),
      dure,
      options,
    ),
  Express: (dure, options) => onExpress(express(), dure, options),
  'Express after body parsers': (dure, options) =>
    onExpress(express().use(express.json({ limit: '8mb' }), express.text()), dure, options),
  async Fastify(dure, options) {
    const app = Fastify().setErrorHandler((_error, _request, reply) => reply.code(418).send())
    await app.register(forFastify(dure, options), { prefix: '/v1/:tenant/admin' })
    await app.listen({ host: '127.0.0.1', port: 0 })
    return app.server
  },
}

function onHono(app: Hono, dure: Dure, options: Options): Server {
  app.route('/v1/:tenant', new Hono().use('/admin/*', forHono(dure, options)))
  app.onError((_error, c) => c.body(null, 418))
  return serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 }) as Server
}

function onExpress(app: express.Express, dure: Dure, options: Options): Server {
  const onError: express.ErrorRequestHandler = (_error, _request, response, _next) => response.sendStatus(418)
  return app.use('/v1/:tenant/admin', forExpress(dure, options)).use(onError).listen(0, '127.0.0.1')
}

const newLogger = () => ({ debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() })
const newDure = (logger = newLogger()) =>
  new Dure(new ReferenceStore(new ReferenceModel()), undefined, { logger })

async function mount(framework: string, options: Partial<Options> = {}) {
  const logger = newLogger()
  const dure = newDure(logger)
  const server = await frameworks[framework]!(dure, { authorize: () => true, ...options })
  if (!server.listening) await once(server, 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1/acme/admin`
  const get = (path: string, init?: RequestInit) => fetch(base + path, init)
  const post = (path: string, body?: string, headers?: Record<string, string>) =>
    get(path, { method: 'POST', body, headers: { 'content-type': 'application/json', ...headers } })
  return { dure, logger, base, get, post }
}

const allow = (): boolean => true

test('a parameter of the mount path may have a regular expression that contains a slash', async () => {
  const hono = new Hono().use('/:tenant{[^/]+}/admin/*', forHono(newDure(), { authorize: allow }))
  expect((await hono.request('/acme/admin/v1/console')).status).toBe(200)
  const fastify = Fastify()
  await fastify.register(forFastify(newDure(), { authorize: allow }), { prefix: '/:tenant(^[^/]+)/admin' })
  expect((await fastify.inject('/acme/admin/v1/console')).statusCode).toBe(200)
})

const JOBS = '/v1/queues/mails/jobs'
const PAUSE = '/v1/queues/mails/pause'

describe.each(Object.keys(frameworks))('%s', (framework) => {
  test('serves the console and the document, with or without a trailing slash', async () => {
    const { base, get } = await mount(framework)
    for (const path of ['', '/', '?from=menu']) {
      const page = await get(path)
      expect(page.headers.get('content-security-policy')).toContain("frame-ancestors 'none'")
      expect(await page.text()).toContain('<title>Dure</title>')
    }
    expect(await (await get('/v1/console')).json()).toMatchObject({ read_only: false, has_cluster: false })
    const { servers } = (await (await get('/v1/openapi.json')).json()) as { servers: [{ url: string }] }
    expect(new URL(servers[0].url, `${base}/v1/openapi.json`).href).toBe(`${base}/`)
    expect((await get('/v1/members')).status).toBe(404)
    expect((await get('/v1/console', { method: 'HEAD' })).status).toBe(200)
  })

  test('serves metrics to a caller that may read nothing else', async () => {
    const { get } = await mount(framework, { authorize: (_, { id }) => id === 'getMetrics' })
    const response = await get('/metrics')
    expect(response.headers.get('content-type')).toContain('text/plain; version=0.0.4')
    expect(await response.text()).toContain('\ndure_store_up 1\n')
    expect((await (await mount(framework, { authorize: () => false })).get('/metrics')).status).toBe(403)
  })

  test('serves jobs, keys, ranges and contents', async () => {
    const { dure, get, post } = await mount(framework)
    expect((await post(JOBS, '{"data":"한"}', { 'idempotency-key': 'a/b %' })).status).toBe(200)
    expect(await (await get(`${JOBS}/a%2Fb%20%25`)).json()).toMatchObject({ data: '한' })
    expect((await get('/v1/keys/a%2Fb', { method: 'PUT', body: '7' })).status).toBe(200)
    expect(await dure.keyspace('default').get('a/b')).toMatchObject({ value: 7 })
    expect(await (await get('/v1/range')).json()).toMatchObject({ rows: [{ key: 'a/b' }] })
    const contents = await get('/v1/contents?kind=queues')
    expect(await contents.json()).toMatchObject({ items: [{ name: 'mails' }] })
    expect(contents.headers.get('cache-control')).toBe('private, no-store')
    expect((await post(PAUSE)).status).toBe(200)
  })

  test('refuses a body that is too large or too deep, or has a number that would be rounded', async () => {
    const { post } = await mount(framework)
    expect((await post(JOBS, '{"data":9007199254740993}')).status).toBe(400)
    expect((await post(JOBS, `{"data":${'['.repeat(20_000)}${']'.repeat(20_000)}}`)).status).toBe(400)
    // Accept a failed request as well as a 413, because the server may close the connection while the client is still
    // sending.
    const tooLarge = await post(JOBS, JSON.stringify({ data: 'x'.repeat(BODY_BYTES_MAX) })).catch(
      () => undefined,
    )
    expect(tooLarge?.status ?? 413).toBe(413)
  })

  test("gives authorize the framework's request and the operation, and audits the user that it names", async () => {
    const [authorize, onAudit] = [
      vi.fn((_request: unknown, _operation: unknown) => ({ user: 'ada' })),
      vi.fn(),
    ]
    const { get, post } = await mount(framework, { authorize, onAudit })
    await post('/v1/queues/mails/bulk', '{"action":"cancel","ids":["a"]}')
    await get('/v1/keys/k')
    const operation = { access: 'operate', params: { queue: 'mails' } }
    expect(authorize.mock.calls.map(([, each]) => each)).toMatchObject([
      operation,
      { id: 'getKey', access: 'read', params: { keyspace: 'default', key: 'k' } },
    ])
    expect(onAudit.mock.calls.map(([record]) => record)).toMatchObject([
      { operation, user: 'ada', status: 200, details: { action: 'cancel', ids: ['a'] } },
    ])
    expect(onAudit.mock.calls[0]![1]).toBe(authorize.mock.calls[0]![0])
  })

  test("an error of authorize goes to the application's error handler, and nothing changes", async () => {
    const { dure, post } = await mount(framework, {
      authorize: () => Promise.reject(new Error('no session')),
    })
    expect((await post(JOBS, '{"data":1}', { 'idempotency-key': 'a' })).status).toBe(418)
    expect(await dure.queue('mails').get('a').state()).toBeUndefined()
  })

  test('closing the client ends a long poll', async () => {
    const authorize = vi.fn(() => true)
    const { dure, get } = await mount(framework, { authorize })
    await dure.queue('mails').add(1, { idempotencyKey: 'a' })
    const waiting = get(`${JOBS}/a?wait_ms=20000`)
    await expect.poll(() => authorize).toHaveBeenCalled()
    await dure.close()
    expect(await (await waiting).json()).toMatchObject({ code: 'closed', retryable: true })
  })
})

test.each([false, undefined, null, 'ada', 1, {}, { user: '' }, { user: 'ada', isAdmin: false }])(
  'authorize refuses by returning %j',
  async (decision) => {
    const { get, logger } = await mount('Hono', { authorize: async () => decision as never })
    expect((await get('/')).status).toBe(403)
    expect(logger.warn).toHaveBeenCalledTimes(decision ? 1 : 0)
  },
)

test('behind a proxy, Sec-Fetch-Site or the listed origins identify the console', async () => {
  const { base, post } = await mount('Express', { origins: ['http://admin.example'] })
  const statusOf = async (headers: Record<string, string>) => (await post(PAUSE, undefined, headers)).status
  expect(await statusOf({ origin: new URL(base).origin })).toBe(200)
  expect(await statusOf({ origin: 'https://shop.example', 'sec-fetch-site': 'same-origin' })).toBe(200)
  expect(await statusOf({ origin: 'http://admin.example' })).toBe(200)
  expect(await statusOf({ origin: 'http://other.example', 'x-forwarded-host': 'other.example' })).toBe(403)
  expect(await statusOf({ origin: 'null' })).toBe(403)
})

test('changes go to the logger by default, and when onAudit fails', async () => {
  for (const onAudit of [undefined, () => Promise.reject(new Error('the table is missing'))]) {
    const { logger, post } = await mount('Hono', { authorize: () => ({ user: 'ada' }), onAudit })
    expect((await post(PAUSE)).status).toBe(200)
    expect(logger.info).toHaveBeenCalledWith(
      expect.objectContaining({ event: 'audit', user: 'ada' }),
      'adminApp: "ada" called pauseQueue queue="mails": status 200',
    )
    expect(logger.error).toHaveBeenCalledTimes(onAudit ? 1 : 0)
  }
})

test.each([
  [undefined, 'needs an authorize function'],
  [{ authorize: true }, 'needs an authorize function'],
  [{ authorize: allow, readonly: true }, 'did you mean "readOnly"?'],
  [{ authorize: allow, readOnly: 'false' }, 'pass a boolean'],
  [{ authorize: allow, origins: ['admin.example'] }, 'needs origins'],
])('mounting with %j is refused', (options, message) => {
  for (const adminApp of [forHono, forExpress, forFastify] as ((dure: Dure, options: never) => unknown)[])
    expect(() => adminApp(newDure(), options as never)).toThrow(message)
})

test('each user has its own idempotency keys, and the audit record of a skip names the step', async () => {
  let user = 'acme'
  const onAudit = vi.fn()
  const { dure, post } = await mount('Hono', { authorize: () => ({ user }), onAudit })
  for (user of ['acme', 'globex']) {
    await post('/v1/commit', JSON.stringify({ puts: [{ key: user, value: 1 }] }), { 'idempotency-key': 'k' })
    expect((await dure.keyspace('default').get(user)).value).toBe(1)
  }
  await post('/v1/sagas/trip/runs/a/skip', '{"step":"book","result":1}')
  expect(onAudit.mock.lastCall![0].details).toEqual({ step: 'book' })
})

test.for([
  ['/v1/sagas/trip/runs/a/retry', { from: 'book' }],
  ['/v1/sagas/trip/retry', { state: 'stuck', key: 'acme', limit: 5 }],
  ['/v1/sagas/trip/purge', { key: 'acme' }],
  ['/v1/queues/mails/purge', { key: 'acme' }],
  ['/v1/erase', { key: 'acme' }],
] as const)('the audit record of %s says what was selected', async ([path, details]) => {
  const onAudit = vi.fn()
  await (await mount('Hono', { onAudit })).post(path, JSON.stringify(details))
  expect(onAudit.mock.lastCall![0]).toMatchObject({ operation: { access: 'operate' }, details, status: 200 })
})
