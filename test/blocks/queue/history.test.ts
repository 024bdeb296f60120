import { expect, test, vi } from 'vitest'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { Dure, Queue } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'

const HOUR = 3_600_000
const DAY = 24 * HOUR
const KEPT = { keepMs: 7 * DAY, history: true }
const open = (logger = recordingLogger()) => testDure({ logger, realWaitMs: 0 })
const newest = <Data, Result>(queue: Queue<Data, Result>, options = {}) =>
  Array.fromAsync(queue.list({ newestFirst: true, ...options }))
const fail = (): never => {
  throw new Error('no')
}

async function kindsOf({ store }: Dure, queue: string): Promise<string[]> {
  const rows = await Array.fromAsync(store.range(prefixRange(utf8(`+queue\0${queue}\0`))))
  return rows.map(({ key }) => text(key).split('\0')[2]!).filter((kind) => kind !== 'consumer')
}

test.each(['producer', 'worker'])('a job keeps a complete record if its %s has the option', async (who) => {
  await using dure = await open()
  const queueOf = (role: string) => dure.queue<string, number>('exports', role === who ? KEPT : {})
  const settings = { name: 'pdf', attempts: 3, backoffMs: 1_000, handlerTimeoutMs: HOUR }
  const { id } = await queueOf('producer').add('May', {
    ...settings,
    key: 'acme',
    priority: 2,
    uniqueKey: 'u',
  })
  await queueOf('worker').work(async (job) => {
    if (job.attempt === 1) fail()
    await job.report(50)
    await dure.sleep(10_000)
    return 7
  })
  await dure.advance(5_000)
  const running = (await queueOf(who).get(id).state())!
  expect(running).toMatchObject({ state: 'running', settings, progress: 50 })
  expect(running.startedAtMs! - running.addedAtMs!).toBeCloseTo(1_000, -2)
  await dure.advance(6 * DAY)
  const ended = (await dure.queue('exports').get(id).state())!
  const { dueAtMs: _, error: _error, errorDetails: _details, ...kept } = running
  expect(ended).toEqual({
    ...kept,
    state: 'done',
    result: 7,
    startedAtMs: expect.any(Number),
    endedAtMs: expect.any(Number),
  })
  expect(ended).toMatchObject({ data: 'May', name: 'pdf', key: 'acme', priority: 2, attempts: 2, runs: 2 })
  expect(ended.endedAtMs! - ended.startedAtMs!).toBeCloseTo(10_000, -2)
  expect(await newest(dure.queue('exports'))).toEqual([{ ...ended, cursor: expect.any(String) }])
  await dure.advance(2 * DAY)
  expect(await kindsOf(dure, 'exports')).toEqual([])
})

test('a job that is cancelled while it runs keeps its start, and a worker with keepMs 0 follows the producer', async () => {
  await using dure = await open()
  const queue = dure.queue<number>('q', { history: {} })
  const plain = dure.queue<number>('q', { keepMs: 0 })
  const [, slow] = await queue.addMany([0, HOUR])
  await plain.work(({ data }) => dure.sleep(data))
  await dure.advance(60_000)
  await plain.get(slow!.id).cancel('too slow')
  await dure.advance(60_000)
  const [cancelled, done] = await newest(queue)
  expect([cancelled, done]).toMatchObject([{ data: HOUR, error: 'too slow' }, { data: 0 }])
  expect(cancelled!.endedAtMs! - cancelled!.startedAtMs!).toBeCloseTo(60_000, -3)
})

test('a queue without history writes no record, and says that it cannot sort or count', async () => {
  await using dure = await open()
  const queue = dure.queue<string>('q')
  await queue.work(() => {})
  await (await queue.add('a')).result()
  expect(await kindsOf(dure, 'q')).toEqual(['end'])
  await expect(newest(queue)).rejects.toThrow('newestFirst needs a history')
  await expect(newest(queue, { state: 'waiting' })).rejects.toThrow('only the jobs that have ended')
  await expect(queue.countEnded()).rejects.toThrow('keeps no history')
})

test('a page reads the same rows however long the history is', async () => {
  await using dure = await open()
  const queue = dure.queue<number>('q', KEPT)
  await queue.work(() => {}, { concurrency: 50 })
  await queue.addMany(Array.from({ length: 500 }, (_, at) => at))
  await dure.advance(1_000)
  const range = vi.spyOn(dure.store, 'range')
  expect(await newest(queue, { state: 'done', limit: 10 })).toHaveLength(10)
  expect(range.mock.calls.map(([, options]) => options?.limit)).toEqual([10])
  range.mockClear()
  expect(await newest(queue, { state: 'failed', limit: 10 })).toEqual([])
  expect(range.mock.calls.some(([{ from }]) => text(from).includes('\0end\0'))).toBe(false)
  expect(new Set((await newest(queue)).map(({ data }) => data)).size).toBe(500)
})

test.each([10, 100_000])(
  'jobs that reuse an idempotency key each keep their record of %i bytes',
  async (size) => {
    await using dure = await open()
    const queue = dure.queue<string, string>('q', KEPT)
    await queue.work(async (job) => job.report(job.data[0]).then(() => job.data))
    const [first, second] = ['a', 'b'].map((letter) => letter.repeat(size))
    for (const data of [first!, second!]) {
      await queue.add(data, { idempotencyKey: 'daily', key: data[0]! })
      await dure.advance(2 * DAY)
    }
    expect(await newest(queue)).toMatchObject([
      { id: 'daily', data: second, result: second, progress: 'b' },
      { id: 'daily', data: first, result: first, progress: 'a' },
    ])
    expect(await newest(queue, { key: 'a' })).toHaveLength(1)
    expect((await queue.purge({ key: 'a' })).jobs).toBe(1)
    expect(await queue.get('daily').state()).toMatchObject({ data: second })
    expect((await queue.purge({ key: 'b' })).jobs).toBe(1)
    expect(await kindsOf(dure, 'q')).toEqual([])
  },
)

test('a dead letter is listed once, outlives its record, and has one record after its replay', async () => {
  await using dure = await open()
  const queue = dure.queue<string>('q', KEPT)
  let isFixed = false
  await dure.queue('q').work(() => void (isFixed || fail()), { attempts: 1 })
  const old = await queue.add('old')
  await dure.advance(8 * DAY)
  await queue.add('recent')
  await dure.advance(1_000)
  expect(await newest(queue, { state: 'failed' })).toMatchObject([{ data: 'recent' }, { id: old.id }])
  isFixed = true
  await dure.queue('q').replayDeadLetters()
  await dure.advance(1_000)
  expect(await queue.countEnded()).toEqual({ done: 2, failed: 0, cancelled: 0, expired: 0 })
})

test('a job that is confirmed before its handler returns keeps one record, and is not trimmed meanwhile', async () => {
  await using dure = await open()
  const queue = dure.queue<number, number>('q', { ...KEPT, history: { count: 1 } })
  await queue.work(
    async (job) => {
      await dure.transact((tx) => tx.confirm(job))
      await dure.sleep(job.data)
      return job.data
    },
    { concurrency: 2 },
  )
  const slow = await queue.add(HOUR)
  await dure.advance(1_000)
  await queue.addMany([1, 2])
  await dure.advance(120_000)
  expect(await newest(queue)).toMatchObject([{ data: 2, result: 2 }, { data: HOUR }])
  await dure.advance(HOUR)
  expect(await slow.result()).toBe(HOUR)
  expect((await queue.countEnded()).done).toBe(2)
})

test('large data that is lost with its worker after tx.confirm is reported', () =>
  inVirtualTime(async ({ start, retry }) => {
    const [doomed, { dure }] = [start(), start()]
    const queue = dure.queue<string>('q', KEPT)
    await doomed.dure.queue('q').work(async (job) => {
      await doomed.dure.transact((tx) => tx.confirm(job))
      doomed.kill()
    })
    await queue.add('x'.repeat(500_000))
    await retry(async () => expect(await newest(queue)).toMatchObject([{ state: 'done', isDataLost: true }]))
  }))

test('removal by number keeps dead letters and idempotency keys', async () => {
  await using dure = await open()
  const queue = dure.queue<string>('q', { ...KEPT, history: { count: 100 } })
  await queue.work(({ data }) => void (data === 'bad' && fail()), { attempts: 1 })
  await queue.add('bad')
  await queue.add('once', { idempotencyKey: 'once' })
  for (let round = 0; round < 30; round++) {
    await queue.addMany(Array.from({ length: 9 }, () => 'good'))
    await dure.advance(2_000)
    expect((await queue.countEnded()).done).toBeLessThanOrEqual(110)
  }
  expect((await queue.countEnded()).done).toBeGreaterThanOrEqual(100)
  expect((await queue.count()).failed).toBe(1)
  expect((await queue.add('once', { idempotencyKey: 'once' })).isDuplicate).toBe(true)
})

test.each([true, false])(
  'a purge by age deletes only older jobs, and frees no key (history: %s)',
  async (history) => {
    await using dure = await open()
    const queue = dure.queue<string>('q', { ...KEPT, history })
    await queue.work(({ data }) => void (data === 'bad' && fail()), { attempts: 1 })
    await queue.addMany(['good', 'bad'], { idempotencyKey: (data) => data })
    await queue.add('other', { key: 'other' })
    await dure.advance(2 * HOUR)
    await queue.addMany(['good', 'bad'], { key: 'other' })
    await dure.advance(1_000)
    expect((await queue.purge({ key: 'other', olderThanMs: HOUR })).jobs).toBe(1)
    expect((await queue.purge({ olderThanMs: HOUR })).jobs).toBe(2)
    expect(await Array.fromAsync(queue.list())).toMatchObject([{ key: 'other' }, { key: 'other' }])
    expect((await queue.add('good', { idempotencyKey: 'good' })).isDuplicate).toBe(true)
    for (const options of [
      {},
      { key: undefined, olderThanMs: 0 },
      { olderThanMs: -1 },
      { olderThanMs: 0, state: 'done' },
    ])
      await expect(queue.purge(options as never)).rejects.toMatchObject({ code: 'invalid' })
    await queue.remove()
    expect(await kindsOf(dure, 'q')).toEqual([])
  },
)

test.each([
  { history: 5 },
  { history: { count: 0 } },
  { history: { keepMs: 1 } },
  { history: true, keepMs: 0 },
])('the options %j are refused', async (options) => {
  await using dure = await open()
  expect(() => dure.queue('q', options as never)).toThrow(/history/)
})

test('the job of a schedule has a record, and runNow is reported apart from the occurrences', async () => {
  const logger = recordingLogger()
  await using dure = await open(logger)
  const queue = dure.queue<string>('q', KEPT)
  await queue.schedules.put('nightly', { everyMs: DAY }, 'data')
  const job = await queue.schedules.runNow('nightly')
  const {
    id,
    when,
    data,
    isPaused: _p,
    nextAt: _n,
    lastJobId,
    manualJobId,
    fired: _f,
    skipped: _s,
    ...rest
  } = (await queue.schedules.get('nightly'))!
  expect([lastJobId, manualJobId]).toEqual([undefined, job.id])
  await queue.schedules.put(id, when, data, rest)
  await dure.queue('q').get(job.id).cancel()
  expect(await newest(queue)).toMatchObject([{ state: 'cancelled', data: 'data' }])
})

test('add returns the id inside a transaction only on request, and only if the commit cannot change it', async () => {
  await using dure = await open()
  const queue = dure.queue<string>('q')
  const { id } = await dure.transact((tx) => queue.add('a', { tx, returnId: true }))
  expect(await queue.get(id).state()).toMatchObject({ data: 'a' })
  expect(await dure.transact((tx): Promise<void> => queue.add('b', { tx }))).toBeUndefined()
  for (const data of ['first', 'duplicate'])
    expect(await dure.transact((tx) => queue.add(data, { tx, returnId: true, idempotencyKey: 'k' }))).toEqual(
      { id: 'k' },
    )
  for (const options of [{ uniqueKey: 'u' }, { debounce: { key: 'd', delayMs: 1 } }])
    await expect(dure.transact((tx) => queue.add('c', { tx, returnId: true, ...options }))).rejects.toThrow(
      'returnId',
    )
  expect((await queue.count()).waiting).toBe(3)
  await expect(dure.transact((tx) => queue.get(id).cancel('no', { tx } as never))).rejects.toThrow(
    'cannot join',
  )
})

test('the count of failed jobs equals their list, also after a dead letter has outlived its record', async () => {
  await using dure = await open()
  const queue = dure.queue<string>('mails', { history: true })
  await queue.work(fail, { onError: (_, { data }) => (data === 'skipped' ? 'skip' : 'dead-letter') })
  await queue.add('old')
  await dure.advance(2 * HOUR)
  await queue.addMany(['new', 'skipped'])
  await dure.advance(1_000)
  expect([(await newest(queue, { state: 'failed' })).length, (await queue.countEnded()).failed]).toEqual([
    3, 3,
  ])
})

test('count deletes records at once, but leaves a caller ten minutes to read their results', async () => {
  await using dure = await open()
  const queue = dure.queue<number, number>('q', { ...KEPT, history: { count: 2 } })
  await queue.work(({ data }) => data)
  const jobs = await queue.addMany([1, 2, 3, 4, 5])
  await dure.advance(5_000)
  expect((await queue.countEnded()).done).toBe(2)
  expect(await Array.fromAsync(queue.list())).toHaveLength(2)
  expect(await Promise.all(jobs.map((job) => job.result()))).toEqual([1, 2, 3, 4, 5])
  await dure.advance(11 * 60_000)
  expect((await kindsOf(dure, 'q')).filter((kind) => kind === 'end')).toHaveLength(2)
})
