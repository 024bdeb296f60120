import { expect, test } from 'vitest'
import { writeControl } from '../../../blocks/queue/keys/control-rows.ts'
import { testDure } from '../../../entries/testing.ts'
import { callApi } from './testing/call-api.ts'

const logger = { warn() {}, error() {} }

test.for([
  ['queues', '..'],
  ['sagas', `a/\0?${'가'.repeat(4_092)}`],
] as const)('a key of one of the %s is paused, limited, read and listed', async ([section, key]) => {
  await using dure = await testDure()
  const call = callApi(dure)
  const path = `/v1/${section}/hooks/keys`
  if (section === 'queues') await dure.queue('hooks').add(1, { key })
  else await dure.saga('hooks', () => 1).start(undefined, { id: 'a', key })
  await dure.advance(1)
  const limits = { concurrency: 3, per_second: 0.5 }
  expect((await call(`POST ${path}/pause`, { key })).body).toEqual({ paused: true })
  expect((await call(`POST ${path}/limits`, { key, limits })).body).toEqual({ limits })
  const state = { key, limits, paused: true, backlog: 1 }
  expect((await call(`GET ${path}/state?key=${encodeURIComponent(key)}`)).body).toMatchObject(state)
  expect((await call(`GET ${path}`)).body).toEqual({ items: [state], next: null })
  await call(`POST ${path}/resume`, { key })
  await call(`POST ${path}/limits`, { key, limits: {} })
  expect((await call(`GET ${path}`)).body.items).toEqual([])
})

test.for([
  ['pause', {}],
  ['pause', { key: '' }],
  ['pause', { key: '\ud800' }],
  ['limits', { key: 'a' }],
  ['limits', { key: 'a', limits: { concurrency: 0 } }],
  ['limits', { key: 'a', limits: { perSecond: 5 } }],
] as const)('%s with %j is refused and changes nothing', async ([action, body]) => {
  await using dure = await testDure()
  const call = callApi(dure)
  expect((await call(`POST /v1/queues/hooks/keys/${action}`, body)).status).toBe(400)
  expect((await call('GET /v1/queues/hooks/keys')).body.items).toEqual([])
})

test('among 10,000 keys the paused ones come first, and the pages hold each key once', async () => {
  await using dure = await testDure()
  const call = callApi(dure)
  for (let from = 0; from < 10_000; from += 50) {
    const operations = Array.from({ length: 50 }, (_, at) =>
      writeControl('hooks', { key: `k${from + at}`, limits: { concurrency: 2 }, isPaused: at + from < 3 }),
    ).flat()
    await dure.store.commit({ operations })
  }
  const found: { key: string; paused: boolean }[] = []
  let cursor = ''
  for (const limit of [2, 1, 2, 5]) {
    const { body } = await call(`GET /v1/queues/hooks/keys?limit=${limit}${cursor}`)
    found.push(...body.items)
    cursor = `&cursor=${body.next}`
  }
  expect(found.map(({ paused }) => Number(paused)).join('')).toBe('1110000000')
  expect(new Set(found.map(({ key }) => key)).size).toBe(10)
  const { backlog_keys } = (await call('GET /v1/queues/hooks/activity')).body
  expect(backlog_keys).toMatchObject(Array(3).fill({ paused: true, jobs: 0 }))
})

test('a saga is paused and resumed', async () => {
  await using dure = await testDure({ logger })
  const call = callApi(dure)
  await dure.saga('trip', () => 1).start(undefined, { id: 'a', key: 'acme' })
  const paused = { paused: true }
  expect((await call('POST /v1/sagas/trip/pause')).body).toEqual(paused)
  expect((await call('POST /v1/sagas/trip/keys/pause', { key: 'acme' })).body).toEqual(paused)
  expect((await call('GET /v1/sagas/trip')).body).toEqual({ name: 'trip', ...paused })
  expect((await call('GET /v1/sagas')).body.items).toMatchObject([{ name: 'trip', paused: true }])
  expect((await call('GET /v1/sagas/trip/runs/a')).body.paused_by).toBe('saga')
  await call('POST /v1/sagas/trip/resume')
  expect((await call('GET /v1/sagas')).body.items).toMatchObject([{ name: 'trip', paused: false }])
  expect((await call('GET /v1/sagas/trip/runs/a')).body.paused_by).toBe('key')
})
