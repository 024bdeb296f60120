/** `crashTest` on the server and the worker of the example `saas`. `test/examples/saas.system.test.ts` runs them on PostgreSQL. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { drizzle } from 'drizzle-orm/node-postgres'
import { rolldown } from 'rolldown'
import { afterEach, expect, test, vi } from 'vitest'
import { crashTest, type TestDure, testDure } from '../../src/entries/testing.ts'
import { newPGlite } from '../support/servers/pglite.ts'
import { isLong } from '../support/size.ts'

vi.setConfig({ testTimeout: 300_000 })

const DAY = 86_400_000
const EXAMPLE = join(import.meta.dirname, '../../examples/saas')
const uuid = (n: number): string => `00000000-0000-4000-8000-${String(n).padStart(12, '0')}`
const TENANT = `insert into tenants values ('${uuid(0)}', 'alice@example.com', 'http://hooks/hook', '${uuid(0)}', '${uuid(0)}', true)`
const documents = (count: number): string =>
  `${TENANT}; insert into documents select '${uuid(0)}', n, '' from generate_series(1, ${count}) as n`

/** The providers and the customer. */
class World {
  /** The requests that had an effect: a repeat of an idempotency key or a webhook id has none. */
  readonly #effects = new Map<unknown, { path: string; body: Record<string, unknown> }>()
  uuids = 0
  /** Makes the providers slow. */
  delay: (() => Promise<void>) | undefined
  /** May respond in place of a provider or an endpoint. The request then has no effect. */
  intercept: ((path: string) => Response | undefined) | undefined
  /** The handler of the newest server process. */
  serve!: (request: Request) => Promise<Response>

  constructor() {
    vi.stubGlobal('fetch', async (url: string | URL, { headers, signal, body, redirect }: RequestInit) => {
      await this.delay?.()
      signal?.throwIfAborted()
      const key = new Headers(headers).get('idempotency-key') ?? new Headers(headers).get('webhook-id')
      const path = new URL(url).pathname
      const intercepted = this.intercept?.(path)
      // By default, fetch follows a redirect with a GET, which succeeds and has no effect.
      if (intercepted?.headers.has('location') && redirect !== 'manual') return Response.json({})
      if (intercepted !== undefined) return intercepted
      this.#effects.set(key === null ? Symbol() : path + key, { path, body: JSON.parse(body as string) })
      return Response.json({})
    })
  }

  sent(path: string, field: string): unknown[] {
    return [...this.#effects.values()].filter((each) => each.path === path).map(({ body }) => body[field])
  }

  /** Repeats a request until it gets one of these statuses, as a client does after an error or a timeout. */
  async call(dure: TestDure, route: string, body?: object, statuses = [200, 201, 202]): Promise<string> {
    const [method, path] = route.split(' ') as [string, string]
    const headers = { authorization: `Bearer ${uuid(0)}`, 'idempotency-key': 'k' }
    let last: { status: number; text: string } | undefined
    for (let attempt = 0; attempt < 5; attempt++) {
      const request = new Request(`http://api${path}`, {
        method,
        headers,
        ...(body && { body: JSON.stringify(body) }),
      })
      const response = this.serve(request).then(async (own) => ({
        status: own.status,
        text: await own.text(),
      }))
      const timeout = dure.sleep(120_000).then(() => undefined)
      last = await Promise.race([response, timeout])
      if (last !== undefined && statuses.includes(last.status)) return last.text
      await timeout
    }
    throw new Error(`${route} responded with ${JSON.stringify(last)}`)
  }
}
afterEach(() => vi.unstubAllGlobals())

/** The example has one module-level `dure`. Each simulated process evaluates a bundle of its program with its own. */
async function compile(program: string): Promise<(dure: TestDure, world: World) => unknown> {
  await using bundle = await rolldown({
    input: join(EXAMPLE, program),
    external: (id) => /^(dure|@?hono|zod|drizzle-orm|node:)|connections\.ts$|schema\.ts$/.test(id),
    plugins: [
      { name: 'no top-level await', transform: (code) => code.replace(/^await /m, 'export const ready = ') },
    ],
  })
  const [{ code, imports }] = (await bundle.generate({ format: 'cjs' })).output
  const evaluate = new Function('require', 'exports', `${code}; return exports.ready`)
  const modules = new Map<string, unknown>()
  for (const id of imports.filter((each) => !/connections|node-server|node:crypto/.test(each)))
    modules.set(id, await import(id.endsWith('.ts') ? `../../examples/saas/${id}` : id))
  return (dure, world) => {
    const fakes = {
      dure,
      db: drizzle(dure.sql),
      env: { PROVIDERS_URL: 'http://providers' },
      logger: { info() {}, error: ({ err }: { err: Error }) => console.log(err.message) },
      onShutdown() {},
      serve: ({ fetch }: { fetch: World['serve'] }) => (world.serve = fetch),
      randomUUID: () => uuid(++world.uuids),
    }
    return evaluate((id: string) => modules.get(id.replace(/^\.\//, '')) ?? fakes, {})
  }
}
const app = { server: await compile('server.ts'), worker: await compile('worker.ts') }

const scenario = async <Result>(
  rows: string,
  run: (dure: TestDure, world: World) => Promise<Result>,
  check: (dure: TestDure, world: World, result: Result) => unknown,
) => {
  await crashTest({
    sql: newPGlite,
    realWaitMs: 60_000,
    ...(isLong ? { pairs: 5 } : { pairs: 1, faults: ['crash-after'] }),
    setup: async (sql) => {
      await sql.query(readFileSync(join(EXAMPLE, 'schema.sql'), 'utf8') + rows)
      return new World()
    },
    app,
    run,
    check,
  })
}

test.each(['verify', 'reject', 'ignore'])('a customer signs up, and chooses to %s the mail', (choice) =>
  scenario(
    '',
    async (dure, world) => {
      await world.call(
        dure,
        'POST /signup',
        { email: 'bob@example.com', webhookUrl: 'http://hooks' },
        [201, 409],
      )
      await dure.advance(300_000)
      if (choice === 'ignore') return dure.advance(8 * DAY)
      const token = String(world.sent('/mails', 'text')[0]).split(' ').at(-1)
      await world.call(dure, `POST /signup/${token}/${choice}`, {}, [202, 404])
    },
    async (dure, world) => {
      const isVerified = choice === 'verify'
      const { rows } = await dure.sql.query('table tenants')
      expect(rows).toMatchObject(isVerified ? [{ is_verified: true }] : [])
      expect(world.sent('/mails', 'subject')).toEqual(
        isVerified ? ['Welcome', 'Your workspace is ready'] : ['Welcome'],
      )
      expect(world.sent('/buckets/create', 'tenantId')).toEqual([
        rows[0]?.id ?? world.sent('/buckets/delete', 'tenantId')[0],
      ])
      // Deleting a bucket twice is harmless.
      expect(world.sent('/buckets/delete', 'tenantId').length === 0).toBe(isVerified)
    },
  ),
)

test('each saved version has its webhook, in order, and the last is indexed', () =>
  scenario(
    TENANT,
    async (dure, world) => {
      await world.call(dure, 'PUT /api/documents/a', { body: 'first' })
      await dure.advance(2_000)
      await world.call(dure, 'PUT /api/documents/a', { body: 'second' })
    },
    async (dure, world) => {
      const { version, body } = JSON.parse(await world.call(dure, 'GET /api/documents/a'))
      expect(body).toBe('second')
      expect(world.sent('/hook', 'version')).toEqual(Array.from({ length: version }, (_, at) => at + 1))
      expect(world.sent('/search', 'version').at(-1)).toBe(version)
    },
  ))

test('an export uploads every page, and can then no longer be cancelled', () =>
  scenario(
    documents(101),
    async (dure, world) => JSON.parse(await world.call(dure, 'POST /api/exports')).id,
    async (dure, world, id) => {
      expect(await world.call(dure, `GET /api/exports/${id}`)).toContain('"result":{"documents":101}')
      expect(new Set(world.sent('/uploads', 'offset'))).toEqual(new Set([0, 100]))
      expect(await world.call(dure, `DELETE /api/exports/${id}`)).toBe('{"isCancelled":false}')
    },
  ))

test('an export that is cancelled during an upload stops', () =>
  scenario(
    documents(1),
    async (dure, world) => {
      world.delay = () => dure.sleep(600_000)
      const { id } = JSON.parse(await world.call(dure, 'POST /api/exports'))
      await dure.advance(1_000)
      await world.call(dure, `DELETE /api/exports/${id}`)
      await dure.advance(900_000)
      return id
    },
    async (dure, world, id) => {
      expect(await world.call(dure, `GET /api/exports/${id}`)).toContain('"state":"cancelled"')
      expect(world.sent('/uploads', 'file')).not.toContain(id)
    },
  ))

test('a digest can be sent at once', () =>
  scenario(
    TENANT,
    async (dure, world) => {
      await world.call(dure, 'PUT /api/digest', { timeZone: 'UTC' })
      await world.call(dure, 'POST /api/digest/send')
    },
    (_dure, world) => expect(world.sent('/mails', 'text')).toContain('Documents: 0'),
  ))

test('a daily digest is mailed once, until it is deleted', () =>
  scenario(
    documents(3),
    async (dure, world) => {
      await world.call(dure, 'PUT /api/digest', { timeZone: 'UTC' })
      await dure.advance(DAY)
      await world.call(dure, 'DELETE /api/digest')
      await dure.advance(DAY)
    },
    async (dure, world) => {
      await world.call(dure, 'POST /api/digest/send', {}, [404])
      expect(world.sent('/mails', 'text')).toEqual(['Documents: 3'])
    },
  ))

test('a payment that the client retries is charged once', () =>
  scenario(
    TENANT,
    (dure, world) => world.call(dure, 'POST /api/payments', { cents: 500 }),
    (_dure, world) => expect(world.sent('/charges', 'cents')).toEqual([500]),
  ))

/** Runs the application once, without crashes. `call` sends one request, and returns its status. */
async function start() {
  const dure = await testDure({ sql: newPGlite, realWaitMs: 60_000 })
  await dure.sql.query(readFileSync(join(EXAMPLE, 'schema.sql'), 'utf8') + TENANT)
  const world = new World()
  await app.server(dure, world)
  await app.worker(dure, world)
  const call = async (route: string, body: object = {}, apiKey = uuid(0)): Promise<number> => {
    const [method, path] = route.split(' ') as [string, string]
    const headers = { authorization: `Bearer ${apiKey}`, 'idempotency-key': 'k' }
    const response = world.serve(
      new Request(`http://api${path}`, { method, headers, body: JSON.stringify(body) }),
    )
    await dure.advance(5_000)
    return (await response).status
  }
  return { dure, world, call, [Symbol.asyncDispose]: () => dure.close() }
}

const BOB = { email: 'bob@example.com', webhookUrl: 'http://hooks/hook' }
const [BOB_ID, BOB_KEY, BOB_TOKEN] = [uuid(1), uuid(2), uuid(3)]
const respond = (status: number, location?: string): Response =>
  new Response(null, { status, headers: location === undefined ? {} : { location } })

test('a rejected sign-up loses its key and its workspace, and the address can sign up again', async () => {
  await using saas = await start()
  const { dure, world, call } = saas
  world.intercept = (path) => (path === '/hook' ? respond(503) : undefined)
  await call('POST /signup', BOB)
  expect(await call('PUT /api/documents/a', { body: '' }, BOB_KEY)).toBe(200)
  expect(await call('PUT /api/digest', { timeZone: 'UTC' }, BOB_KEY)).toBe(200)
  await call(`POST /signup/${BOB_TOKEN}/reject`)
  world.intercept = undefined
  await dure.advance(DAY)
  expect((await dure.sql.query('table documents')).rows).toEqual([])
  expect(world.sent('/hook', 'id')).toEqual([])
  expect(world.sent('/mails', 'subject')).toEqual(['Welcome'])
  expect(world.sent('/search/delete', 'tenantId')).toEqual([BOB_ID])
  expect(await call('PUT /api/documents/a', { body: '' }, BOB_KEY)).toBe(401)
  expect(await call(`POST /signup/${BOB_TOKEN}/verify`)).toBe(404)
  expect(await call('POST /signup', BOB)).toBe(201)
})

test('an address that was not verified within a week can sign up again', async () => {
  await using saas = await start()
  await saas.call('POST /signup', BOB)
  expect(await saas.call('POST /signup', BOB)).toBe(409)
  await saas.dure.advance(8 * DAY)
  expect(await saas.call('POST /signup', BOB)).toBe(201)
})

test('a sign-up outlasts an outage of the providers, and its first answer decides', async () => {
  await using saas = await start()
  const { dure, world, call } = saas
  world.intercept = () => respond(302, '/maintenance')
  await call('POST /signup', BOB)
  for (const answer of ['verify', 'verify', 'reject']) await call(`POST /signup/${BOB_TOKEN}/${answer}`)
  await dure.advance(600_000)
  world.intercept = undefined
  await dure.advance(600_000)
  expect(world.sent('/mails', 'subject').sort()).toEqual(['Welcome', 'Your workspace is ready'])
})

test('a webhook follows a moved endpoint, and is retried after any other redirect', async () => {
  await using saas = await start()
  const { dure, world, call } = saas
  for (const [status, location] of [
    [301, '/moved'],
    [308, '/moved'],
    [302, '/login'],
    [301, '/hook'],
    [301, 'data:,'],
  ] as const) {
    world.intercept = (path) => (path === '/hook' ? respond(status, location) : undefined)
    await call('PUT /api/documents/a', { body: '' })
    world.intercept = undefined
    await dure.advance(60_000)
  }
  expect(world.sent('/moved', 'version')).toEqual([1, 2])
  expect(world.sent('/hook', 'version')).toEqual([3, 4, 5])
})

test('a digest accepts every name of a time zone', async () => {
  await using saas = await start()
  for (const timeZone of ['Asia/Kolkata', 'Asia/Calcutta', 'Europe/Kyiv', 'Asia/Ho_Chi_Minh', '+09:00'])
    expect(await saas.call('PUT /api/digest', { timeZone }), timeZone).toBe(200)
  for (const timeZone of ['Asia/Nowhere', ''])
    expect(await saas.call('PUT /api/digest', { timeZone })).toBe(400)
})

test('a payment can be retried after an outage, and is not charged again days later', async () => {
  await using saas = await start()
  const { dure, world, call } = saas
  const provider = vi.fn().mockReturnValueOnce(respond(500))
  world.intercept = provider
  expect(await call('POST /api/payments', { cents: 500 })).toBe(503)
  expect(await call('POST /api/payments', { cents: 500 })).toBe(201)
  await dure.advance(2 * DAY)
  expect(await call('POST /api/payments', { cents: 500 })).toBe(201)
  await dure.advance(2 * DAY)
  expect(await call('POST /api/payments', { cents: 900 })).toBe(422)
  expect(provider).toHaveBeenCalledTimes(2)
})

test('a declined payment is not reported as an outage', async () => {
  await using saas = await start()
  saas.world.intercept = () => respond(402)
  expect(await saas.call('POST /api/payments', { cents: 500 })).toBe(402)
})
