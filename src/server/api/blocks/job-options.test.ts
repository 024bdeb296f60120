import { expect, test } from 'vitest'
import type { Queue } from '../../../blocks/queue/queue.ts'
import { testDure } from '../../../entries/testing.ts'
import { callApi } from './testing/call-api.ts'

const QUEUE = '/v1/queues/media'
const JOBS = `${QUEUE}/jobs`
const LONG = 'folder/'.repeat(585)

async function setUp() {
  const dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  const send = async (request: string, body?: unknown) => (await call(request, body)).body
  return { dure, call, send, media: dure.queue('media'), [Symbol.asyncDispose]: () => dure.close() }
}

async function deadLetterAll({ remote }: Queue<unknown>): Promise<void> {
  for (let jobs = await remote.claim(); jobs.length > 0; jobs = await remote.claim())
    await remote.fail(jobs.map(({ id, token }) => ({ id, token, error: 'down', action: 'dead-letter' })))
}

test.for([
  ['one job', (job: object) => [`POST ${JOBS}`, job] as const],
  ['a batch', (job: object) => [`POST ${JOBS}-batch`, { jobs: [job] }] as const],
  ['a commit', (job: object) => ['POST /v1/commit', { jobs: [{ ...job, queue: 'media' }] }] as const],
] as const)('the name, attempts, backoff and unique key of %s apply, without data', async ([, requestOf]) => {
  await using world = await setUp()
  const { dure, send } = world
  const [request, body] = requestOf({ name: 'resize', attempts: 2, backoff_ms: 90_000, unique_key: 'a.png' })
  await send(request, body)
  await send(request, body)
  const { items } = await send(`GET ${JOBS}`)
  expect(items).toMatchObject([{ name: 'resize', unique_key: 'a.png' }])
  expect(await send(`GET ${JOBS}/${items[0].id}`)).not.toHaveProperty('data')

  const claim = async () => (await send(`POST ${QUEUE}/claim`, { attempts: 9, backoff_ms: 0 })).jobs
  const [{ id, token, ...first }] = await claim()
  expect(first).toEqual({
    name: 'resize',
    data: null,
    attempt: 1,
    is_last_attempt: false,
    added_at_ms: items[0].added_at_ms,
  })
  await send(`POST ${QUEUE}/fail`, { jobs: [{ id, token, error: { message: 'down' } }] })
  await dure.advance(80_000)
  expect(await claim()).toEqual([])
  await dure.advance(20_000)
  expect(await claim()).toMatchObject([{ attempt: 2, is_last_attempt: true }])
})

test('a duplicate by unique key gets the id of the pending job', async () => {
  await using world = await setUp()
  const { send } = world
  const job = { unique_key: LONG }
  const { id } = await send(`POST ${JOBS}`, job)
  expect(await send(`POST ${JOBS}`, job)).toEqual({ id, is_duplicate: true })
  expect(await send(`POST ${JOBS}-batch`, { jobs: [job] })).toEqual({ jobs: [{ id, is_duplicate: true }] })
  expect(await send('POST /v1/commit', { jobs: [{ ...job, queue: 'media' }] })).toEqual({ job_ids: [null] })
})

test('an add with the unique key of a job that waits for a retry replaces its data', async () => {
  await using world = await setUp()
  const { send } = world
  const claim = async () => (await send(`POST ${QUEUE}/claim`, { backoff_ms: 90_000 })).jobs
  await send(`POST ${JOBS}`, { unique_key: 'a', data: 'old' })
  const [{ id, token }] = await claim()
  await send(`POST ${QUEUE}/fail`, { jobs: [{ id, token, error: { message: 'down' } }] })
  expect(await send(`POST ${JOBS}`, { unique_key: 'a', data: 'new' })).toEqual({ id, is_duplicate: true })
  expect(await claim()).toMatchObject([{ id, data: 'new', attempt: 1 }])
})

test.for([
  [{ name: '' }, 'name'],
  [{ name: 'n'.repeat(129) }, 'name'],
  [{ attempts: 0 }, 'attempts'],
  [{ backoff_ms: -1 }, 'backoff_ms'],
  [{ unique_key: 'k'.repeat(4_097) }, 'unique_key'],
  [{ unique_key: 'a', idempotency_key: 'a' }, 'both uniqueKey and idempotencyKey'],
] as const)('an invalid option is refused (%#)', async ([job, message]) => {
  await using world = await setUp()
  expect(await world.call(`POST ${JOBS}-batch`, { jobs: [job] })).toMatchObject({
    status: 400,
    body: { message: expect.stringContaining(message) },
  })
})

test.for([{}, { concurrency: 1 }])('a long idempotency key finds its job (perKey %o)', async (perKey) => {
  await using world = await setUp()
  const { dure, call, send } = world
  const media = dure.queue('media', { key: () => undefined, perKey })
  const { id } = (await call(`POST ${JOBS}`, { key: LONG }, { headers: { 'idempotency-key': LONG } })).body
  expect(id).toMatch(/^sha256:/)
  const path = `${JOBS}/${encodeURIComponent(LONG)}`
  expect(await send(`GET ${path}`)).toMatchObject({ id, key: LONG })
  expect((await send(`GET ${JOBS}?key=${LONG}`)).items).toMatchObject([{ id }])
  await deadLetterAll(media)
  expect((await send(`POST ${QUEUE}/bulk`, { action: 'retry', ids: [LONG] })).results).toEqual([
    { id: LONG, changed: true },
  ])
  await deadLetterAll(media)
  expect(await send(`POST ${path}/discard`)).toEqual({ changed: true })
  expect(await send(`POST ${QUEUE}/purge`, { key: LONG })).toMatchObject({ jobs: 1 })
  expect((await call(`POST ${JOBS}`, { debounce: { key: LONG, delay_ms: 1 } })).status).toBe(200)
})

test.for([{}, { concurrency: 1 }])(
  'a bulk retry selects by name, and reports a unique key that is taken (perKey %o)',
  async (perKey) => {
    await using world = await setUp()
    const { dure, call, send } = world
    const media = dure.queue('media', { key: () => undefined, perKey })
    const taken = await media.add(1, { name: 'resize', key: 'a', uniqueKey: 'a.png' })
    const free = await media.add(2, { name: 'resize', key: 'a' })
    const other = await media.add(3, { name: 'scan', key: 'a' })
    await deadLetterAll(media)
    await media.add(4, { uniqueKey: 'a.png' })
    expect((await send(`GET ${JOBS}?state=dead&name=scan`)).items).toMatchObject([{ id: other.id }])

    const error = { code: 'not-unique', outcome: 'failed' }
    expect(await call(`POST ${JOBS}/${taken.id}/retry`)).toMatchObject({ status: 409, body: error })
    const bulk = (selection: object) => send(`POST ${QUEUE}/bulk`, { action: 'retry', ...selection })
    const refused = { id: taken.id, changed: false, error }
    expect((await bulk({ ids: [taken.id] })).results).toMatchObject([refused])
    expect((await bulk({ state: 'dead', name: 'resize' })).results).toMatchObject([
      refused,
      { id: free.id, changed: true },
    ])
    expect((await bulk({ ids: [other.id], name: 'scan' })).message).toContain('need state')
  },
)

test.for([{}, { concurrency: 1 }])(
  'a bulk retry replays the job of a saga only by its id (perKey %o)',
  async (perKey) => {
    await using world = await setUp()
    const { dure, send } = world
    const media = dure.queue('media', { key: () => undefined, perKey })
    const upload = dure.saga('upload', (steps) => steps.jobs('scan', media, [1]).catch(() => 'skipped'))
    await upload.work()
    await upload.start(null, { id: 'u-1' })
    await dure.advance(1_000)
    await deadLetterAll(media)
    await dure.advance(5_000)

    const bulk = (selection: object) => send(`POST ${QUEUE}/bulk`, { action: 'retry', ...selection })
    const { results } = await bulk({ state: 'failed' })
    const error = { message: expect.stringContaining('may have handled its failure') }
    expect(results).toMatchObject([{ changed: false, error }])
    expect((await bulk({ ids: [results[0].id] })).results).toMatchObject([{ changed: true }])
  },
)

test('a dead letter whose id was reused is read and retried by its displaced id', async () => {
  await using world = await setUp()
  const { dure, send, media } = world
  await media.add('first', { idempotencyKey: 'ann' })
  await deadLetterAll(media)
  await dure.advance(25 * 3_600_000)
  await media.add('second', { idempotencyKey: 'ann' })
  const [{ id }] = (await send(`GET ${JOBS}?state=dead`)).items
  expect(id).toMatch(/^ann~/)
  expect(await send(`GET ${JOBS}/${id}`)).toMatchObject({ data: 'first', is_dead_letter: true })
  expect(await send(`POST ${JOBS}/${id}/retry`)).toEqual({ changed: true })
  expect(await media.count()).toMatchObject({ waiting: 2, failed: 0 })
})

test.for([
  ['jobs/a/discard', {}],
  ['bulk', { action: 'discard', ids: ['a'] }],
  ['bulk', { action: 'discard', state: 'dead' }],
] as const)('%s with %j frees an idempotency key, unless keep_keys is set', async ([path, body]) => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  const payouts = dure.queue('payouts')
  const add = async () => (await payouts.add(1, { idempotencyKey: 'a' })).isDuplicate
  await add()
  for (const keep_keys of [undefined, true]) {
    const [job] = await payouts.remote.claim({ max: 1 })
    await payouts.remote.fail([{ id: 'a', token: job!.token, error: 'down', action: 'dead-letter' }])
    await call(`POST /v1/queues/payouts/${path}`, { ...body, keep_keys })
    expect([(await payouts.count()).failed, await add()]).toEqual([0, keep_keys === true])
  }
  const retry = { action: 'retry', state: 'dead', keep_keys: true }
  expect((await call('POST /v1/queues/payouts/bulk', retry)).status).toBe(400)
})

test('a bulk discard with older_than_ms leaves the younger dead letters', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  const payouts = dure.queue('payouts')
  await payouts.work(() => Promise.reject(new Error('down')), { attempts: 1 })
  for (const idempotencyKey of ['old', 'young']) {
    await payouts.add(1, { idempotencyKey })
    await dure.advance(60_000)
  }
  const bulk = (action: string) =>
    call('POST /v1/queues/payouts/bulk', { action, state: 'dead', older_than_ms: 90_000 })
  expect((await bulk('retry')).status).toBe(400)
  await bulk('discard')
  const left: string[] = []
  for await (const { id } of payouts.deadLetters()) left.push(id)
  expect(left).toEqual(['young'])
})

test('the history is listed newest first, counted, and purged by age', async () => {
  await using world = await setUp()
  const { dure, send, call, media } = world
  await dure
    .queue('media', { history: true })
    .addMany(['old', 'new'], { attempts: 3, priority: (data) => (data === 'old' ? 1 : 0) })
  const [old] = await media.remote.claim()
  await send(`POST ${JOBS}/${old!.id}/cancel`, {})
  await dure.advance(60_000)
  await deadLetterAll(media)
  const first = await send(`GET ${JOBS}?newest_first=true&limit=1`)
  expect(first.items).toMatchObject([
    { data_preview: '"new"', is_dead_letter: true, settings: { attempts: 3 } },
  ])
  expect(await send(`GET ${JOBS}?newest_first=true&cursor=${first.next}`)).toMatchObject({
    items: [{ data_preview: '"old"', is_dead_letter: false, started_at_ms: expect.any(Number) }],
    next: null,
  })
  expect((await send(`GET ${JOBS}?newest_first=true&state=dead`)).items).toEqual(first.items)
  expect((await call(`POST ${QUEUE}/purge`, {})).status).toBe(400)
  expect(await send(`POST ${QUEUE}/purge`, { older_than_ms: 30_000 })).toEqual({ jobs: 1, kept: [] })
  expect(await send(`GET ${QUEUE}/history`)).toEqual({ done: 0, failed: 1, cancelled: 0, expired: 0 })
})
