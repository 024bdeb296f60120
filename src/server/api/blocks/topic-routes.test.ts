import { expect, test } from 'vitest'
import { recordingLogger } from '../../../blocks/core/testing/recording-logger.ts'
import { StreamRows } from '../../../blocks/event-store/stream-rows.ts'
import { GroupRows } from '../../../blocks/topic/group/storage/group-rows.ts'
import { testDure } from '../../../entries/testing.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { callApi } from './testing/call-api.ts'
import type { TopicSummary } from './topic-routes.ts'

const ORDERS = '/v1/topics/orders'

test('events are published once, and listed from the start, a cursor or the end', async () => {
  await using dure = await testDure()
  const call = callApi(dure)
  for (const data of [1, 2, 2, 3])
    await call(
      `POST ${ORDERS}/events`,
      { data, key: `k${data % 2}` },
      { headers: { 'idempotency-key': `${data}` } },
    )
  const page = async (query: string) => (await call(`GET ${ORDERS}/events?${query}`)).body
  expect(await page('limit=2')).toMatchObject({ items: [{ data: 1, key: 'k1' }, { data: 2 }], next: '2' })
  expect(await page('cursor=2')).toMatchObject({ items: [{ data: 3 }], next: null })
  expect(await page('cursor=latest&limit=2')).toMatchObject({ items: [{ data: 2 }, { data: 3 }], next: null })
  expect(await page('cursor=latest&key=k1')).toMatchObject({ items: [{ data: 1 }, { data: 3 }] })
  await dure.topic('rooms').publish(1)
  expect((await call('GET /v1/topics?limit=1')).body).toMatchObject({
    items: [{ name: 'orders', events: 3 }],
    next: 'orders',
  })
  expect((await call('GET /v1/topics?cursor=orders')).body).toMatchObject({
    items: [{ name: 'rooms' }],
    next: null,
  })
})

test('the failing events of a group are listed, retried and dead-lettered', async () => {
  await using dure = await testDure({ logger: recordingLogger() })
  const call = callApi(dure)
  const handle = () => Promise.reject(new Error('bad'))
  await using _bank = await dure.topic('orders').subscribe('bank', handle, { backoffMs: 3_600_000 })
  for (const key of ['a', 'b']) await call(`POST ${ORDERS}/events`, { data: 1, key })
  await dure.advance(1_000)
  const [group] = ((await call(`GET ${ORDERS}`)).body as TopicSummary).groups
  expect(group).toMatchObject({ failing: 2, failing_since_ms: expect.any(Number) })
  expect(JSON.stringify(group)).not.toContain('bad')
  const FAILING = `${ORDERS}/groups/bank/failing-events`
  expect((await call(`GET ${FAILING}?limit=1`)).body).toMatchObject({
    items: [{ key: 'a', error: 'bad', attempts: 1, since_ms: group!.failing_since_ms }],
    next: '0.0',
  })
  expect((await call(`POST ${FAILING}/0.0/dead-letter`)).body).toEqual({ changed: true })
  expect((await call(`POST ${FAILING}/0.1/retry`)).body).toEqual({ changed: true })
  await dure.advance(1_000)
  expect((await call(`GET ${FAILING}?cursor=0.0`)).body).toMatchObject({
    items: [{ attempts: 2 }],
    next: null,
  })
  expect((await call(`POST ${FAILING}/0.0/retry`)).body).toEqual({ changed: false })
  expect((await call(`GET ${ORDERS}`)).body).toMatchObject({ groups: [{ failing: 1, dead_letters: 1 }] })
})

test('a poll with outage_ms is refused with advice', async () => {
  await using dure = await testDure()
  expect(await callApi(dure)(`POST ${ORDERS}/groups/bank/receive`, { outage_ms: 0 })).toMatchObject({
    status: 400,
    body: { message: expect.stringContaining('no circuit breaker') },
  })
})

test('the dead letters of a group are listed, retried with other data, and discarded', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  const handled: unknown[] = []
  const handle = ({ data }: { data: unknown }) =>
    data === 'good' ? handled.push(data) : Promise.reject(new Error('bad'))
  await using _bank = await dure.topic('orders').subscribe('bank', handle, { attempts: 1 })
  for (const data of [1, 2]) await call(`POST ${ORDERS}/events`, { data })
  await expect
    .poll(async () => (await call(`GET ${ORDERS}`)).body)
    .toMatchObject({ is_external: false, groups: [{ name: 'bank', members: 1, dead_letters: 2 }] })
  const DEAD = `${ORDERS}/groups/bank/dead-letters`
  expect((await call(`GET ${DEAD}?limit=1`)).body).toMatchObject({
    items: [{ data: 1, error_details: { message: 'bad' } }],
    next: '0.0',
  })
  expect((await call(`GET ${DEAD}?cursor=0.0`)).body).toMatchObject({
    items: [{ position: '0.1' }],
    next: null,
  })
  expect((await call(`POST ${DEAD}/0.0/retry`, { data: 'good' })).body).toEqual({ changed: true })
  expect((await call(`POST ${DEAD}/0.1/discard`)).body).toEqual({ changed: true })
  expect((await call(`POST ${DEAD}/0.1/retry`)).body).toEqual({ changed: false })
  await expect.poll(() => handled).toEqual(['good'])
})

test.for([
  ['offsets in several partitions', new GroupRows('orders', 'bank').position(0), '0.0.0'],
  ['offsets beyond the stored events', new GroupRows('orders', 'bank').position(0), '7'],
  ['direct publishers', utf8('+published\0orders\0'), ''],
  ['relayed events', utf8('+outbox\0orders'), '1'],
] as const)('a topic with %s is in Kafka, so the store takes no event for it', async ([, key, value]) => {
  await using dure = await testDure()
  const call = callApi(dure)
  await dure.store.put(key, utf8(value))
  const refused = { status: 400, body: { code: 'unsupported', message: expect.stringContaining('in Kafka') } }
  expect(await call(`POST ${ORDERS}/events`, { data: 1 })).toMatchObject(refused)
  expect(await call('POST /v1/commit', { events: [{ topic: 'orders', data: 1 }] })).toMatchObject(refused)
  expect(await call(`GET ${ORDERS}/events`)).toMatchObject(refused)
  expect((await call(`GET ${ORDERS}`)).body).toMatchObject({ events: 0, is_external: true })
})

test("publishing to the topic of another process's event store is refused", async () => {
  await using dure = await testDure()
  await dure.store.put(new StreamRows('orders', 'o-1').head, utf8('{"length":1,"snapshotAt":0}'))
  const { body } = await callApi(dure)(`POST ${ORDERS}/events`, { data: 1 })
  expect(JSON.stringify(body)).toContain('append with decide')
  expect(await Array.fromAsync(dure.topic('orders').read({ follow: false }))).toEqual([])
})

test('a group is moved, and receives its events again with their headers', async () => {
  await using dure = await testDure({ logger: recordingLogger() })
  const call = callApi(dure)
  const headers = { tenantId: 'a' }
  await call(`POST ${ORDERS}/events`, { data: 1, headers })
  await call('POST /v1/commit', { events: [{ topic: 'orders', data: 2, headers }] })
  expect((await call(`GET ${ORDERS}/events`)).body).toMatchObject({ items: [{ headers }, { headers }] })
  expect((await call(`POST ${ORDERS}/groups/g/move`, { to: 'end' })).status).toBe(404)
  await (await dure.topic('orders').subscribe('g', () => {}, { from: 'now' })).close()
  const move = (body: object) => call(`POST ${ORDERS}/groups/g/move`, body)
  expect((await move({ to: 0, dry_run: true })).body).toEqual({
    cursor: '0',
    lag_before: 0,
    lag_after: 2,
    expired: 0,
  })
  expect((await move({ to: 'now' })).status).toBe(400)
  expect((await move({ to: 'start' })).body).toMatchObject({ lag_before: 0, lag_after: 2 })
  const received = await call(`POST ${ORDERS}/groups/g/receive`, { if_expired: 'continue' })
  expect(received.body).toMatchObject({ events: [{ headers }] })
})
