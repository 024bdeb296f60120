import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { testDure } from '../../entries/testing.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'

const DAY = 86_400_000
const open = (logger = recordingLogger()) => testDure({ logger, realWaitMs: 0 })
const once = { idempotencyKey: 'acme' }

test('a job that reuses an idempotency key has its own result and progress', async () => {
  await using dure = await open()
  const queue = dure.queue<string, string>('reports', { keepMs: 7 * DAY })
  await queue.work(async (job) => {
    await dure.sleep(1_000)
    await job.report(job.data)
    return job.data
  })
  const monday = await queue.add('Monday', once)
  await dure.advance(2 * DAY)
  expect(await queue.get('acme').state()).toMatchObject({ progress: 'Monday' })
  const wednesday = await queue.add('Wednesday', once)
  const results = [wednesday.result(), queue.result('acme'), queue.get('acme').result()]
  expect(await monday.result()).toBe('Monday')
  expect(await queue.get('acme').state()).not.toHaveProperty('progress')
  expect(await Array.fromAsync(queue.list({ state: 'done' }))).toEqual([])
  await dure.advance(5_000)
  expect(await Promise.all(results)).toEqual(['Wednesday', 'Wednesday', 'Wednesday'])
  await expect(monday.result()).rejects.toThrow('names another job')
})

test.each(['fails', 'succeeds', 'waits'])(
  'a dead letter can be replayed after a job with its key %s',
  async (next) => {
    await using dure = await open()
    const queue = dure.queue<string>('imports')
    const done: string[] = []
    let isFixed = false
    await queue.work(
      ({ data }) => {
        if (!isFixed && data !== 'succeeds') throw new Error('wrong password')
        done.push(data)
      },
      { attempts: 5 },
    )
    await queue.add('first', once)
    await dure.advance(2 * DAY)
    await queue.add(next, { ...once, delayMs: next === 'waits' ? DAY : 0 })
    await dure.advance(600_000)
    expect((await queue.get('acme').state())!.state).toBe(
      { fails: 'failed', succeeds: 'done', waits: 'delayed' }[next],
    )
    isFixed = true
    expect(await queue.replayDeadLetters()).toBe(next === 'fails' ? 2 : 1)
    await dure.advance(DAY)
    expect(done.sort()).toEqual(['first', next].sort())
  },
)

test('cancelling a job frees its idempotency key', async () => {
  await using dure = await open()
  const queue = dure.queue<number, number>('reminders')
  const first = await queue.add(1, once)
  await queue.get('acme').cancel()
  const second = await queue.add(2, once)
  await expect(first.result()).rejects.toMatchObject({ code: 'job-cancelled' })
  await queue.work(({ data }) => data)
  expect([second.isDuplicate, await second.result()]).toEqual([false, 2])
})

test('result() does not wait for a result that is no longer kept', async () => {
  await using dure = await open()
  const queue = dure.queue<number, number>('quotes', { keepMs: 1_000 })
  await queue.work(() => 42)
  const plain = await queue.add(1)
  await queue.add(1, once)
  await dure.advance(120_000)
  const duplicate = await queue.add(1, once)
  for (const read of [
    duplicate.result,
    plain.result,
    () => queue.result('acme'),
    () => queue.result(plain.id),
  ])
    await expect(read()).rejects.toThrow("longer ago than the queue's keepMs")
})

test.each([
  [60_000, 42],
  [undefined, expect.stringContaining('its worker has keepMs 0')],
])('a worker with keepMs 0 settles the result of a producer with keepMs %s', (keepMs, expected) =>
  inVirtualTime(async ({ start, sleep }) => {
    await start()
      .dure.queue<number, number>('quotes', { keepMs: 0 })
      .work(() => sleep(100).then(() => 42))
    const job = await start().dure.queue('quotes', { keepMs }).add(1)
    expect(await job.result({ waitMs: 500 }).catch(({ message }) => message)).toEqual(expected)
  }),
)

test('a confirmed result is final, and one that is only returned gets a warning once', async () => {
  const logger = recordingLogger()
  await using dure = await open(logger)
  const queue = dure.queue<boolean, string>('bills')
  await queue.work(
    async (job) => {
      await expect(dure.transact((tx) => tx.confirm(job, { result: 1n }))).rejects.toThrow('cannot be stored')
      await expect(dure.transact((tx) => tx.confirm([job], { result: 1 }))).rejects.toThrow('for each job')
      await dure.transact((tx) => tx.confirm(job, job.data ? { result: 'confirmed' } : {}))
      return 'returned'
    },
    { attempts: 1 },
  )
  const jobs = await queue.addMany([true, false, false])
  await dure.advance(1_000)
  expect(await Promise.all(jobs.map((job) => job.result()))).toEqual(['confirmed', 'returned', 'returned'])
  expect(logger.events()).toEqual(['result-not-confirmed'])
})

test.each([
  [0, ['old', 'new']],
  [5_000, ['new']],
])(
  'a debounced dead letter that is replayed %i ms after a newer add does not overwrite it',
  async (afterMs, expected) => {
    await using dure = await open()
    const queue = dure.queue<string>('sync')
    const debounce = { key: 'page', delayMs: 1_000 }
    const written: string[] = []
    let calls = 0
    await queue.work(
      async ({ data }) => {
        if (calls++ === 0) throw new Error('down')
        await dure.sleep(data === 'old' ? 3_000 : 1)
        written.push(data)
      },
      { attempts: 1, concurrency: 2 },
    )
    await queue.add('old', { debounce })
    await dure.advance(5_000)
    await queue.add('new', { debounce })
    await dure.advance(afterMs)
    expect(await queue.replayDeadLetters()).toBe(expected.length - 1)
    await dure.advance(10_000)
    expect([written, (await queue.count()).failed]).toEqual([expected, 0])
  },
)

test('a key that another process reuses in the same millisecond has its own result', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const atMs = runtime.clock.wallMs()
    const clock = () => ({ wallMs: () => atMs, monotonicMs: () => runtime.clock.monotonicMs() })
    const producer = () =>
      new Dure(start().store, { ...runtime, clock: clock() }).queue<string, string>('reports')
    await producer().add('first', once)
    await producer().get('acme').cancel()
    const second = await producer().add('second', once)
    await expect(second.result({ waitMs: 100 })).rejects.toThrow('has not finished')
    await using _worker = await start()
      .dure.queue<string, string>('reports')
      .work(({ data }) => data)
    expect(await second.result()).toBe('second')
  }))
