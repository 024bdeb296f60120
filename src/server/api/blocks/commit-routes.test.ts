import { expect, test } from 'vitest'
import { testDure } from '../../../entries/testing.ts'
import { callApi } from './testing/call-api.ts'

test('a commit writes everything or nothing, and only once with an idempotency key', async () => {
  await using dure = await testDure()
  const call = callApi(dure)
  const accounts = dure.keyspace('accounts')
  await accounts.put('a', 10)
  await accounts.put('old', 0)
  const trip = dure.saga('trip', (steps) => steps.receive('payment'))
  const runs = await Promise.all(['t-1', 't-2'].map((id) => trip.start(undefined, { id, key: 'acme' })))
  const request = {
    comparisons: [
      { keyspace: 'accounts', key: 'a', version: (await accounts.get('a')).version },
      { key: 'receipt', version: null },
    ],
    puts: [
      { keyspace: 'accounts', key: 'a', value: { balance: 3 } },
      { key: 'receipt', value_base64: btoa('"r"') },
    ],
    deletes: [{ keyspace: 'accounts', key: 'old' }],
    jobs: [{ queue: 'mails', data: 'paid', key: 'acme' }],
    events: [
      { topic: 'orders', data: 1, key: 'o-1' },
      { topic: 'orders', data: 2, key: 'o-2' },
    ],
    sagas: [{ saga: 'trip', id: 't-3', key: 'acme' }],
    signals: runs.map(({ id }) => ({ saga: 'trip', id, name: 'payment', data: id })),
  }
  for (const [change, status, message] of [
    [{ comparisons: [{ keyspace: 'accounts', key: 'a', version: null }] }, 412, 'expects no entry'],
    [{ signals: [{ saga: 'trip', id: 'other', name: 'payment' }] }, 404, 'does not exist'],
    [{ signals: [request.signals[0], request.signals[0]] }, 400, 'two messages'],
    [{ deletes: [{ key: 'receipt' }] }, 400, 'twice'],
    [{ puts: [{ key: 'receipt' }] }, 400, 'either value or value_base64'],
    [{ jobs: [{ queue: 'mails', data: 1, delay_ms: 1, run_at_ms: 1 }] }, 400, 'use one of them'],
  ] as const) {
    const refused = await call('POST /v1/commit', { ...request, ...change })
    expect(refused).toMatchObject({
      status,
      body: { outcome: 'failed', message: expect.stringContaining(message) },
    })
  }
  expect((await accounts.get('a')).value).toBe(10)

  const commit = () => call('POST /v1/commit', request, { headers: { 'idempotency-key': 'pay-1' } })
  const first = await commit()
  expect(first.status).toBe(200)
  expect(await commit()).toEqual(first)
  expect((await call('POST /v1/commit', request)).status).toBe(412)
  expect((await accounts.get('a')).value).toEqual({ balance: 3 })
  expect((await accounts.get('old')).exists).toBe(false)
  expect((await dure.keyspace('default').get('receipt')).value).toBe('r')
  expect((await call('GET /v1/queues/mails/jobs')).body.items).toMatchObject([
    { id: first.body.job_ids[0], key: 'acme' },
  ])
  expect((await call('GET /v1/topics/orders/events')).body.items).toMatchObject([
    { key: 'o-1' },
    { key: 'o-2' },
  ])
  await using _worker = await trip.work()
  expect(await Promise.all(runs.map((run) => run.result()))).toEqual(['t-1', 't-2'])
  await expect.poll(async () => (await trip.get('t-3').state())?.state).toBe('waiting')
  await call('POST /v1/commit', { signals: [{ saga: 'trip', id: 't-3', name: 'payment', data: 3 }] })
  expect(await trip.get('t-3').result()).toBe(3)
})

test.for([
  ['/v1/commit', (data: number) => ({ jobs: [{ queue: 'mails', data }] })],
  ['/v1/topics/orders/events', (data: number) => ({ data })],
  ['/v1/topics/orders/events', (key: number) => ({ data: { a: [1] }, key: `${key}` })],
  ['/v1/sagas/trip/runs/a/signal', (data: number) => ({ name: 'payment', data })],
] as const)('%s refuses a different request under a used idempotency key', async ([path, bodyOf]) => {
  await using dure = await testDure()
  const call = callApi(dure)
  await call('POST /v1/sagas/trip/runs', { id: 'a' })
  const send = (data: number) => call(`POST ${path}`, bodyOf(data), { headers: { 'idempotency-key': 'k' } })
  const first = await send(1)
  expect(first.status).toBe(200)
  expect(await send(2)).toMatchObject({
    status: 400,
    body: { outcome: 'failed', message: expect.stringContaining('another request with the idempotency key') },
  })
  expect(await send(1)).toEqual(first)
})

test('an Idempotency-Key is UTF-8', async () => {
  await using dure = await testDure()
  const add = (key: string) =>
    callApi(dure)('POST /v1/queues/mails/jobs', { data: 1 }, { headers: { 'idempotency-key': key } })
  expect((await add(Buffer.from('주문-é').toString('latin1'))).body.id).toBe('주문-é')
  expect((await add('é')).status).toBe(400)
})

test('a commit that cannot check a unique index is refused, unless it allows duplicates', async () => {
  await using dure = await testDure()
  const call = callApi(dure)
  const indexes = { email: { by: (email: string) => email, unique: true } } as const
  await dure.keyspace<string>('users', { indexes }).put('ann', 'a@b.c')
  const puts = [{ keyspace: 'users', key: 'bob', value: 'b@b.c' }]
  expect(JSON.stringify(await call('POST /v1/commit', { puts }))).toContain('has the unique index email')
  expect((await dure.keyspace('users').get('bob')).exists).toBe(false)
  await call('POST /v1/commit', { puts, allow_duplicates: true })
  expect((await dure.keyspace('users').get('bob')).exists).toBe(true)
})
