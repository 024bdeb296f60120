/** The blob routes over real sockets, on every server that has them. */
import { execFile } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { type ClientRequest, request, type Server } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { serve } from '@hono/node-server'
import express from 'express'
import Fastify from 'fastify'
import { Hono } from 'hono'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { findPython } from '../../examples/polyglot/python-worker.ts'
import { Dure } from '../../src/app/dure.ts'
import { readPage } from '../../src/blocks/core/rows/read-pages.ts'
import { type DashboardOptions, startDashboard } from '../../src/dashboard/api/start-dashboard.ts'
import { adminApp as forExpress } from '../../src/entries/express.ts'
import { adminApp as forFastify } from '../../src/entries/fastify.ts'
import { type AdminOptions, adminApp as forHono } from '../../src/entries/hono.ts'
import { text, utf8 } from '../../src/foundation/bytes.ts'
import { blobKeyspace } from '../../src/ports/key-value/blob-keys.ts'
import { prefixRange } from '../../src/ports/key-value/prefix-range.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { createLog } from '../../src/server/log/log.ts'
import { type ServerOptions, startServer } from '../../src/server/start-server.ts'
import { BODY_BYTES_MAX } from '../../src/server/transport/request-body.ts'
import { slowClientLimits } from '../../src/server/transport/slow-client-limits.ts'
import { hasPrerequisite } from '../support/prerequisite.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const content = randomBytes(BODY_BYTES_MAX + 5)
const etag = `"${createHash('sha256').update(content).digest('hex')}"`
const admin: AdminOptions<unknown> = { authorize: (_, { params }) => params.key !== 'private/a' }
const log = createLog({ level: 'error' })

type Start = (
  dure: Dure,
) => Promise<{ readonly port: number; close(options: { timeoutMs: number }): unknown }>

async function listening(server: Server): ReturnType<Start> {
  if (!server.listening) await once(server, 'listening')
  return { port: (server.address() as AddressInfo).port, close: () => server.close().closeAllConnections() }
}

const onHono = (dure: Dure, app = new Hono()) =>
  listening(
    serve({ fetch: app.use('/*', forHono(dure, admin)).fetch, hostname: '127.0.0.1', port: 0 }) as Server,
  )
const onExpress = (dure: Dure, app = express()) =>
  listening(app.use(forExpress(dure, admin)).listen(0, '127.0.0.1'))

const servers = {
  node: ({ store }) =>
    startServer({ httpHost: '127.0.0.1', httpPort: 0, log, store, node: {} } as ServerOptions),
  dashboard: (dure) =>
    startDashboard(
      { port: 0, log, connect: async () => dure } as DashboardOptions,
      { observeUnwatched() {} } as never,
    ),
  Hono: onHono,
  Express: onExpress,
  async Fastify(dure) {
    const app = Fastify()
    await app.register(forFastify(dure, admin))
    await app.listen({ host: '127.0.0.1', port: 0 })
    return listening(app.server)
  },
} satisfies Record<string, Start>

async function setUp(start: Start) {
  const logger = { warn: vi.fn(), error: vi.fn() }
  const dure = new Dure(new ReferenceStore(new ReferenceModel()), undefined, { logger })
  const server = await start(dure)
  onTestFinished(async () => void (await server.close({ timeoutMs: 0 })))
  const origin = `http://127.0.0.1:${server.port}`
  const url = `${origin}/v1/blobs/models`
  return {
    dure,
    logger,
    origin,
    url,
    get: (key: string, headers = {}, method = 'GET') => fetch(`${url}/keys/${key}`, { headers, method }),
    put: (key: string, body: string | Buffer, headers = {}) =>
      fetch(`${url}/keys/${key}`, { method: 'PUT', body, headers }),
    rows: (kind: string, reverse = false) =>
      readPage(dure.store, prefixRange(utf8(`${blobKeyspace('models')}\0${kind}/`)), { reverse, limit: 1 }),
  }
}

function beginRequest(method: string, url: string, first: Buffer | string): ClientRequest {
  // The tests cut these connections.
  const outgoing = request(url, { method }).on('error', () => undefined)
  outgoing.write(first)
  return outgoing
}

/** Like Python's urllib, fails unless the server takes the whole request. */
async function sendThenRead(url: string): Promise<string> {
  const { host, hostname, port, pathname, search } = new URL(url)
  const body = Buffer.alloc(30_000_000)
  const socket = connect(Number(port), hostname).pause()
  socket.write(
    `PUT ${pathname}${search} HTTP/1.1\r\nhost: ${host}\r\nconnection: close\r\ncontent-length: ${body.length}\r\n\r\n`,
  )
  await new Promise((resolve, reject) =>
    socket.on('error', reject).write(body, (error) => (error ? reject(error) : resolve(undefined))),
  )
  return text(Buffer.concat(await socket.toArray()))
}

describe.for(Object.entries(servers))('%s', ([name, start]) => {
  test('stores a body above the JSON limit, and serves it as a download', async () => {
    const { get, put } = await setUp(start)
    const key = `run/${encodeURIComponent('한 "a"\r\n.html')}`
    expect((await put(key, content, { 'content-type': 'text/html' })).headers.get('etag')).toBe(etag)
    for (const method of ['GET', 'HEAD']) {
      const response = await get(key, {}, method)
      expect(Object.fromEntries(response.headers), method).toMatchObject({
        etag,
        'content-length': String(content.length),
        'content-type': 'application/octet-stream',
        'x-content-type-options': 'nosniff',
        'content-disposition': `attachment; filename="___a___.html"; filename*=UTF-8''%ED%95%9C%20%22a%22__.html`,
      })
      expect(content.equals(await response.bytes())).toBe(method === 'GET')
    }
    await put('empty', '')
    expect(await (await get('empty')).text()).toBe('')
  })

  test('a cut upload keeps the earlier blob, and the next upload resumes it', async () => {
    const { get, put, url, rows } = await setUp(start)
    await put('a', 'earlier')
    const upload = beginRequest('PUT', `${url}/keys/a`, content)
    await expect.poll(() => rows('upload')).toHaveLength(1)
    upload.destroy()
    await expect.poll(async () => text((await rows('upload'))[0]!.value)).toContain('isInterrupted')
    expect(await (await get('a')).text()).toBe('earlier')
    expect(await (await put('a', content)).json()).toMatchObject({
      resumed_bytes: expect.toSatisfy((bytes) => bytes > 0),
    })
  })

  test('a client that sends its whole body before it reads gets the refusal', async () => {
    const { url } = await setUp(start)
    expect(await sendThenRead(`${url}/keys/a?metadata=Infinity`)).toMatch(/^HTTP.1.1 400 .*is not JSON/s)
  })

  test('a damaged chunk cuts the download, or gives an error status if it is the first', async () => {
    const { dure, logger, get, put, rows } = await setUp(start)
    await put('a', content)
    await dure.store.put((await rows('chunk', true))[0]!.key, utf8('damaged'))
    const response = await get('a')
    expect(response.status).toBe(200)
    await expect(response.bytes()).rejects.toThrow()
    if (name !== 'node') expect(logger.error.mock.calls[0]![0]).toMatchObject({ event: 'download-failed' })
    const tail = await get('a', { range: 'bytes=-1' })
    expect([tail.status, await tail.json()]).toMatchObject([500, { code: 'corrupt' }])
  })
})

test.for(['node', 'dashboard'] as const)(
  'only an upload outlives the request timeout of a %s',
  async (name) => {
    const original = { ...slowClientLimits }
    onTestFinished(() => void Object.assign(slowClientLimits, original))
    Object.assign(slowClientLimits, {
      headersTimeout: 1_000,
      requestTimeout: 1_000,
      connectionsCheckingInterval: 100,
    })
    const { url, rows } = await setUp(servers[name])
    const upload = beginRequest('PUT', `${url}/keys/a`, content.subarray(0, 1 << 20))
    const uploaded = once(upload, 'response')
    await expect.poll(() => rows('upload')).toHaveLength(1)
    const [later] = await once(beginRequest('POST', `${url}/prune`, '{'), 'response')
    expect(later.statusCode).toBe(408)
    upload.end(content.subarray(1 << 20))
    expect((await uploaded)[0].headers.etag).toBe(etag)
  },
)

test('an upload whose metadata exceeds the URL gets its status', async () => {
  const { url } = await setUp(servers.node)
  expect(await sendThenRead(`${url}/keys/a?metadata=${'1'.repeat(20_000)}`)).toMatch(/^HTTP.1.1 431 /)
})

test('a request for a dry run deletes nothing', async () => {
  const { get, put, url, origin } = await setUp(servers.node)
  await put('a', 'x')
  const body = JSON.stringify({ keep_last: 0, dry_run: true })
  const headers = { 'content-type': 'application/json' }
  expect(await (await fetch(`${url}/prune`, { method: 'POST', body, headers })).json()).toEqual({
    deleted: ['a'],
  })
  for (const [target, body] of [
    [`${url}/keys/a?dry_run=true`, null],
    [`${url}/keys/a`, '{"dry_run":true}'],
    [`${origin}/v1/keys/a?dry_run=true`, null],
    [`${origin}/v1/keys/a`, '{"dryRun":true}'],
  ] as const) {
    const response = await fetch(target, { method: 'DELETE', body, headers })
    expect([response.status, await response.text()]).toEqual([400, expect.stringContaining('dry_run')])
  }
  expect((await get('a')).status).toBe(200)
})

test('a download supports range requests and conditional headers', async () => {
  const { get, put } = await setUp(servers.node)
  const current = (await put('a', '0123456789')).headers.get('etag')!
  const whole = [200, null, '0123456789']
  const cases: [Record<string, string>, unknown[]][] = [
    [{ range: 'bytes=0-0' }, [206, 'bytes 0-0/10', '0']],
    [{ range: 'bytes=7-', 'if-range': current }, [206, 'bytes 7-9/10', '789']],
    [{ range: 'bytes=8-99' }, [206, 'bytes 8-9/10', '89']],
    [{ range: 'bytes=-99' }, [206, 'bytes 0-9/10', '0123456789']],
    [{ range: 'bytes=10-' }, [416, 'bytes */10', expect.any(String)]],
    [{ range: 'bytes=-0' }, [416, 'bytes */10', expect.any(String)]],
    [{ range: 'bytes=5-2' }, whole],
    [{ range: 'bytes=0-1,4-5' }, whole],
    [{ range: 'bytes=7-', 'if-range': etag }, whole],
    [{ 'if-match': current, 'if-none-match': etag }, whole],
    [{ 'if-match': etag }, [412, null, expect.stringContaining('comparison-failed')]],
    [{ 'if-none-match': `${etag}, W/${current}` }, [304, null, '']],
  ]
  for (const [headers, expected] of cases) {
    const response = await get('a', headers)
    expect(
      [response.status, response.headers.get('content-range'), await response.text()],
      JSON.stringify(headers),
    ).toEqual(expected)
  }
})

test('blobs are listed in pages, and deleted', async () => {
  const { get, put, url } = await setUp(servers.node)
  for (const key of ['a/1?metadata={"loss":1}&ttl_ms=60000', 'a/2', 'b']) await put(key, 'x')
  const list = async (query: string) => (await fetch(`${url}?prefix=a/&${query}`)).json()
  expect(await list('limit=1')).toMatchObject({
    items: [{ metadata: { loss: 1 }, expires_at_ms: expect.any(Number) }],
    next: 'a/1',
  })
  expect(await list('cursor=a/1')).toMatchObject({ items: [{ key: 'a/2', size_bytes: 1 }], next: null })
  expect((await get('b', { 'if-match': etag }, 'DELETE')).status).toBe(400)
  expect(await (await get('b', {}, 'DELETE')).json()).toEqual({ changed: true })
  expect((await get('b')).status).toBe(404)
})

test('an upload that would store something other than the client meant is refused', async () => {
  const { get, put } = await setUp(servers.node)
  for (const key of ['a?metadata={', `a?sha256=${'0'.repeat(64)}`, ''])
    expect((await put(key, 'x')).status).toBe(400)
  const headers = {
    'if-none-match': '*',
    'content-range': 'bytes 1-1/2',
    'content-type': 'multipart/form-data',
  }
  for (const header of Object.entries(headers)) expect((await put('a', 'x', [header])).status).toBe(400)
  expect((await get('a')).status).toBe(404)
})

test.for<Start>([
  (dure) => onExpress(dure, express().use(express.json())),
  (dure) =>
    onHono(
      dure,
      new Hono().use((c, next) => c.req.json().then(next)),
    ),
])('adminApp refuses an upload that a middleware has parsed (%#)', async (start) => {
  const response = await (await setUp(start)).put('a', '{ }', { 'content-type': 'application/json' })
  expect(await response.text()).toContain('before the body parsers')
})

test('authorize gets the key', async () => {
  const { get, url } = await setUp(servers.Hono)
  expect(await sendThenRead(`${url}/keys/private/a`)).toMatch(/^HTTP.1.1 403 /)
  for (const key of ['private/a', 'private%2Fa']) expect((await get(key)).status).toBe(403)
})

const python = findPython()
const hasPython = hasPrerequisite({
  name: 'Python',
  isPresent: python !== undefined,
  remedy: 'apt-get install python3',
  requiredBy: 'DURE_REQUIRE_ENGINES',
})

test.runIf(hasPython)("the guide's Python program saves, prunes and restores a checkpoint", async () => {
  const { dure, origin } = await setUp(servers.node)
  const checkpoints = dure.blobs('checkpoints')
  for (const step of [1, 2, 3]) await checkpoints.put(`run-7/step-${step}`, utf8('old'))
  const cwd = temporaryDirectory('blob')
  writeFileSync(join(cwd, 'model.pt'), content)
  const page = readFileSync(new URL('../../docs/guides/blobs.md', import.meta.url), 'utf8')
  const program = /```python\n(.*?)```/s.exec(page)![1]!
  await promisify(execFile)(python!, ['-c', program], {
    cwd,
    env: { ...process.env, DURE_URL: origin, no_proxy: '*' },
  })
  expect(readFileSync(join(cwd, 'restored.pt')).equals(content)).toBe(true)
  expect(await checkpoints.get('run-7/step-1')).toBeUndefined()
})
