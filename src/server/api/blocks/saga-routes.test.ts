import { expect, onTestFinished, test } from 'vitest'
import { undoAlways } from '../../../blocks/saga/testing/undo-always.ts'
import { testDure } from '../../../entries/testing.ts'
import { callApi } from './testing/call-api.ts'

const RUNS = '/v1/sagas/trip/runs'

test('a saga is started, signalled, skipped, awaited and cancelled without its function', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  const start = (id: string) =>
    call(`POST ${RUNS}`, { id, input: { cityName: 'Seoul' }, key: id, version: 2 })
  expect((await start('a')).body).toEqual({ id: 'a', is_duplicate: false })
  expect((await start('a')).body).toEqual({ id: 'a', is_duplicate: true })
  await start('b')
  expect((await call('GET /v1/sagas')).body).toMatchObject({ items: [{ name: 'trip', due: 2 }], next: null })
  expect((await call(`GET ${RUNS}?limit=1`)).body).toMatchObject({ items: [{ id: 'a' }], next: 'a' })
  expect((await call(`GET ${RUNS}?key=b`)).body).toMatchObject({ items: [{ id: 'b' }], next: null })

  const trip = dure.saga(
    'trip',
    async (steps) => [await steps.receive('payment'), await steps.receive('seat')],
    { version: 2 },
  )
  await using _worker = await trip.work({ onTrouble() {} })
  expect((await call(`POST ${RUNS}/a/signal`, { name: 'payment', data: 7 })).status).toBe(200)
  await expect.poll(async () => (await call(`GET ${RUNS}/a`)).body.waits_for).toEqual(['seat'])
  expect((await call(`POST ${RUNS}/a/retry`)).body).toEqual({ changed: false })
  expect((await call(`POST ${RUNS}/a/skip`, { step: 'seat', result: '3A' })).body).toEqual({ changed: true })
  expect((await call(`GET ${RUNS}/a?wait_ms=60000`)).body).toMatchObject({
    state: 'done',
    input: { cityName: 'Seoul' },
    result: [7, '3A'],
    steps: [{ name: 'payment', began_at_ms: expect.any(Number) }, { name: 'seat' }],
  })
  expect(await call(`POST ${RUNS}/a/signal`, { name: 'payment' })).toMatchObject({
    status: 409,
    body: { code: 'ended' },
  })
  expect((await call(`POST ${RUNS}/b/cancel`, { reason: 'rain' })).body).toEqual({ changed: true })
  expect((await call(`GET ${RUNS}/b?wait_ms=60000`)).body).toMatchObject({ state: 'undone', error: 'rain' })
  expect((await call(`GET ${RUNS}/c`)).status).toBe(404)
})

test('a repeated signal succeeds after the run has ended', async () => {
  await using dure = await testDure()
  const trip = dure.saga('trip', (steps) => steps.receive('payment'))
  await using _worker = await trip.work()
  const run = await trip.start(undefined, { id: 'a' })
  const send = (key: string) =>
    callApi(dure)(
      `POST ${RUNS}/a/signal`,
      { name: 'payment', data: 4 },
      { headers: { 'idempotency-key': key } },
    )
  await send('p')
  expect(await run.result()).toBe(4)
  expect((await send('p')).body).toEqual({ sent: true })
  expect((await send('q')).status).toBe(409)
})

test('an ended run lists the signals that it never received', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const trip = dure.saga('trip', () => 1)
  const run = await trip.start(undefined, { id: 'a' })
  await run.send('payment', { cardName: 'visa' })
  await using _worker = await trip.work()
  await run.result()
  expect((await callApi(dure)(`GET ${RUNS}/a`)).body.unreceived).toEqual([
    { name: 'payment', sent_at_ms: expect.any(Number), data: { cardName: 'visa' } },
  ])
})

test('a step is flagged while its compensation fails', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  const trip = dure.saga(
    'trip',
    async (steps) => {
      await steps.step('book', () => 1, { undo: () => Promise.reject(new Error('no refund')) })
      throw new Error('rain')
    },
    undoAlways,
  )
  await using _worker = await trip.work({ onTrouble() {} })
  await trip.start(undefined, { id: 'a' })
  const failures = async () => (await call(`GET ${RUNS}/a`)).body.steps[0]?.compensation_failures
  await expect.poll(failures).toBeGreaterThan(0)
  await expect.poll(async () => (await call(`GET ${RUNS}/a`)).body.state).toBe('waiting')
  await call(`POST ${RUNS}/a/skip`, { step: 'book' })
  expect(await failures()).toBeUndefined()
})

test('failed runs are paged, read with their results, retried from a step and in bulk, and purged', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  let quote = 'old'
  const trip = dure.saga(
    'trip',
    async (steps) => {
      const quoted = await steps.step('quote', () => quote)
      return steps.step('pay', () => (quote === 'old' ? Promise.reject(new Error('bug')) : quoted), {
        attempts: 1,
      })
    },
    { onError: () => 'stuck' },
  )
  await using _worker = await trip.work({ onTrouble() {} })
  const long = 'b'.repeat(300)
  for (const id of ['a', long]) {
    const run = await trip.start(undefined, { id, key: 'acme' })
    await expect.poll(async () => (await run.state())?.state).toBe('stuck')
    await dure.advance(1_000)
  }
  const list = `GET ${RUNS}?state=stuck&key=acme&newest_first=true&limit=1`
  const { items, next } = (await call(list)).body
  expect(items).toMatchObject([{ id: long, awaits_repair: true }])
  expect((await call(`${list}&cursor=${encodeURIComponent(next)}`)).body).toMatchObject({
    items: [{ id: 'a' }],
    next: null,
  })
  expect((await call(`GET ${RUNS}/a`)).body.steps[0]).not.toHaveProperty('result')
  expect((await call(`GET ${RUNS}/a?results=true`)).body.steps[0]).toMatchObject({ result: 'old' })

  quote = 'new'
  expect((await call(`POST ${RUNS}/a/retry`, { from: 'qoute' })).status).toBe(400)
  expect((await call(`POST ${RUNS}/a/retry`, { from: 'quote' })).body).toEqual({ changed: true })
  expect((await call('POST /v1/sagas/trip/retry', { state: 'stuck' })).body).toEqual({ retried: 1 })
  expect((await call(`GET ${RUNS}/a?wait_ms=60000`)).body.result).toBe('new')
  expect((await call(`GET ${RUNS}/${long}?wait_ms=60000`)).body.result).toBe('old')
  expect((await call('POST /v1/sagas/trip/purge', {})).status).toBe(400)
  expect((await call('POST /v1/sagas/trip/purge', { key: 'acme' })).body).toEqual({
    runs: 2,
    jobs: 0,
    kept: [],
  })
})

test.each(['/a/retry', ''])('a run is stopped, and changed code is accepted (route %j)', async (path) => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  let isChanged = false
  const trip = dure.saga('trip', (steps) => (isChanged ? 'early' : steps.receive('go')))
  await using _worker = await trip.work()
  const state = (id: string) => expect.poll(async () => (await call(`GET ${RUNS}/${id}`)).body.state)
  for (const id of ['a', 'b']) {
    await trip.start(undefined, { id })
    await state(id).toBe('waiting')
  }
  expect((await call(`POST ${RUNS}/b/stop`, { reason: 'gone' })).body).toEqual({ changed: true })
  expect((await call(`GET ${RUNS}?state=stopped`)).body.items).toMatchObject([{ id: 'b', error: 'gone' }])
  isChanged = true
  await trip.get('a').send('go')
  await state('a').toBe('stuck')
  if (path === '') await call('POST /v1/sagas/trip/retry', { state: 'stuck', accept_changes: true })
  else await call(`POST ${RUNS}${path}`, { accept_changes: true })
  await state('a').toBe('done')
})

test('the steps in doubt are listed, and a restart repeats the chosen ones', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  const keys = new Set<string>()
  const child = dure.saga('child', () => 1, { keepMs: 1_000 })
  const trip = dure.saga(
    'trip',
    async (steps) => {
      await steps.step('credit', ({ key }) => void keys.add(key))
      if (steps.id === 'b') await steps.call('pay', child, undefined)
      throw new Error('rain')
    },
    undoAlways,
  )
  for (const saga of [child, trip]) await saga.work({ onTrouble() {} })
  for (const id of ['a', 'b']) await trip.start(undefined, { id, key: id })
  await dure.advance(60_000)
  const credit = { steps: [{ name: 'credit' }], is_complete: true }
  expect((await call(`GET ${RUNS}/a/steps-in-doubt`)).body).toEqual(credit)
  expect((await call(`GET ${RUNS}/c/steps-in-doubt`)).body.steps).toEqual([])
  for (const query of ['key=a', 'limit=1'])
    expect((await call(`GET /v1/sagas/trip/steps-in-doubt?${query}`)).body).toEqual(credit)
  expect((await call('GET /v1/sagas/trip/steps-in-doubt')).body.steps).toEqual([
    { name: 'credit' },
    { name: 'pay', unprotected_reason: 'its child was removed' },
  ])

  const newKeys = async (path: string, body?: object) => {
    const before = keys.size
    const { status } = await call(`POST /v1/sagas/trip/${path}`, body)
    await dure.advance(60_000)
    return [status, keys.size - before]
  }
  expect(await newKeys('runs/a/restart')).toEqual([200, 0])
  expect(await newKeys('runs/a/restart', { repeat: ['credit'] })).toEqual([200, 1])
  expect(await newKeys('runs/a/restart', { repeat: 'credit' })).toEqual([400, 0])
  expect(await newKeys('retry', { state: 'undone', repeat: ['pay'] })).toEqual([200, 0])
  expect(await newKeys('retry', { state: 'undone', repeat: 'all' })).toEqual([200, 2])
  expect(await newKeys('retry', { state: 'stuck', repeat: [] })).toEqual([400, 0])
})

/** Has the run `trip/a`, which adds numbers, and replies to `slow` after a minute. */
async function startCounter() {
  const dure = await testDure({ logger: { warn() {}, error() {} } })
  onTestFinished(() => dure.close())
  const trip = dure.saga(
    'trip',
    async (steps) => {
      let runningTotal = 0
      for await (const message of steps.messages('input', ['add', 'slow', 'return', 'throw', 'renew'])) {
        if (message.name === 'renew') return steps.continueAsNew(undefined)
        if (message.name === 'return') return
        if (message.name === 'throw') throw new Error('declined')
        if (message.name === 'slow') await steps.sleep(`pause ${message.number}`, 60_000)
        runningTotal += message.value as number
        await steps.report({ runningTotal })
        await message.reply({ runningTotal })
      }
    },
    undoAlways,
  )
  await trip.work()
  const run = await trip.start(undefined, { id: 'a' })
  const call = callApi(dure)
  const ask = (body: object, key?: string) =>
    call(`POST ${RUNS}/a/ask`, body, { headers: key === undefined ? {} : { 'idempotency-key': key } })
  return { dure, run, call, ask }
}

test('a question gets its reply, and the run then shows its progress', async () => {
  const { call, ask } = await startCounter()
  await ask({ name: 'add', data: 1 })
  expect((await ask({ name: 'add', data: 2 })).body).toEqual({
    status: 'replied',
    reply: { runningTotal: 3 },
  })
  expect((await call(`GET ${RUNS}/a`)).body.progress).toEqual({ runningTotal: 3 })
  expect((await call(`GET ${RUNS}`)).body.items).toEqual([
    expect.not.objectContaining({ progress: expect.anything() }),
  ])
  expect((await ask({ name: 'add', wait_ms: 60_001 })).status).toBe(400)
  expect(await call(`POST ${RUNS}/b/ask`, { name: 'add' })).toMatchObject({
    status: 404,
    body: { code: 'not-found' },
  })
})

test('a pending question is sent once, and its key gets the reply even after the run has ended', async () => {
  const { dure, run, ask } = await startCounter()
  const question = { name: 'slow', data: 5 }
  for (const _ of [1, 2])
    expect((await ask({ ...question, wait_ms: 0 }, 'k')).body).toEqual({ status: 'pending' })
  expect((await ask({ ...question, data: 6 }, 'k')).status).toBe(400)
  await run.send('return')
  await dure.advance(180_000)
  expect(await run.state()).toMatchObject({ state: 'done', progress: { runningTotal: 5 } })
  expect((await ask(question, 'k')).body).toEqual({ status: 'replied', reply: { runningTotal: 5 } })
  expect((await ask(question, 'new')).status).toBe(409)
})

test.for([
  ['return', 'done'],
  ['throw', 'undone'],
])('a question that makes the run %s reports that it is %s', async ([name, state]) => {
  const { ask } = await startCounter()
  expect(await ask({ name })).toEqual({ status: 200, body: { status: 'ended', state } })
})

test('a question that the run drops is refused, with the reason', async () => {
  const { ask } = await startCounter()
  expect((await ask({ name: 'renew' })).body).toEqual({
    status: 'refused',
    reason: expect.stringContaining('continued as new'),
  })
})

test('an aborted wait does not claim that the message was not sent', async () => {
  const { run, call } = await startCounter()
  const stop = new AbortController()
  const asking = call(`POST ${RUNS}/a/ask`, { name: 'slow', data: 1 }, { signal: stop.signal })
  await expect.poll(async () => (await run.state())?.waitsFor).toEqual(['pause 1'])
  stop.abort()
  expect(await asking).toMatchObject({ status: 504, body: { outcome: 'unknown' } })
})

test('a run whose step is being retried is marked, and counted once as stuck', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const pay = () => Promise.reject(new Error('the bank is down'))
  const trip = dure.saga('trip', (steps) => steps.step('pay', pay))
  await trip.work()
  await trip.start(undefined, { id: 'a' })
  await dure.advance(600_000)
  const call = callApi(dure)
  const retrying = { state: 'stuck', is_retrying: true, retry_at_ms: expect.any(Number) }
  expect((await call(`GET ${RUNS}/a`)).body).toMatchObject(retrying)
  expect((await call(`GET ${RUNS}?state=stuck`)).body.items).toMatchObject([retrying])
  expect((await call('GET /v1/sagas')).body.items).toMatchObject([
    { due: 0, running: 0, waiting: 0, stuck: 1, failed: 0 },
  ])
})

test('a run shows the first failure of its step', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  const saga = dure.saga('trip', (steps) => steps.step('pay', () => Promise.reject(new Error('503'))))
  await saga.work()
  await saga.start(null, { id: 'a' })
  await dure.advance(100)
  const failing = { state: 'waiting', error: 'the step pay has failed once, and is being retried: 503' }
  expect((await call(`GET ${RUNS}/a`)).body).toMatchObject({ ...failing, error_details: { message: '503' } })
  expect((await call(`GET ${RUNS}`)).body.items).toMatchObject([failing])
})

test('a failure is unexpected unless `undoOn` lists its error', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  const call = callApi(dure)
  class SoldOut extends Error {}
  const policies = {
    listed: { undoOn: [SoldOut] },
    mixed: { undoOn: [SoldOut], onError: () => 'undo' as const },
    plain: undoAlways,
  }
  for (const [name, options] of Object.entries(policies)) {
    const saga = dure.saga(
      name,
      (steps, isBug: boolean) =>
        steps.step('reserve', () => Promise.reject(isBug ? new TypeError('bug') : new SoldOut()), {
          attempts: 1,
        }),
      options,
    )
    await saga.work({ onTrouble() {} })
    for (let i = 0; i < 22; i++) {
      await saga.start(i === 20, { id: `r-${i}` })
      await dure.advance(1_000)
    }
  }
  expect((await call('GET /v1/sagas')).body.items).toMatchObject([
    { name: 'listed', stuck: 1, failed: 21, unexpected: 0, has_more_unexpected: true },
    { name: 'mixed', stuck: 0, failed: 22, unexpected: 1, has_more_unexpected: true },
    { name: 'plain', stuck: 0, failed: 22, unexpected: 22, has_more_unexpected: false },
  ])
  expect((await call('GET /v1/sagas/mixed/failures?unexpected=true')).body.items).toMatchObject([
    { id: 'r-20' },
  ])
  expect((await call('GET /v1/sagas/mixed/failures')).body.items).toHaveLength(22)
})

test('the count of recent failures says when retention may have shortened it', async () => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  for (const [name, keepMs] of [
    ['brief', 600_000],
    ['lasting', 86_400_000],
  ] as const) {
    const saga = dure.saga(name, () => Promise.reject(new RangeError('sold out')), {
      undoOn: [RangeError],
      keepMs,
    })
    await saga.work()
    await saga.start(undefined, { id: 'a' })
  }
  await dure.advance(60_000)
  expect((await callApi(dure)('GET /v1/sagas')).body.items).toMatchObject([
    { name: 'brief', failed: 1, has_more_failed: true },
    { name: 'lasting', failed: 1, has_more_failed: false },
  ])
})

test.each([
  [`${RUNS}/a/retry`, {}],
  ['/v1/sagas/trip/retry', { state: 'stuck' }],
])('%s can keep the messages of the steps that it repeats', async (path, body) => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  let quote: string | undefined
  const trip = dure.saga(
    'trip',
    async (steps) => {
      const price = await steps.step('quote', () => quote)
      return `${await steps.receive('city')} ${price!.trim()}`
    },
    { onError: () => 'stuck' },
  )
  await trip.work()
  const run = await trip.start(undefined, { id: 'a' })
  await run.send('city', 'Seoul')
  await dure.advance(1_000)
  quote = '90'
  await callApi(dure)(`POST ${path}`, { ...body, from: 'quote', keep_messages: true })
  expect(await run.result({ waitMs: 1_000 })).toBe('Seoul 90')
})

test.each([
  [`${RUNS}/a/retry`, {}],
  ['/v1/sagas/trip/retry', { state: 'stuck' }],
])('%s repeats a confirmed step only with consent', async (path, body) => {
  await using dure = await testDure({ logger: { warn() {}, error() {} } })
  let fees = 0
  const trip = dure.saga('trip', async (steps) => {
    await steps.step('quote', () => {})
    await steps.step('fee', (step) => dure.transact((tx) => tx.confirm(step, { result: ++fees })))
    await steps.step('book', () => fees > 1 || Promise.reject(new Error('down')), { attempts: 1 })
  })
  await trip.work()
  await trip.start(undefined, { id: 'a' })
  await dure.advance(1_000)
  expect((await callApi(dure)(`POST ${path}`, { ...body, from: 'quote' })).status).toBe(400)
  await callApi(dure)(`POST ${path}`, { ...body, from: 'quote', repeat: ['fee'] })
  await dure.advance(1_000)
  expect(fees).toBe(2)
})
