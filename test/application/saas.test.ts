/**
 * `crashTest` on the features of the example `saas` that run without SQL: mails, webhooks, digests (with a fixed count of
 * documents), payments, and the onboarding that is never verified. `test/examples/saas.test.ts` runs the whole example on PostgreSQL.
 */
import { join } from 'node:path'
import { Hono } from 'hono'
import { rolldown } from 'rolldown'
import { afterEach, expect, test, vi } from 'vitest'
import { type AppProcess, type CrashTest, crashTest, type TestDure } from '../../src/entries/testing.ts'

type Features = typeof import('../../examples/saas/features/digests.ts') &
  typeof import('../../examples/saas/features/mails.ts') &
  typeof import('../../examples/saas/features/onboarding.ts') &
  typeof import('../../examples/saas/features/payments.ts') &
  typeof import('../../examples/saas/features/webhooks.ts')

const DAY = 86_400_000
const tenant = { id: 't-1', email: 'alice@example.com' }

/** The example has one module-level `dure`. Each simulated process evaluates a bundle of the features with its own. */
async function compile(): Promise<(dure: TestDure) => Features> {
  const paths = ['digests', 'mails', 'onboarding', 'payments', 'webhooks'].map((name) =>
    join(import.meta.dirname, `../../examples/saas/features/${name}.ts`),
  )
  const entry = paths.map((path) => `export * from ${JSON.stringify(path)}`).join('\n')
  await using bundle = await rolldown({
    input: 'features',
    external: (id) => /^(hono|zod|drizzle-orm)|connections\.ts$|schema\.ts$|src\/entries/.test(id),
    plugins: [
      {
        name: 'entry',
        resolveId: (id) => (id === 'features' ? id : null),
        load: (id) => (id === 'features' ? entry : null),
      },
    ],
  })
  const [{ code }] = (await bundle.generate({ format: 'cjs' })).output
  const evaluate = new Function('require', 'exports', code)
  const modules = Object.entries({
    'entries/hono.ts': await import('../../src/entries/hono.ts'),
    'schema.ts': await import('../../examples/saas/schema.ts'),
    'drizzle-orm': await import('drizzle-orm'),
    hono: await import('hono'),
    zod: await import('zod'),
  })
  return (dure) => {
    const connections = { dure, db: { $count: async () => 3 }, env: { PROVIDERS_URL: 'http://providers' } }
    const features = {}
    evaluate((id: string) => modules.find(([name]) => id.endsWith(name))?.[1] ?? connections, features)
    return features as Features
  }
}
const load = await compile()

interface World {
  /** The paths of the requests that had an effect: a repeat of an idempotency key or a webhook id has none. */
  readonly effects: string[]
  /** The routes of the newest process. */
  routes?: Hono
}

function setup(): World {
  const [effects, keys] = [[] as string[], new Set<string>()]
  vi.stubGlobal('fetch', async (url: string | URL, { headers, signal }: RequestInit) => {
    signal?.throwIfAborted()
    const key = new Headers(headers).get('idempotency-key') ?? new Headers(headers).get('webhook-id')
    if (key === null || !keys.has(key)) effects.push(new URL(url).pathname)
    if (key !== null) keys.add(key)
    return Response.json({})
  })
  return { effects }
}
afterEach(() => vi.unstubAllGlobals())

const expectEffects = (
  expected: readonly string[],
  app: AppProcess<World>,
  run: CrashTest<World, unknown>['run'],
) =>
  crashTest({
    realWaitMs: 60_000,
    setup,
    app,
    run,
    // Deleting a bucket twice is harmless.
    check: (_dure, { effects }) =>
      expect(effects.filter((path, at) => path !== '/buckets/delete' || path !== effects[at - 1])).toEqual(
        expected,
      ),
  })

const routesOf = (routes: object): Hono =>
  new Hono()
    .use((context, next) => {
      context.set('tenant' as never, tenant as never)
      return next()
    })
    .route('/', routes as Hono)
    .onError((error) => new Response(error.message, { status: 503 }))

test('the webhooks of a tenant arrive in order', () =>
  expectEffects(
    ['/1', '/2'],
    (dure) => load(dure).workOnWebhooks(),
    (dure) =>
      load(dure).webhooks.addMany(
        [1, 2].map((n) => ({ tenantId: 't-1', url: `http://hooks/${n}`, event: {} })),
      ),
  ))

test('a daily digest is mailed once', () =>
  expectEffects(
    ['/mails'],
    (dure) => {
      const features = load(dure)
      return Promise.all([features.workOnDigests(), features.workOnMails()])
    },
    async (dure) => {
      await routesOf(load(dure).digestRoutes).request('/', { method: 'PUT', body: '{"timeZone":"UTC"}' })
      await dure.advance(DAY)
    },
  ))

test('the bucket of a tenant that is never verified is deleted after a week', () =>
  expectEffects(
    ['/buckets/create', '/buckets/delete'],
    (dure) => load(dure).onboarding.work(),
    async (dure) => {
      await load(dure).onboarding.start({ tenantId: tenant.id, email: tenant.email }, { id: tenant.id })
      await dure.advance(8 * DAY)
    },
  ))

test('a payment that the client retries is charged once', () =>
  expectEffects(
    ['/charges'],
    (dure, world) => (world.routes = routesOf(load(dure).paymentRoutes)),
    async (dure, world) => {
      const request = { method: 'POST', headers: { 'idempotency-key': 'p-1' }, body: '{"cents":500}' }
      const statuses: number[] = []
      while (!statuses.includes(201)) {
        void Promise.resolve(world.routes!.request('/', request)).then(({ status }) => statuses.push(status))
        await dure.advance(60_000)
      }
    },
  ))
