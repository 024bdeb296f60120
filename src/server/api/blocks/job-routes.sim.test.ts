import { expect, test } from 'vitest'
import { testDure } from '../../../entries/testing.ts'
import { callApi } from './testing/call-api.ts'

const JOBS = '/v1/queues/mails/jobs'
const withKey = (key: string) => ({ headers: { 'idempotency-key': key } })

test('a job is added once, and its result can be awaited', async () => {
  await using dure = await testDure()
  const call = callApi(dure)
  const add = () => call(`POST ${JOBS}`, { data: { firstName: 'a' }, key: 'acme' }, withKey('m/1'))
  expect((await add()).body).toEqual({ id: 'm/1', is_duplicate: false })
  expect((await add()).body).toEqual({ id: 'm/1', is_duplicate: true })
  expect((await call(`GET ${JOBS}/m%2F1`)).body).toMatchObject({
    state: 'waiting',
    key: 'acme',
    data: { firstName: 'a' },
  })
  const waiting = call(`GET ${JOBS}/m%2F1?wait_ms=60000`)
  await using _worker = await dure.queue<unknown, string>('mails').work(() => 'sent')
  expect((await waiting).body).toMatchObject({ state: 'done', result: 'sent' })
  expect((await call(`GET ${JOBS}/other?wait_ms=60000`)).status).toBe(404)
  expect((await call(`POST ${JOBS}`)).body.message).toContain('the body is missing')
})

test('a batch has options for each job, and adds none if one is invalid', async () => {
  await using dure = await testDure()
  const call = callApi(dure)
  const jobs = [
    { data: null, idempotency_key: 'a' },
    { data: 2, idempotency_key: 'a' },
    { data: 3, delay_ms: 3_600_000 },
  ]
  expect(
    (await call(`POST ${JOBS}-batch`, { jobs: [...jobs, { data: 4, delay_ms: 1, run_at_ms: 1 }] })).status,
  ).toBe(400)
  expect((await call('GET /v1/queues')).body).toEqual({ items: [], next: null })
  expect((await call(`POST ${JOBS}-batch`, { jobs })).body.jobs).toMatchObject(
    [false, true, false].map((is_duplicate) => ({ is_duplicate })),
  )
  await dure.queue('sms').pause()
  expect((await call('GET /v1/queues/mails')).body).toMatchObject({
    waiting: 1,
    delayed: 1,
    is_lower_bound: false,
  })
  expect((await call('GET /v1/queues/mail')).body).toMatchObject({ name: 'mail', waiting: 0 })
  expect((await call('GET /v1/queues?limit=1')).body).toMatchObject({
    items: [{ name: 'mails' }],
    next: 'mails',
  })
  expect((await call('GET /v1/queues?cursor=mails')).body).toMatchObject({
    items: [{ name: 'sms', paused: true }],
    next: null,
  })
})

test('dead letters show their stack, and are retried and discarded singly or in bulk', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  const mails = dure.queue<string>('mails')
  const added = await mails.addMany(['a', 'b', 'c', 'd'], { idempotencyKey: String })
  const worker = await mails.work(() => Promise.reject(new Error('refused', { cause: new Error('full') })), {
    attempts: 1,
    onTrouble() {},
  })
  await Promise.allSettled(added.map((job) => job.result()))
  await worker.close()
  expect((await call(`GET ${JOBS}/a`)).body).toMatchObject({
    state: 'failed',
    is_dead_letter: true,
    failures: [{ attempt: 1 }],
    error_details: { message: 'refused', stack: expect.any(String), causes: [{ message: 'full' }] },
  })
  expect((await call(`POST ${JOBS}/a/discard`)).body).toEqual({ changed: true })
  expect((await call(`POST ${JOBS}/a/retry`)).body).toEqual({ changed: false })
  expect((await call(`POST ${JOBS}/b/retry`)).body).toEqual({ changed: true })
  expect((await call(`GET ${JOBS}?state=dead`)).body.items).toMatchObject([{ id: 'c' }, { id: 'd' }])
  expect((await call(`GET ${JOBS}?state=failed`)).body.items.at(-1)).toMatchObject({
    id: 'a',
    is_dead_letter: false,
  })
  const bulk = async (body: object) => (await call('POST /v1/queues/mails/bulk', body)).body
  expect(await bulk({ action: 'retry', state: 'failed' })).toEqual({
    results: ['c', 'd'].map((id) => ({ id, changed: true })),
    next: null,
  })
  expect((await bulk({ action: 'cancel', ids: ['a', 'b'] })).results).toMatchObject([
    { changed: false },
    { changed: true },
  ])
  expect((await bulk({ action: 'cancel' })).message).toContain('either ids or state')
  await call(`POST ${JOBS}/c/cancel`, { reason: 'spam' })
  expect(await mails.get('c').state()).toMatchObject({ state: 'cancelled', error: 'spam' })
})

test('a page does bounded work, seeks past jobs in other states, and truncates data', async () => {
  await using dure = await testDure()
  const call = callApi(dure)
  const mails = dure.queue<number | string>('mails')
  const numbers = Array.from({ length: 1_100 }, (_, at) => at)
  await mails.addMany(numbers)
  await mails.addMany(numbers.slice(0, 600), { delayMs: 3_600_000 })
  await mails.add('x'.repeat(5_000), { priority: -1 })
  const pagesOf = async (query: string) => {
    const pages: { data_preview: string }[][] = []
    for (let cursor = ''; ;) {
      const { items, next } = (await call(`GET ${JOBS}?limit=500&${query}${cursor}`)).body
      pages.push(items)
      if (next === null) return pages
      cursor = `&cursor=${next}`
    }
  }
  expect((await pagesOf('state=delayed')).map(({ length }) => length)).toEqual([500, 100])
  expect((await pagesOf('state=waiting')).flat().map((job) => job.data_preview)).toEqual([
    ...numbers.map(String),
    `"${'x'.repeat(199)}…`,
  ])
  expect(await pagesOf('state=expired')).toEqual([[], []])
})

test.for([
  [510, { state: 'dead', key: 'a' }],
  [3, { ids: ['1', '2', '3'] }],
] as const)('a bulk retry keeps the order of the %i dead letters of a key', async ([length, selection]) => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const mails = dure.queue<number, number>('mails', { perKey: { concurrency: 1 } })
  const numbers = Array.from({ length }, (_, at) => length - at)
  await mails.addMany(numbers, { key: 'a', idempotencyKey: String })
  await mails.add(0, { key: 'b' })
  let sent: number[] | undefined
  await mails.work(({ data }) => sent?.push(data) ?? Promise.reject(new Error('down')), {
    onError: () => 'dead-letter',
  })
  await dure.drain()
  sent = []
  const { body } = await callApi(dure)('POST /v1/queues/mails/bulk', { action: 'retry', ...selection })
  await dure.drain()
  expect(sent).toEqual(numbers)
  expect(body).toEqual({
    results: numbers
      .map(String)
      .sort()
      .map((id) => ({ id, changed: true })),
    next: null,
  })
})

test.for([
  [(): string => 'sent', { result: 'sent' }],
  [() => Promise.reject(new Error('down')), { error: expect.stringContaining('down') }],
] as const)('wait_ms waits for a handler that has called tx.confirm (%#)', async ([finish, outcome]) => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const mails = dure.queue<number, string>('mails')
  await mails.add(1, { idempotencyKey: 'a' })
  await mails.work(async (job) => {
    await dure.transact((tx) => tx.confirm(job))
    await dure.sleep(1_000)
    return finish()
  })
  await dure.drain()
  const waiting = callApi(dure)(`GET ${JOBS}/a?wait_ms=5000`)
  expect((await callApi(dure)(`GET ${JOBS}/a`)).body.state).toBe('running')
  await dure.advance(2_000)
  expect((await waiting).body).toMatchObject({ state: 'done', ...outcome })
})
