import { once } from 'node:events'
import { get, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import axe from 'axe-core'
import express from 'express'
import Fastify from 'fastify'
import { Hono } from 'hono'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import type { StoresOverview } from '../../src/dashboard/ui/view/stores-overview.ts'
import { adminApp as forExpress } from '../../src/entries/express.ts'
import { adminApp as forFastify } from '../../src/entries/fastify.ts'
import {
  type AdminAuditRecord,
  type AdminOperation,
  type AdminOptions,
  type AdminStores,
  adminApp,
} from '../../src/entries/hono.ts'
import { openStores, type Stores } from '../../src/entries/postgres.ts'
import { internal } from '../../src/foundation/internal.ts'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { launchChromium, requireChromium } from '../support/chromium.ts'
import {
  type Blocks,
  createServers,
  keyOf,
  openTestStores,
  setup,
} from '../support/servers/open-test-stores.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'
import { TcpDoor } from '../support/servers/tcp-door.ts'

const SLOW = { timeout: 60_000 }
const MARKUP = '<img src=x onerror=alert(1)>'

async function originOf(server: Server): Promise<string> {
  onTestFinished(() => server.close().closeAllConnections())
  if (!server.listening) await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Returns the URL of the console. */
async function mount(stores: AdminStores, options?: Partial<AdminOptions<unknown>>): Promise<string> {
  const app = new Hono().use('/admin/*', adminApp(stores, { authorize: () => true, ...options }))
  return `${await originOf(serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 }) as Server)}/admin`
}

const json = async <Body>(url: string): Promise<Body> => (await fetch(url)).json() as Promise<Body>
const statusOf = async (url: string, init?: RequestInit): Promise<number> => (await fetch(url, init)).status
const rowsAt = async (url: string) =>
  (await json<StoresOverview>(`${url}/v1/stores`)).stores.map(({ server, state, counts }) => [
    server,
    state,
    counts?.jobs_waiting,
  ])

describe.runIf(requirePostgres())('the console of several stores', SLOW, () => {
  const logger = { warn() {}, error() {} }
  let server: PostgresServer
  let servers: Record<'a' | 'b', string>
  let stores: Stores<Blocks>
  beforeAll(async () => {
    await (server = new PostgresServer('fsync = off\n')).start()
    servers = await createServers(server.url, 'a', 'b')
    stores = await openStores({ servers, count: 2, setup, logger })
    await stores.each(async ({ mails }, { number }) => {
      for (let n = 0; n <= number; n++) await mails.add('hello')
    })
  }, SLOW.timeout)
  afterAll(async () => {
    await stores?.close()
    await server[Symbol.asyncDispose]()
  })

  test('each framework serves all stores at the root, and each store below it', async () => {
    const options = { authorize: () => true }
    const fastify = Fastify()
    await fastify.register(forFastify(stores, options), { prefix: '/admin' })
    await fastify.listen({ host: '127.0.0.1', port: 0 })
    const others = [
      express().use('/admin', forExpress(stores, options)).listen(0, '127.0.0.1'),
      fastify.server,
    ]
    const urls = await Promise.all([
      mount(stores),
      ...others.map(async (each) => `${await originOf(each)}/admin`),
    ])
    for (const url of urls) {
      await expect
        .poll(() => rowsAt(url), SLOW)
        .toEqual([
          ['a', 'open', 1],
          ['b', 'open', 2],
        ])
      expect(await json(`${url}/stores/1/v1/queues/mails`)).toMatchObject({ waiting: 2 })
      expect(await json(`${url}/v1/store-of?key=${keyOf(stores, 1)}`)).toEqual({ number: 1 })
      expect(await (await fetch(`${url}/metrics`)).text()).toContain(
        'dure_store_server{store="1",server="b"} 1',
      )
      for (const path of ['stores/2/', 'stores/01/', 'v1/queues'])
        expect(await statusOf(`${url}/${path}`)).toBe(404)
      expect(await statusOf(`${url}/v1/store-of`)).toBe(400)
    }
  })

  test('authorize, the audit, readOnly and the cross-site check apply everywhere, and the path decides the store', async () => {
    const records: AdminAuditRecord[] = []
    const authorize = (_: unknown, { params }: AdminOperation) => params.store_number === '1'
    const url = await mount(stores, { authorize, onAudit: (record) => records.push(record) })
    for (const path of [
      '',
      'metrics',
      'v1/console',
      'v1/stores',
      'v1/store-of',
      'stores/0/',
      'stores/0/metrics',
      'stores/0/v1/queues',
    ])
      expect(await statusOf(`${url}/${path}?store_number=1`), path).toBe(403)
    const resume = '/stores/1/v1/queues/mails/resume'
    expect(await statusOf(url + resume, { method: 'POST' })).toBe(200)
    expect(records.map(({ operation }) => operation.params)).toEqual([{ queue: 'mails', store_number: '1' }])

    const readOnly = await mount(stores, { readOnly: true })
    expect(await statusOf(readOnly + resume, { method: 'POST' })).toBe(403)
    const headers = { origin: 'http://other.example' }
    for (const path of ['v1/stores', 'stores/1/v1/queues'])
      expect([
        await statusOf(`${readOnly}/${path}`),
        await statusOf(`${readOnly}/${path}`, { headers }),
      ]).toEqual([200, 403])
  })

  test('a server that hangs does not hold up the overview, which keeps the stores of that server under its name', async () => {
    const direct = new URL(servers.b)
    await using door = await TcpDoor.before(direct.host)
    const behindDoor = await openTestStores({
      a: servers.a,
      b: servers.b.replace(direct.host, door.endpoint),
    })
    const url = await mount(behindDoor)
    door.swallowAnswers()
    await expect
      .poll(() => rowsAt(url), SLOW)
      .toEqual([
        ['a', 'open', 1],
        ['b', 'unavailable', undefined],
      ])
    door.answerAgain()
    await expect
      .poll(() => rowsAt(url), SLOW)
      .toEqual([
        ['a', 'open', 1],
        ['b', 'open', 2],
      ])
  })

  /** The real stores, with another `status`. */
  const withStatus = (status: AdminStores['status']): AdminStores => ({
    all: stores.all,
    storeOf: (key) => stores.storeOf(key),
    metrics: () => stores.metrics(),
    status,
    [internal]: stores[internal],
  })

  test('the counts do not wait for the states, and no store is called open before its state is known', async () => {
    const url = await mount(withStatus(() => new Promise(() => undefined)))
    await expect
      .poll(() => rowsAt(url), SLOW)
      .toEqual([
        ['a', 'unknown', 1],
        ['b', 'unknown', 2],
      ])
  })

  test('dure dashboard writes to one store, and refuses other host names and requests without its token', async () => {
    const [port] = await freePorts(1)
    const stop = new AbortController()
    onTestFinished(() => stop.abort())
    const token = 'the-token-of-the-workers'
    const headers = { authorization: `Bearer ${token}` }
    const env = { DURE_POSTGRES_SERVERS: `a=${servers.a} b=${servers.b}`, DURE_DASHBOARD_TOKEN: token }
    const missing = await runInProcess(['dashboard', '--store', '2'], { env })
    expect(missing.stderr).toContain('there is no store 2')
    const args = ['dashboard', '--store', '1', '--port', `${port}`]
    const running = runInProcess(args, { env, interrupted: stop.signal })
    const url = `http://127.0.0.1:${port}`
    await expect.poll(() => statusOf(url), SLOW).toBe(200)
    const key = 'v1/keys/a%2Fb'
    expect(await statusOf(`${url}/stores/1/${key}`, { method: 'PUT', body: 'gold', headers })).toBeLessThan(
      300,
    )
    expect(await (await fetch(`${url}/stores/1/${key}`, { headers })).text()).toContain('gold')
    expect(await statusOf(`${url}/stores/0/${key}`, { headers })).toBe(404)
    for (const path of [`stores/1/${key}`, 'v1/stores', 'metrics', 'stores/2/'])
      expect(await statusOf(`${url}/${path}`), path).toBe(401)
    expect(await (await fetch(`${url}/stores/1/`)).text()).toContain('name="dure-store" content="1"')
    const [response] = await once(get(url, { headers: { host: 'other.example' } }), 'response')
    expect(response.resume().statusCode).toBe(403)
    stop.abort()
    expect(await running).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(`^${url}/stores/1/#token=[0-9a-f]{48}\n$`),
    })
  })

  test.runIf(requireChromium())(
    'the page names the stores that its totals omit, finds the store of a key, and links to it and back',
    async () => {
      const url = await mount(
        withStatus(async () => ({
          servers: [{ name: 'a' }, { name: 'b' }],
          stores: [
            { state: 'moving', server: 'a', problem: MARKUP },
            { state: 'open', server: 'b' },
          ],
        })),
      )
      const browser = await launchChromium()
      onTestFinished(() => browser.close())
      const page = await browser.newPage()
      await page.goto(url)
      await page.getByText('they leave out store 0.').waitFor()
      expect(await page.locator('.totals b').first().textContent()).toBe('2+')
      await page.getByRole('textbox').fill(`${MARKUP}&`)
      await page.keyboard.press('Enter')
      const found = page.getByRole('status').filter({ hasText: `${MARKUP}&` })
      expect(await found.getByRole('link').textContent()).toBe(`Store ${stores.storeOf(`${MARKUP}&`).number}`)
      expect([await page.getByText(MARKUP).count(), await page.locator('img').count()]).toEqual([2, 0])
      await page.evaluate(axe.source)
      const { violations } = await page.evaluate(() =>
        (globalThis as unknown as { axe: typeof axe }).axe.run(),
      )
      expect(violations.map(({ id, nodes }) => `${id}: ${nodes[0]!.html}`)).toEqual([])

      await page.getByRole('link', { name: '2', exact: true }).click()
      await page.getByRole('link', { name: 'mails' }).waitFor()
      expect([page.url(), await page.title()]).toEqual([
        `${url}/stores/1/#/queues`,
        'Queues · Store 1 · Dure',
      ])
      await page.getByRole('link', { name: 'All stores' }).click()
      await page.getByRole('heading', { name: 'Server b' }).waitFor()
      expect(page.url()).toBe(`${url}/`)
    },
  )
})
