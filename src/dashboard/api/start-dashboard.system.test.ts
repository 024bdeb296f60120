import { Validator } from '@seriousme/openapi-schema-validator'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { StoredEventLog } from '../../blocks/topic/stored-log/stored-event-log.ts'
import type { EventLog } from '../../ports/event-log/event-log.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { createLog } from '../../server/log/log.ts'
import { type DashboardOptions, startDashboard } from './start-dashboard.ts'

const refuse = () => Promise.reject(new Error('this test has no cluster'))

async function start(options: Partial<DashboardOptions> = {}) {
  const logged: Record<string, unknown>[] = []
  const dure = new Dure(new ReferenceStore(new ReferenceModel()))
  const dashboard = await startDashboard({
    port: 0,
    commands: null,
    nodes: () => [],
    act: refuse,
    keyspace: refuse,
    playStory: refuse,
    connect: async () => dure,
    log: createLog({ write: (line) => logged.push(JSON.parse(line)) }),
    ...options,
  })
  onTestFinished(() => dashboard.close())
  const send = (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${dashboard.port}${path}`, init)
  return { dure, dashboard, logged, send }
}

test('the server connects to the cluster when the page is opened, and again if that has failed', async () => {
  const connect = vi.fn(refuse)
  const { send } = await start({ connect })
  const statusOf = async (path: string) => (await send(path)).status

  expect([await statusOf('/v1/dashboard'), connect.mock.calls.length]).toEqual([200, 0])
  expect(await statusOf('/')).toBe(200)
  await expect.poll(() => connect.mock.calls.length).toBe(1)
  await statusOf('/v1/range')
  expect(connect).toHaveBeenCalledTimes(2)
})

test('topics are read from the event engine, which is closed with the dashboard', async () => {
  const elsewhere = new Dure(new ReferenceStore(new ReferenceModel()))
  await elsewhere.topic('orders').publish('tea')
  const stored = new StoredEventLog(elsewhere.store)
  const close = vi.fn(async () => {})
  const log: EventLog & AsyncDisposable = {
    guarantees: stored.guarantees,
    append: stored.append.bind(stored),
    read: stored.read.bind(stored),
    extent: stored.extent.bind(stored),
    trim: stored.trim.bind(stored),
    [Symbol.asyncDispose]: close,
  }
  const { dashboard, send } = await start({
    connect: async () => new ReferenceStore(new ReferenceModel()),
    events: { name: 'kafka', open: async () => log },
  })

  expect(await (await send('/v1/topics/orders/events')).json()).toMatchObject({ items: [{ data: 'tea' }] })
  await dashboard.close()
  expect(close).toHaveBeenCalled()
})

test('an event engine without its driver is reported, and the store is still served', async () => {
  const { logged, send } = await start({
    connect: async () => new ReferenceStore(new ReferenceModel()),
    events: { name: 'kafka', open: () => Promise.reject(new Error('install the driver')) },
  })
  expect((await send('/v1/queues')).status).toBe(200)
  expect(logged).toMatchObject([{ event: 'topics-not-connected', message: 'install the driver' }])
})

test('a client that is not a browser can use the API, and the changes of an operator are logged', async () => {
  const { dure, logged, send } = await start()
  expect((await send('/v1/keys/a', { method: 'PUT', body: '1' })).status).toBe(200)
  expect(await dure.keyspace('default').get('a')).toMatchObject({ value: 1 })
  expect(await (await send('/v1/queues/mails/pause', { method: 'POST' })).json()).toEqual({ paused: true })
  expect(logged).toMatchObject([{ event: 'audit', what: 'pauseQueue queue="mails"', status: 200 }])
})

test.each([{ origin: 'http://other.example' }, { 'sec-fetch-site': 'same-site' }])(
  'a change with %o is refused',
  async (headers) => {
    const { send } = await start()
    expect((await send('/v1/queues/mails/pause', { method: 'POST', headers: headers as never })).status).toBe(
      403,
    )
  },
)

test('the read-only mode refuses changes and serves reads', async () => {
  const { send } = await start({ readOnly: true })
  for (const path of ['/v1/queues/mails/pause', '/v1/keys/a'])
    expect(await (await send(path, { method: 'POST' })).text()).toContain('--read-only')
  expect((await send('/v1/range')).status).toBe(200)
  expect(await (await send('/v1/console')).json()).toMatchObject({ read_only: true, has_cluster: true })
})

test('the OpenAPI document is valid, and has only routes that are served', async () => {
  const { send } = await start()
  const document = (await (await send('/v1/openapi.json')).json()) as { paths: object }
  expect(await new Validator().validate(structuredClone(document))).toEqual({ valid: true })
  for (const path of Object.keys(document.paths))
    expect((await send(path.replace(/\{\w+\}/g, 'a'), { method: 'PATCH' })).status, path).toBe(405)
})
