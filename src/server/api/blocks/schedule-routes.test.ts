import { expect, test } from 'vitest'
import { testDure } from '../../../entries/testing.ts'
import { callApi } from './testing/call-api.ts'

const DAILY = '/v1/queues/mails/schedules/a%2F1'

test('a stored schedule is put, paused, run, listed and deleted', async () => {
  await using dure = await testDure()
  const call = callApi(dure)
  expect((await call(`PUT ${DAILY}`, { data: 1 })).body.message).toContain('either cron or every_ms')
  await call(`PUT ${DAILY}`, {
    cron: '0 10 * * *',
    time_zone: 'Asia/Seoul',
    data: { userId: 1 },
    overlap: 'skip',
  })
  expect((await call(`GET ${DAILY}`)).body).toMatchObject({
    time_zone: 'Asia/Seoul',
    data: { userId: 1 },
    next_at_ms: Date.parse('2030-01-01T01:00Z'),
  })
  await call(`POST ${DAILY}/pause`)
  const { id } = (await call(`POST ${DAILY}/run`)).body
  expect(await dure.queue('mails').get(id).state()).toMatchObject({ data: { userId: 1 } })
  await call('PUT /v1/queues/mails/schedules/b', { every_ms: 60_000, data: 2 })
  await call('PUT /v1/queues/sms/schedules/a', { cron: '* * * * *', data: 3 })
  const all: unknown[] = []
  for (let cursor: string | null = ''; cursor !== null;) {
    const { body } = await call(`GET /v1/schedules?limit=1${cursor && `&cursor=${cursor}`}`)
    all.push(...body.items)
    cursor = body.next
  }
  expect(all).toMatchObject([
    { id: 'a/1', paused: true },
    { every_ms: 60_000 },
    { queue: 'sms', data_preview: '3' },
  ])
  await call(`POST ${DAILY}/resume`)
  expect((await call('GET /v1/queues/mails/schedules?prefix=a')).body.items).toMatchObject([
    { paused: false },
  ])
  expect((await call(`DELETE ${DAILY}`)).body).toEqual({ changed: true })
  expect((await call(`POST ${DAILY}/run`)).status).toBe(404)
})

test('a schedule passes its name and retry options to its jobs, and needs no data', async () => {
  await using dure = await testDure()
  const call = callApi(dure)
  const options = { every_ms: 60_000, name: 'digest', attempts: 1, backoff_ms: 500 }
  await call(`PUT ${DAILY}`, options)
  const { body } = await call(`GET ${DAILY}`)
  expect(body).toMatchObject(options)
  expect(body).not.toHaveProperty('data')
  expect((await call('GET /v1/schedules')).body.items).toMatchObject([options])
  await call(`POST ${DAILY}/run`)
  expect(await dure.queue('mails').remote.claim()).toMatchObject([
    { name: 'digest', data: undefined, isLastAttempt: true },
  ])
})

test('declared schedules are listed with their runs', async () => {
  await using dure = await testDure()
  await using _first = dure.schedule('clean', { everyMs: 60_000 }, () => 'cleaned')
  await using _second = dure.schedule('report', { everyMs: 3_600_000 }, () => undefined)
  await dure.advance(61_000)
  const page = async (query: string) => (await callApi(dure)(`GET /v1/declared-schedules?${query}`)).body
  expect(await page('limit=1')).toMatchObject({
    items: [{ name: 'clean', runs: [{ result: 'cleaned' }] }],
    next: 'clean',
  })
  expect(await page('cursor=clean')).toMatchObject({ items: [{ name: 'report', runs: [] }], next: null })
})

test('a declared schedule shows the error of a run that waits for its retry', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const fail = () => Promise.reject(new Error('no printer'))
  dure.schedule('report', { everyMs: 60_000 }, fail, { backoffMs: 600_000, attempts: 2 })
  await dure.advance(61_000)
  expect((await callApi(dure)('GET /v1/declared-schedules')).body).toMatchObject({
    items: [{ attempts: 1, error: 'no printer', retry_at_ms: expect.any(Number), runs: [] }],
  })
})
