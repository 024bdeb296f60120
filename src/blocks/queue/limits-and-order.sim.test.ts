import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)
const ordered = { key: () => 'acme', perKey: { concurrency: 1 } }

/** A process with clocks of its own. */
function skewed({ start, runtime }: Processes, aheadMs: number) {
  const { store, kill } = start()
  const clock = {
    wallMs: () => runtime.clock.wallMs() + aheadMs,
    monotonicMs: () => runtime.clock.monotonicMs() + 7 * aheadMs,
  }
  return { dure: new Dure(store, { ...runtime, clock }), store, kill }
}

/** The options of the queue and of the worker for each kind of rate limit. */
const rateLimits = [
  ['perSecond', {}, { perSecond: 5 }],
  ['perSecond with keys', { key: () => 'acme' }, { perSecond: 5 }],
  ['perKey.perSecond', { key: () => 'acme', perKey: { perSecond: 5 } }, {}],
] as const

test.each(rateLimits)('expired jobs use none of %s', (_, queueOptions, workOptions) =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('codes', queueOptions)
    let ran = 0
    await queue.work(() => void ran++, { ...workOptions, concurrency: 10 })
    for (const _ of numbers(100))
      await queue.addMany(numbers(5), { expiresInMs: 1_000 }).then(() => sleep(100))
    expect(Math.abs(ran - 50)).toBeLessThan(3)
  }),
)

test.each(rateLimits)('postponed jobs use none of %s', (_, queueOptions, workOptions) =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('sync', queueOptions)
    await queue.work(() => {}, { ...workOptions, concurrency: 10 })
    for (const _ of numbers(15)) {
      for (const page of numbers(20))
        await queue.add(page, { debounce: { key: `${page}`, delayMs: 1_000, delayMsMax: 600_000 } })
      await (await queue.add(0)).result({ waitMs: 300 })
      await sleep(333)
    }
  }),
)

test.each(rateLimits)('workers whose clocks differ together run at %s', (_, queueOptions, workOptions) =>
  inVirtualTime(async (processes) => {
    await processes.start().dure.queue('calls', queueOptions).addMany(numbers(200))
    let ran = 0
    for (const aheadMs of [0, 3_000, -60_000])
      await skewed(processes, aheadMs)
        .dure.queue('calls', queueOptions)
        .work(
          () => {
            ran++
            return processes.sleep(1_000)
          },
          { ...workOptions, concurrency: 2 },
        )
    await processes.sleep(20_000)
    expect(ran).toBeGreaterThan(85)
    expect(ran).toBeLessThan(102)
  }),
)

test('jobs of a key run in the order they were added despite clock skew, with few reads per row', () =>
  inVirtualTime(async (processes) => {
    const { runtime, start, sleep, eventually } = processes
    const producers = [3_600_000, 0, -3_000].map((aheadMs) =>
      skewed(processes, aheadMs).dure.queue<number>('users', ordered),
    )
    await producers[1]!.addMany(numbers(500), { delayMs: 7_200_000 })
    const { dure, store } = start()
    const range = store.range.bind(store)
    let rowsRead = 0
    store.range = async function* (...args) {
      const rows = await Array.fromAsync(range(...args))
      rowsRead += rows.length
      yield* rows
    }
    const ran: number[] = []
    for (const n of numbers(400)) {
      await producers[runtime.random.integer(0, 2)]!.add(n)
      if (n === 300) await dure.queue<number>('users', ordered).work(({ data }) => void ran.push(data))
      await sleep(n < 300 ? 1 : 50)
    }
    await eventually(async () => ran, numbers(400))
    expect(rowsRead / 400).toBeLessThan(40)
  }))

test('dead letters of a key are replayed in the order they were added', () =>
  inVirtualTime(async (processes) => {
    const queue = processes.start().dure.queue<number>('updates', ordered)
    const applied: number[] = []
    let isDown = true
    await queue.work(({ data }) => (isDown ? Promise.reject(new Error('down')) : void applied.push(data)), {
      attempts: 1,
    })
    await skewed(processes, 3_000).dure.queue('updates', ordered).add(0)
    await queue.addMany(numbers(80).slice(1), { idempotencyKey: String })
    await processes.sleep(1_000)
    expect(await queue.get('5').retry()).toBe(true)
    await processes.sleep(1_000)
    isDown = false
    await queue.replayDeadLetters()
    await processes.eventually(async () => applied, numbers(80))
  }))

test('a high priority starts before the due retries of its key', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('mails', { key: () => 'acme' })
    await queue.addMany(numbers(30), { priority: -5 })
    const failing = await queue.work(() => Promise.reject(new Error('busy')), {
      backoffMs: 5_000,
    })
    await sleep(1_000)
    await failing.close()
    await sleep(5_000)
    await queue.add(99, { priority: 9 })
    const ran: number[] = []
    await queue.work(({ data }) => void ran.push(data))
    await sleep(1_000)
    expect([ran[0], ran.length]).toEqual([99, 31])
  }))

test.each(['retry', { snoozeMs: 60_000 }] as const)(
  'jobs that wait after %j hold no slot of a key that has several',
  (action) =>
    inVirtualTime(async ({ start }) => {
      const queue = start().dure.queue<number>('scans', { key: () => 'all', perKey: { concurrency: 5 } })
      const jobs = await queue.addMany(numbers(50))
      await queue.work(({ data }) => (data < 5 ? Promise.reject(new Error('not an image')) : undefined), {
        concurrency: 20,
        onError: () => action,
      })
      await jobs.at(-1)!.result({ waitMs: 400 })
    }),
)

test('raising perKey.concurrency wakes blocked keys, and omitting perKey is reported', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const queue = start({ logger }).dure.queue<number>('scans', { key: (n) => `${n % 70}` })
    await queue.addMany(numbers(280))
    for (const concurrency of [1, 3]) {
      await start()
        .dure.queue('scans', { perKey: { concurrency } })
        .work(() => new Promise(() => {}), { concurrency: 105 })
      await sleep(1_000)
      expect((await queue.count()).running).toBe(70 * concurrency)
    }
    await queue.work(() => {})
    await (await queue.add(0, { key: 'other' })).result()
    expect(logger.entries).toMatchObject([{ message: expect.stringContaining('perKey: {} to remove them') }])
  }))

test('counts agree with lists for debounced and expired jobs, and for those of a fast clock', () =>
  inVirtualTime(async (processes) => {
    const queue = processes.start().dure.queue('sync')
    await queue.add(1, { expiresInMs: 100 })
    await skewed(processes, 60_000).dure.queue('sync').add(2)
    for (const _ of numbers(2))
      await queue.add(3, { debounce: { key: '"a"', delayMs: 1_000 } }).then(() => processes.sleep(800))
    expect(await queue.count()).toMatchObject({ waiting: 1, delayed: 1 })
    expect(await Array.fromAsync(queue.list({ state: 'waiting' }))).toMatchObject([{ data: 2 }])
    expect(await Array.fromAsync(queue.list({ state: 'delayed' }))).toMatchObject([{ data: 3 }])
  }))

test.each([
  [5, undefined],
  [2, undefined],
  [5, 'acme'],
])('only the job that crashes its workers becomes a dead letter (attempts %i, key %s)', (attempts, key) =>
  inVirtualTime(async (processes) => {
    const { sleep, start } = processes
    const queues = ['images', 'mails'].map((name) => start().dure.queue<number>(name))
    await queues[0]!.addMany(numbers(10), { key })
    await queues[1]!.addMany([10, 11], { key })
    let crashes = 0
    const startWorker = async (): Promise<void> => {
      const { dure, kill } = skewed(processes, 0)
      for (const { name } of queues)
        await dure.queue<number>(name).work(
          async ({ data }) => {
            await sleep(data === 3 ? 100 : 600)
            if (data !== 3) return
            crashes++
            kill()
            await startWorker()
          },
          { concurrency: 10, attempts, onError: () => ({ snoozeMs: 400 }) },
        )
    }
    await startWorker()
    await sleep(120_000)
    expect(await Array.fromAsync(queues[0]!.deadLetters())).toMatchObject([{ data: 3, attempts }])
    const done = await Promise.all(queues.map((queue) => Array.fromAsync(queue.list({ state: 'done' }))))
    expect([done.flat().length, crashes]).toEqual([11, attempts])
  }),
)

test('a batch whose slot was taken while it filled returns to the queue', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<string>('mails')
    const handled: string[] = []
    await using _worker = await queue.workMany(
      async (jobs) => {
        handled.push(...jobs.map(({ data }) => data))
        if (jobs[0]!.key !== undefined) await sleep(20_000)
      },
      { size: 3, waitMs: 1_000 },
    )
    await queue.add('urgent', { expiresInMs: 5_000 })
    await queue.add('patient')
    await sleep(100)
    await queue.addMany(['a', 'b', 'c'], { key: 'slow' })
    await sleep(2_000)
    expect(await queue.count()).toMatchObject({ waiting: 2, running: 3 })
    await sleep(30_000)
    expect(handled).toEqual(['a', 'b', 'c', 'patient'])
  }))
