import { expect, test, vi } from 'vitest'
import { text, utf8 } from '../../../foundation/bytes.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import type { WorkOptions } from '../job-handler.ts'
import type { PerKey } from '../keys/key-limits.ts'

type Hook = readonly [tenant: string, number: number]

const hooksOf = (tenant: string, length: number): Hook[] => Array.from({ length }, (_, i) => [tenant, i])
const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)

/** An operator's queue, and workers in other processes that record what they start. */
function setUp({ start, sleep, runtime }: Processes, perKey?: PerKey) {
  const options = { key: ([tenant]: Hook) => tenant, perKey }
  const logger = recordingLogger()
  const { dure, store } = start({ logger })
  const starts: { tenant: string; number: number; atMs: number; running: number }[] = []
  const running = new Map<string, number>()
  return {
    store,
    logger,
    queue: dure.queue<Hook>('hooks', options),
    startsOf: (tenant: string) => starts.filter((each) => each.tenant === tenant),
    async work(durationMs: number, work: WorkOptions<Hook> & { unitsPerSecond?: number } = {}) {
      const process = start()
      const { unitsPerSecond: count, ...rest } = work
      const limiter = count === undefined ? undefined : process.dure.limiter('units', { count, perMs: 1_000 })
      await process.dure.queue<Hook>('hooks', options).work(
        async ({ data: [tenant, number] }) => {
          running.set(tenant, (running.get(tenant) ?? 0) + 1)
          starts.push({ tenant, number, atMs: runtime.clock.monotonicMs(), running: running.get(tenant)! })
          await sleep(durationMs)
          running.set(tenant, running.get(tenant)! - 1)
        },
        { concurrency: 10, ...rest, ...(limiter && { limiter }) },
      )
      return process
    },
  }
}

const peakOf = (starts: readonly { running: number }[]): number =>
  Math.max(...starts.map(({ running }) => running))

const PER_KEY = [undefined, { concurrency: 1 }, { concurrency: 2, perSecond: 100 }]

test.each(PER_KEY)('with perKey %j, a key gets exactly its own concurrency on all workers', (perKey) =>
  inVirtualTime(async (processes) => {
    const { queue, work, startsOf } = setUp(processes, perKey)
    await Promise.all([work(1_000), work(1_000), work(1_000)])
    await queue.key('gold').setLimits({ concurrency: 4 })
    await queue.addMany([...hooksOf('gold', 20), ...hooksOf('free', 6)])
    await processes.sleep(10_000)
    expect([startsOf('gold').length, peakOf(startsOf('gold'))]).toEqual([20, 4])
    expect(peakOf(startsOf('free'))).toBe(perKey?.concurrency ?? 6)
  }),
)

test.each(PER_KEY)(
  'with perKey %j, a busy key starts nothing while it is paused, and keeps its order',
  (perKey) =>
    inVirtualTime(async (processes) => {
      const { queue, work, startsOf } = setUp(processes, perKey)
      await work(30, { concurrency: 4 })
      await queue.addMany(hooksOf('acme', 100))
      await processes.sleep(205)
      await queue.key('acme').pause()
      const count = startsOf('acme').length
      await queue.add(['acme', 100])
      await (await queue.add(['other', 0])).result()
      await processes.sleep(60_000)
      expect(await queue.key('acme').state()).toEqual({
        key: 'acme',
        limits: {},
        isPaused: true,
        backlog: 101 - count,
      })
      await queue.key('acme').resume()
      await processes.sleep(1_000)
      expect(startsOf('acme').length).toBeGreaterThan(count)
      await processes.eventually(async () => startsOf('acme').map(({ number }) => number), numbers(101))
    }),
)

test('order is kept when a limit goes from one to more and back', () =>
  inVirtualTime(async (processes) => {
    const { queue, work, startsOf } = setUp(processes, { concurrency: 1 })
    await work(2_000)
    await queue.addMany(hooksOf('acme', 20))
    await processes.sleep(100)
    await queue.key('acme').setLimits({ concurrency: 5 })
    await processes.sleep(1_000)
    expect(startsOf('acme')).toHaveLength(5)
    await queue.key('acme').setLimits({})
    await processes.sleep(60_000)
    expect(startsOf('acme').map(({ number }) => number)).toEqual(numbers(20))
    expect(peakOf(startsOf('acme').slice(5))).toBe(1)
  }))

test('jobs that started before their key had a limit count against it', () =>
  inVirtualTime(async (processes) => {
    const { queue, store, work, startsOf } = setUp(processes)
    await work(10_000)
    await queue.addMany(hooksOf('acme', 5))
    await processes.sleep(100)
    await queue.key('acme').setLimits({ concurrency: 2 })
    await queue.addMany(hooksOf('acme', 4))
    await processes.sleep(60_000)
    expect([startsOf('acme').length, peakOf(startsOf('acme').slice(5))]).toEqual([9, 2])
    expect(await Array.fromAsync(store.range(prefixRange(utf8('+queue\0hooks\0group'))))).toEqual([])
  }))

test.each([undefined, 1_000])(
  'with a quota of %j, a key gets its own rate within a second',
  (unitsPerSecond) =>
    inVirtualTime(async (processes) => {
      const { queue, work, startsOf } = setUp(processes, { perSecond: 0.001 })
      await work(1, { unitsPerSecond })
      await queue.addMany([...hooksOf('gold', 100), ...hooksOf('free', 100)])
      await processes.sleep(5_000)
      await queue.key('gold').setLimits({ perSecond: 5 })
      await processes.sleep(9_900)
      expect([startsOf('gold').length, startsOf('free').length]).toEqual([51, 1])
    }),
)

test('a job that waits for a quota in its worker does not start once its key is paused', () =>
  inVirtualTime(async (processes) => {
    const { queue, work, startsOf } = setUp(processes)
    await work(1, { unitsPerSecond: 1 })
    await queue.addMany(hooksOf('acme', 8))
    await processes.sleep(1_500)
    await queue.key('acme').pause()
    await processes.sleep(30_000)
    expect(await queue.count()).toMatchObject({ waiting: 6, running: 0 })
    await queue.key('acme').resume()
    await processes.eventually(async () => startsOf('acme').map(({ number }) => number), numbers(8))
  }))

test('a paused key with a backlog costs an idle worker as much as an empty queue does', async () => {
  const requestsWith = async (backlog: number): Promise<number> => {
    let count = 0
    await inVirtualTime(async (processes) => {
      const { queue, work } = setUp(processes, { concurrency: 1 })
      await queue.key('acme').pause()
      await queue.addMany([...hooksOf('acme', backlog), ['other', 0]])
      const { store } = await work(1)
      await processes.sleep(60_000)
      const spies = (['get', 'range', 'commit'] as const).map((name) => vi.spyOn(store, name))
      await processes.sleep(3_600_000)
      for (const spy of spies) count += spy.mock.calls.length
    })
    return count
  }
  expect(await requestsWith(2_000)).toBe(await requestsWith(0))
})

test('a worker reads no key row in a queue that has none, and each other row once', () =>
  inVirtualTime(async (processes) => {
    const { queue, work, startsOf } = setUp(processes, { concurrency: 2 })
    const { store } = await work(1, { concurrency: 200 })
    const getMany = vi.spyOn(store, 'getMany')
    const reads = () =>
      getMany.mock.calls.flatMap(([keys]) => keys).filter((key) => text(key).includes('control'))
    const tenants = numbers(300).map((number) => `tenant${number}`)
    const drain = async (count: number): Promise<void> => {
      await queue.addMany(tenants.flatMap((tenant) => hooksOf(tenant, 3)))
      await processes.eventually(async () => tenants.every((each) => startsOf(each).length === count), true)
    }
    await drain(3)
    expect(reads()).toHaveLength(0)
    await Promise.all(tenants.map((tenant) => queue.key(tenant).setLimits({ concurrency: 1 })))
    await drain(6)
    await drain(9)
    expect(reads()).toHaveLength(300)
    expect(await Array.fromAsync(queue.keys())).toHaveLength(300)
  }))

test('limits for keys without jobs give the workers nothing to do', () =>
  inVirtualTime(async (processes) => {
    const { queue, work } = setUp(processes, { concurrency: 1 })
    const { store } = await work(1)
    await processes.sleep(1_000)
    const range = vi.spyOn(store, 'range')
    await Promise.all(numbers(300).map((number) => queue.key(`t${number}`).setLimits({ concurrency: 3 })))
    await processes.sleep(1_000)
    expect(range.mock.calls.length).toBeLessThan(10)
  }))

test('a higher limit applies at once to a key whose first job starts during the change', () =>
  inVirtualTime(async (processes) => {
    const { queue, store, work, startsOf } = setUp(processes, { concurrency: 1 })
    await queue.addMany(hooksOf('acme', 3))
    const commit = store.commit.bind(store)
    vi.spyOn(store, 'commit').mockImplementationOnce(async (...request) => {
      await work(60_000)
      await processes.sleep(500)
      return commit(...request)
    })
    await queue.key('acme').setLimits({ concurrency: 3 })
    await processes.sleep(1_000)
    expect(startsOf('acme')).toHaveLength(3)
    await processes.sleep(60_000)
  }))

/** Starts a worker for which the first attempt of job 0 fails, and is retried after a minute. */
async function workWithOneFailure({ start, sleep }: Processes, perKey: PerKey, durationMs: number) {
  const starts: number[] = []
  const queue = start().dure.queue<Hook>('hooks', { key: ([tenant]) => tenant, perKey })
  await queue.work(
    async ({ data: [, number], attempt }) => {
      starts.push(number)
      if (number === 0 && attempt === 1) throw new Error('the host is down')
      await sleep(durationMs)
    },
    { concurrency: 10, backoffMs: () => 60_000 },
  )
  return starts
}

test.for(['setLimits', 'perKey'])('a waiting retry frees its slot when %s raises a limit of 1', (how) =>
  inVirtualTime(async (processes) => {
    const { queue, work, startsOf } = setUp(processes, { concurrency: 2 })
    const starts = await workWithOneFailure(processes, { concurrency: 1 }, 100_000)
    const allStarts = () => [...starts, ...startsOf('acme').map(({ number }) => number)].sort()
    await queue.addMany(hooksOf('acme', 4))
    await processes.sleep(1_000)
    expect(allStarts()).toEqual([0])
    await (how === 'perKey' ? work(100_000) : queue.key('acme').setLimits({ concurrency: 2 }))
    await processes.sleep(1_000)
    expect(allStarts()).toEqual([0, 1, 2])
    // The retry is due, but now needs a slot like any other job.
    await processes.sleep(90_000)
    expect(allStarts()).toEqual([0, 1, 2])
    await processes.sleep(120_000)
    expect(allStarts()).toEqual([0, 0, 1, 2, 3])
  }),
)

test('a waiting retry still goes first if the limit was raised and restored before any job overtook it', () =>
  inVirtualTime(async (processes) => {
    const { queue } = setUp(processes, { concurrency: 1 })
    const starts = await workWithOneFailure(processes, { concurrency: 1 }, 1)
    await queue.add(['acme', 0])
    for (const concurrency of [3, 1]) {
      await processes.sleep(1_000)
      await queue.key('acme').setLimits({ concurrency })
    }
    await queue.add(['acme', 1])
    await processes.sleep(90_000)
    expect(starts).toEqual([0, 0, 1])
  }))

test("a waiting retry keeps its slot if a new worker does not know the key's own limit of 1", () =>
  inVirtualTime(async (processes) => {
    const { queue, work, startsOf } = setUp(processes, { concurrency: 5 })
    await queue.key('acme').setLimits({ concurrency: 1 })
    const starts = await workWithOneFailure(processes, { concurrency: 5 }, 1)
    await queue.add(['acme', 0])
    await processes.sleep(1_000)
    for (const number of [1, 2, 3, 4]) {
      await work(1)
      await queue.add(['acme', number])
      await processes.sleep(1_000)
    }
    expect([starts, startsOf('acme')]).toEqual([[0], []])
  }))

test('closing when idle does not wait for a paused key, even if a rate limit had delayed it', () =>
  inVirtualTime(async (processes) => {
    const { queue, work, startsOf } = setUp(processes, { perSecond: 0.001 })
    const { dure } = await work(1)
    await queue.addMany(hooksOf('acme', 3))
    await processes.sleep(1_000)
    await queue.key('acme').pause()
    const fromMs = processes.runtime.clock.monotonicMs()
    await dure.close({ whenIdle: true })
    expect(processes.runtime.clock.monotonicMs() - fromMs).toBeLessThan(2_000)
    expect(startsOf('acme')).toHaveLength(1)
  }))

test('closing when idle does not wait for the turn of a key that a quota no longer holds back', () =>
  inVirtualTime(async (processes) => {
    const { queue, work, startsOf } = setUp(processes, { concurrency: 4 })
    await queue.addMany(hooksOf('acme', 12))
    await processes.sleep(600_000)
    const { dure } = await work(300, { unitsPerSecond: 3 })
    await processes.eventually(async () => startsOf('acme').length, 12)
    const fromMs = processes.runtime.clock.monotonicMs()
    await dure.close({ whenIdle: true })
    expect(processes.runtime.clock.monotonicMs() - fromMs).toBeLessThan(2_000)
  }))

test('limits and the pause are independent, and keys lists the keys that have either', () =>
  inVirtualTime(async (processes) => {
    const { queue } = setUp(processes)
    const other = processes.start().dure.queue('hooks')
    await Promise.all([queue.key('acme').pause(), other.key('acme').setLimits({ perSecond: 5 })])
    expect(await Array.fromAsync(queue.keys())).toEqual([
      { key: 'acme', limits: { perSecond: 5 }, isPaused: true },
    ])
    await Promise.all([queue.key('acme').resume(), queue.key('acme').pause(), queue.key('acme').resume()])
    expect(await Array.fromAsync(queue.keys())).toEqual([
      { key: 'acme', limits: { perSecond: 5 }, isPaused: false },
    ])
    await queue.key('acme').setLimits({})
    expect(await Array.fromAsync(queue.keys())).toEqual([])
  }))

test('a purge of a key removes its limits and its pause, once the key has no unfinished job', () =>
  inVirtualTime(async (processes) => {
    const { queue, work } = setUp(processes)
    await work(1)
    await queue.key('acme').pause()
    const job = await queue.add(['acme', 0])
    await queue.purge({ key: 'acme' })
    await processes.sleep(5_000)
    expect(await queue.get(job.id).cancel()).toBe(true)
    await queue.purge({ key: 'acme', olderThanMs: 0 })
    expect(await Array.fromAsync(queue.keys())).toHaveLength(1)
    await queue.purge({ key: 'acme' })
    expect(await Array.fromAsync(queue.keys())).toEqual([])
  }))

test.each([
  [{ concurrency: 0 }, 'limits.concurrency is 0'],
  [{ concurrency: 1.5 }, 'limits.concurrency is 1.5'],
  [{ concurrency: '3' }, 'use an integer from 1 to 1000'],
  [{ perSecond: -1 }, 'limits.perSecond is -1'],
  [{ perSecond: Number.NaN }, 'use a number above 0'],
  [{ perMinute: 3 }, 'perMinute'],
  [5, 'pass an object'],
  [undefined, '{} to restore perKey'],
])('the limits %j are refused, and change nothing', (limits, message) =>
  inVirtualTime(async (processes) => {
    const acme = setUp(processes).queue.key('acme')
    await acme.setLimits({ concurrency: 2 })
    await expect(acme.setLimits(limits as never)).rejects.toMatchObject({
      code: 'invalid',
      message: expect.stringContaining(message),
    })
    expect((await acme.state()).limits).toEqual({ concurrency: 2 })
  }),
)

test.each([undefined, '', 7])('the key %j is refused', (key) =>
  inVirtualTime(async (processes) => {
    expect(() => setUp(processes).queue.key(key as never)).toThrow(/key is/)
  }),
)

test('limits that lift one of perKey cause a warning', () =>
  inVirtualTime(async (processes) => {
    const { queue, logger, work } = setUp(processes, { concurrency: 1 })
    await work(1)
    await queue.key('acme').setLimits({ concurrency: 1, perSecond: 5 })
    expect(logger.entries).toEqual([])
    await queue.key('acme').setLimits({ perSecond: 5 })
    expect(logger.entries).toMatchObject([{ message: expect.stringContaining('concurrency of 1 no longer') }])
  }))

const rowsOfKeys = async ({ store }: ReturnType<typeof setUp>): Promise<string[]> =>
  (await Array.fromAsync(store.range(prefixRange(utf8('+queue\0')))))
    .map(({ key }) => text(key).split('\0').slice(2).join(' '))
    .filter((row) => /^(control|group|new)/.test(row))

test('an idle key that returns to perKey keeps no row', () =>
  inVirtualTime(async (processes) => {
    const scene = setUp(processes, { concurrency: 1 })
    await scene.work(1)
    await scene.queue.key('acme').setLimits({ perSecond: 5 })
    await scene.queue.key('acme').setLimits({})
    await processes.sleep(1_000)
    expect(await rowsOfKeys(scene)).toEqual([])
  }))

test('a purge leaves no row of a key in a queue without workers', () =>
  inVirtualTime(async (processes) => {
    const scene = setUp(processes, { concurrency: 1 })
    await processes
      .start()
      .dure.queue('hooks', { perKey: { concurrency: 1 } })
      .work(() => {})
      .then((worker) => worker[Symbol.asyncDispose]())
    await scene.queue.key('acme').setLimits({ perSecond: 5 })
    await scene.queue.purge({ key: 'acme' })
    expect(await rowsOfKeys(scene)).toEqual([])
  }))

test('the jobs of a crashed worker restart within a limit that was lowered meanwhile', () =>
  inVirtualTime(async (processes) => {
    const perKey = { concurrency: 4 }
    const { queue, work, startsOf } = setUp(processes, perKey)
    const { dure, kill } = processes.start()
    await dure.queue('hooks', { perKey }).work(() => new Promise(() => {}), { concurrency: 4 })
    await queue.addMany(hooksOf('acme', 4))
    await processes.sleep(1_000)
    await queue.key('acme').setLimits({ concurrency: 1 })
    kill()
    await work(100, { concurrency: 4 })
    await processes.sleep(60_000)
    expect(startsOf('acme').map(({ running }) => running)).toEqual([1, 1, 1, 1])
  }))

test.each([undefined, { concurrency: 8 }])(
  'with perKey %j, jobs that wait for a quota obey a limit that was lowered after their claim',
  (perKey) =>
    inVirtualTime(async (processes) => {
      const { queue, work, startsOf } = setUp(processes, perKey)
      await Promise.all(numbers(4).map(() => work(1_500, { unitsPerSecond: 2 })))
      await queue.addMany(hooksOf('acme', 40))
      await processes.sleep(3_250)
      await queue.key('acme').setLimits({ concurrency: 1 })
      const before = startsOf('acme').length
      await processes.sleep(120_000)
      expect([startsOf('acme').length, peakOf(startsOf('acme').slice(before))]).toEqual([40, 1])
    }),
)
