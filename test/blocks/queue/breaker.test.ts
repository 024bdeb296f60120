import { expect, test } from 'vitest'
import * as z from 'zod'
import { DureError } from '../../../src/foundation/errors.ts'
import { fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

test('jobs that have already become dead letters do not open the circuit breaker', async () => {
  const { dure, logged } = await start()
  const tasks = dure.queue<number, unknown>('tasks')
  let runs = 0
  await tasks.work(() => fail(`run ${++runs}`))
  for (const index of range(6)) await tasks.add(index, { attempts: 2 }).then(() => dure.advance(MINUTE))
  expect([runs, logged('resting')]).toEqual([12, []])
})

test('a broken kind of job does not hold back the retries of another kind', async () => {
  const { dure } = await start()
  const tasks = dure.queue<number, unknown>('tasks')
  let mails = 0
  await tasks.work(({ name }) => (name === 'broken' || ++mails < 3) && fail())
  await tasks.addMany(range(6), { name: 'broken' })
  await dure.advance(20 * MINUTE)
  await tasks.add(0, { name: 'mail', backoffMs: 1_000 })
  await dure.advance(3_000)
  expect(mails).toBe(3)
})

test('a job with attempts of its own is protected in an outage, even if its worker has one attempt', async () => {
  const { dure } = await start()
  const mails = dure.queue<number, unknown>('mails')
  let isDown = true
  await mails.work(() => isDown && fail(), { attempts: 1 })
  await mails.addMany(range(20), { attempts: 5 })
  await dure.advance(2 * MINUTE)
  isDown = false
  await dure.advance(HOUR)
  expect(await mails.count()).toMatchObject({ waiting: 0, failed: 0 })
})

test.for([{}, { key: 'acme' }])(
  'the successes of one kind of job do not hide the outage of another, with %j',
  async (options) => {
    const { dure, logged } = await start()
    const tasks = dure.queue<string, unknown>('tasks')
    let isDown = true
    await tasks.work(({ name }) => name === 'mail' && isDown && fail())
    await tasks.addMany(Array(10).fill('mail'), { name: 'mail', ...options })
    for (const _ of range(60)) await tasks.add('', { name: 'resize' }).then(() => dure.advance(10_000))
    expect([logged('resting').length, logged('breaker-closed').length]).toEqual([1, 0])
    isDown = false
    // The next probe is due within a fifth of the outage's ten minutes, and a job with a key may take a minute more.
    for (const _ of range(19)) await tasks.add('', { name: 'resize' }).then(() => dure.advance(10_000))
    expect(await tasks.count()).toMatchObject({ waiting: 0, delayed: 0, failed: 0 })
  },
)

test('any success closes the circuit breaker for a kind of job that has stopped failing', async () => {
  const { dure } = await start()
  const tasks = dure.queue<number, unknown>('tasks')
  await tasks.work(({ name }) => name === 'broken' && fail())
  await tasks.addMany(range(6), { name: 'broken' })
  await dure.advance(MINUTE)
  await tasks.clear()
  await dure.advance(MINUTE)
  await tasks.add(0, { name: 'mail' }).then(() => dure.advance(1_000))
  expect((await dure.health()).workers).toMatchObject([{ state: 'running' }])
})

test.for([
  { jobs: 'four jobs of each of four names', names: range(16).map((index) => `kind-${index % 4}`) },
  { jobs: 'a rare name beside a common one', names: [...range(10).map(() => 'common'), 'rare'] },
])('$jobs survive an outage', async ({ names }) => {
  const { dure } = await start()
  const mails = dure.queue<string, unknown>('mails')
  let isDown = true
  await mails.work(() => isDown && fail())
  await mails.addMany(names, { name: (name) => name })
  await dure.advance(2 * MINUTE)
  isDown = false
  await dure.advance(40_000)
  expect(await mails.count()).toMatchObject({ waiting: 0, delayed: 0, failed: 0 })
  expect((await dure.health()).workers).toMatchObject([{ state: 'running' }])
})

test('the successes of one kind of job do not hide the outage of many others', async () => {
  const { dure, logged } = await start()
  const tasks = dure.queue<number, unknown>('tasks')
  await tasks.work(({ name }) => name !== 'resize' && fail())
  await tasks.addMany(range(36), { name: (index) => `mail-${index % 6}` })
  for (const _ of range(20)) await dure.advance(3_000).then(() => tasks.add(0, { name: 'resize' }))
  expect([(await tasks.count()).failed, logged('breaker-closed')]).toEqual([0, []])
})

test('a kind of job that succeeds in its retry does not hide the outage of another', async () => {
  const { dure } = await start()
  const tasks = dure.queue<number, unknown>('tasks')
  let resizes = 0
  await tasks.work(({ name }) => (name === 'mail' || ++resizes % 2 === 1) && fail())
  await tasks.addMany(range(10), { name: 'mail' })
  for (const _ of range(20)) await dure.advance(10_000).then(() => tasks.add(0, { name: 'resize' }))
  expect(await tasks.count()).toMatchObject({ failed: 0 })
})

test('a job that has failed twice gets the next probe, ahead of older jobs that never succeed', async () => {
  const { dure } = await start()
  const hooks = dure.queue<boolean, unknown>('hooks')
  let runs = 0
  await hooks.work(({ data: isAlive }) => (!isAlive || ++runs < 3) && fail())
  await hooks.addMany(range(50).map(() => false))
  await dure.advance(5 * MINUTE)
  await hooks.add(true)
  await dure.advance(2 * MINUTE)
  expect(runs).toBe(3)
})

test('a worker is degraded until no job has failed for outageMs, and again after the next failure', async () => {
  const { dure } = await start()
  const tasks = dure.queue<number, unknown>('tasks')
  const stateAfter = (durationMs: number) =>
    dure.advance(durationMs).then(async () => (await dure.health()).workers[0]!.state)
  await tasks.work(() => fail(), { outageMs: 5 * MINUTE })
  await tasks.addMany(range(6))
  expect(await stateAfter(MINUTE)).toBe('degraded')
  await tasks.clear()
  expect(await stateAfter(5 * MINUTE)).toBe('running')
  await tasks.add(0)
  expect(await stateAfter(1_000)).toBe('degraded')
})

test('a backlog in which each job has its own name survives an outage, and drains at once', async () => {
  const { dure } = await start()
  const deliveries = dure.queue<number, unknown>('deliveries')
  let isDown = true
  await deliveries.work(() => isDown && fail(), { concurrency: 50 })
  await deliveries.addMany(range(50), { name: (host) => `host-${host}` })
  await dure.advance(20_000)
  isDown = false
  await dure.advance(10_000)
  expect(await deliveries.count()).toMatchObject({ waiting: 0, delayed: 0, failed: 0 })
})

test.for([
  { options: {}, perKey: undefined },
  { options: { key: 'acme' }, perKey: undefined },
  { options: { key: 'acme' }, perKey: { concurrency: 1 } },
])('retry starts a job that the circuit breaker holds back, with %j', async ({ options, perKey }) => {
  const { dure } = await start()
  const mails = dure.queue<number, unknown>('mails', { perKey })
  let isDown = true
  await mails.work(({ data }) => (isDown || data !== -1) && fail())
  await mails.addMany(range(8))
  const job = mails.get((await mails.add(-1, options)).id)
  await dure.advance(30 * MINUTE)
  isDown = false
  expect(await job.retry()).toBe(true)
  await dure.advance(1_000)
  expect(await job.state()).toMatchObject({ state: 'done' })
})

test('a single job whose write is refused waits for a full disk, but not beyond outageMs', async () => {
  const { dure } = await start()
  const reports = dure.queue<number, unknown>('reports')
  let runs = 0
  await reports.work(() => {
    runs++
    throw new Error('cannot save', { cause: new DureError('disk', 'the disk is nearly full') })
  })
  await reports.add(1)
  await dure.advance(59 * MINUTE)
  expect(await reports.count()).toMatchObject({ failed: 0 })
  expect(runs).toBeLessThan(125)
  await dure.advance(5 * MINUTE)
  expect(await reports.count()).toMatchObject({ failed: 1 })
})

const schema = z.object({ shop: z.string(), total: z.number() })
const sales = (total: unknown) => range(6).map((shop) => ({ shop: `${shop}`, total }))
const key = ({ shop }: { readonly shop: string }) => shop

test('events that the schema rejects are retried, and do not open the circuit breaker', async () => {
  const { dure, logged } = await start()
  let handled = 0
  await dure.topic('sales', { key, schema }).subscribe('books', () => void handled++)
  for (const sale of [...sales('12.50'), ...sales(12.5)]) await dure.topic('sales', { key }).publish(sale)
  await dure.advance(MINUTE)
  expect([handled, logged('event-failed').length, logged('resting')]).toEqual([6, 24, []])
})

test('jobs that the schema rejects are retried, and do not hold back the later jobs of their keys', async () => {
  const { dure, logged } = await start()
  const options = { key, perKey: { concurrency: 1 } }
  const queue = dure.queue('sales', { ...options, schema })
  let handled = 0
  await queue.work(() => void handled++, { concurrency: 6 })
  await dure.queue('sales', options).addMany([...sales('12.50'), ...sales(12.5)])
  await dure.advance(MINUTE)
  expect([handled, logged('job-failed').length, logged('resting')]).toEqual([6, 24, []])
  expect(await queue.count()).toMatchObject({ failed: 6 })
})

test.for(['queue', 'topic'])('invalid data in a %s does not use up the probes of an outage', async (kind) => {
  const { dure } = await start()
  let [isUp, handled] = [false, 0]
  const handle = () => void (isUp ? handled++ : fail())
  if (kind === 'queue') await dure.queue('sales', { schema }).work(handle)
  else await dure.topic('sales', { key, schema }).subscribe('books', handle)
  const add = (sale: { shop: string }) =>
    kind === 'queue' ? dure.queue('sales').add(sale) : dure.topic('sales', { key }).publish(sale)
  for (const sale of sales(12.5)) await add(sale)
  await dure.advance(5 * MINUTE)
  for (const shop of range(10)) await add({ shop: `without a total ${shop}` })
  await dure.advance(5 * MINUTE)
  isUp = true
  await dure.advance(4 * MINUTE)
  expect(handled).toBe(6)
})
