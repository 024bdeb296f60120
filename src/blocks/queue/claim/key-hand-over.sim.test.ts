import { AsyncLocalStorage } from 'node:async_hooks'
import { expect, test, vi } from 'vitest'
import { DureError } from '../../../foundation/errors.ts'
import { internal } from '../../../foundation/internal.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { COMMIT_BYTES_MAX } from '../../core/rows/commit-size.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import { readActivity } from '../inspect.ts'
import type { Job, WorkOptions } from '../job-handler.ts'
import { kindOf } from '../job-rows.ts'

const JOB_MS = 10
const ordered = { key: () => undefined, perKey: { concurrency: 1 } }
const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)
const named = (key: string, length: number): string[] => numbers(length).map((at) => `${key}${at}`)

const isHandOver = (operations: readonly Operation[]): boolean =>
  new Set(operations.filter(({ key }) => kindOf(key) === 'run').map(({ kind }) => kind)).size === 2

/** A producer, and a worker process whose writes are counted. A job's data is its name. */
function setUp({ start, sleep }: Processes) {
  const logger = recordingLogger()
  const { dure, store } = start({ logger })
  const queue = start().dure.queue<string, string>('jobs', ordered)
  const seen = { started: [] as string[], writes: 0, handOvers: 0 }
  const [commit, claim] = [store.commit.bind(store), store.claim.bind(store)]
  type Send = () => ReturnType<typeof commit>
  const interceptors = new Map<number, (send: Send) => ReturnType<Send>>()
  vi.spyOn(store, 'commit').mockImplementation((request, options) => {
    const send = () => commit(request, options)
    seen.writes++
    const intercept = isHandOver(request.operations) ? interceptors.get(++seen.handOvers) : undefined
    return intercept?.(send) ?? send()
  })
  vi.spyOn(store, 'claim').mockImplementation((...args) => {
    seen.writes++
    return claim(...args)
  })
  const handle = async ({ data }: Job<string>): Promise<string> => {
    seen.started.push(data)
    await sleep(JOB_MS)
    return data
  }
  return {
    ...{ dure, store, queue, logger, seen, handle },
    /** Replaces the commit of the hand-over with this ordinal. The first starts a key's second job. */
    interceptors,
    add: (key: string, count: number) => queue.addMany(named(key, count), { key }),
    work: (options?: WorkOptions<string>, handler = handle) =>
      dure.queue<string, string>('jobs', ordered).work(handler, { concurrency: 4, ...options }),
  }
}

const resultsOf = (jobs: readonly { result(): Promise<string> }[]): Promise<string[]> =>
  Promise.all(jobs.map((job) => job.result()))

const noResponse = (): DureError => new DureError('timeout', 'no response', { outcome: 'unknown' })

test.each([
  { keys: 1, writesPerJobMax: 1.1 },
  { keys: 10, writesPerJobMax: 0.15 },
])('$keys busy keys need at most $writesPerJobMax commits per job', ({ keys, writesPerJobMax }) =>
  inVirtualTime(async (processes) => {
    const { add, work, seen } = setUp(processes)
    const names = [...'abcdefghij'].slice(0, keys)
    for (const key of names) await add(key, 200)
    const worker = await work({ concurrency: 20 })
    await processes.eventually(async () => seen.started.length, keys * 200)
    await worker.close()
    expect(seen.writes / seen.started.length).toBeLessThan(writesPerJobMax)
    for (const key of names) expect(seen.started.filter((name) => name[0] === key)).toEqual(named(key, 200))
  }),
)

test.each([2, 3, 5, 6])('with %i slots, six busy keys advance together', (concurrency) =>
  inVirtualTime(async (processes) => {
    const { add, work, seen } = setUp(processes)
    for (const key of 'abcdef') await add(key, 20)
    await using _worker = await work({ concurrency })
    await processes.eventually(async () => seen.started.length, 120)
    const leads = seen.started.map((name, at) => Math.abs(Number(name.slice(1)) - Math.floor(at / 6)))
    expect(Math.max(...leads)).toBeLessThanOrEqual(1)
  }),
)

const others = [
  ['jobs without a key', {}],
  ['jobs without a key and with a higher priority', { priority: 1 }],
  ['other keys', { key: (name: string) => name }],
  ['other keys with a higher priority', { key: (name: string) => name, priority: 1 }],
] as const

test.each(others)('a busy key does not keep its slot from %s', (_, options) =>
  inVirtualTime(async (processes) => {
    const { add, work, queue, seen } = setUp(processes)
    await add('a', 100)
    await using _worker = await work({ concurrency: 2 })
    await processes.sleep(5.5 * JOB_MS)
    expect(seen.handOvers).toBe(5)
    await resultsOf(await queue.addMany(named('x', 20), options))
    const meanwhile = seen.started.slice(
      6,
      seen.started.findLastIndex((name) => name[0] === 'x'),
    )
    // The first starts at once, in the spare slot.
    expect(meanwhile[0]).toBe('x0')
    expect(seen.handOvers).toBeLessThanOrEqual(6)
    if ('priority' in options) expect(meanwhile.filter((name) => name[0] === 'a')).toEqual([])
  }),
)

test.each(others)('a worker with a busy key finds %s without being notified', (_, options) =>
  inVirtualTime(async (processes) => {
    const { add, work, queue, store, seen } = setUp(processes)
    const silent = processes.separateStore()
    vi.spyOn(store, 'cursor').mockImplementation((...args) => silent.cursor(...args))
    vi.spyOn(store, 'watch').mockImplementation((...args) => silent.watch(...args))
    await add('a', 300)
    await using _worker = await work({ concurrency: 2 })
    await processes.sleep(5.5 * JOB_MS)
    await resultsOf(await queue.addMany(['x'], options))
    expect(seen.started.indexOf('x')).toBeLessThanOrEqual(1_000 / JOB_MS + 2)
  }),
)

test('a job of the same key goes first if it has a higher priority', () =>
  inVirtualTime(async (processes) => {
    const { add, work, queue, seen } = setUp(processes)
    const jobs = await add('a', 5)
    await using _worker = await work()
    await processes.sleep(1.5 * JOB_MS)
    await queue.add('urgent', { key: 'a', priority: 1 })
    await resultsOf(jobs)
    expect(seen.started).toEqual(['a0', 'a1', 'urgent', 'a2', 'a3', 'a4'])
  }))

test('a job that was handed its key keeps it until its retry has ended', () =>
  inVirtualTime(async (processes) => {
    const { add, work, handle, seen } = setUp(processes)
    const jobs = await add('a', 4)
    await using _worker = await work({ backoffMs: 500 }, async (job) => {
      await handle(job)
      if (job.data === 'a1' && job.attempt === 1) throw new Error('502')
      return job.data
    })
    await resultsOf(jobs)
    expect(seen).toMatchObject({ started: ['a0', 'a1', 'a1', 'a2', 'a3'], handOvers: 3 })
  }))

test('an expired job is not handed its key, and a debounced job gets the latest data', () =>
  inVirtualTime(async (processes) => {
    const { add, work, queue, seen } = setUp(processes)
    await add('a', 2)
    const expired = await queue.add('expired', { key: 'a', expiresInMs: 1.5 * JOB_MS })
    await add('a', 1)
    const options = { key: 'a', debounce: { key: 'page', delayMs: 1 } }
    await queue.add('draft', options)
    const debounced = await queue.add('final', options)
    await using _worker = await work()
    await debounced.result()
    await expect(expired.result()).rejects.toMatchObject({ code: 'job-expired' })
    expect(seen).toMatchObject({ started: ['a0', 'a1', 'a0', 'final'], handOvers: 2 })
  }))

test.each([
  ['its response is lost', true],
  ['its request is lost', false],
])('each job runs once, and is counted once, if a hand-over is sent and %s', (_, isApplied) =>
  inVirtualTime(async (processes) => {
    Object.assign(processes.runtime, { statisticsTimer: processes.runtime.timer })
    const { add, work, interceptors, seen, logger, dure } = setUp(processes)
    const jobs = [...(await add('a', 50)), ...(await add('b', 50))]
    interceptors.set(2, async (send) => {
      if (isApplied) await send()
      throw noResponse()
    })
    const worker = await work()
    expect(await resultsOf(jobs)).toEqual([...named('a', 50), ...named('b', 50)])
    await worker.close()
    expect(seen.started.toSorted((left, right) => left[0]!.localeCompare(right[0]!))).toEqual(
      await resultsOf(jobs),
    )
    expect(logger.events()).toEqual(['retrying', 'recovered'])
    expect((await readActivity(dure[internal].context, 'jobs')).total).toMatchObject({ done: 100, failed: 0 })
  }),
)

test('a hand-over that arrives after its timeout is fenced off', () =>
  inVirtualTime(async (processes) => {
    const { add, work, interceptors, seen, store } = setUp(processes)
    const jobs = await add('a', 3)
    let late: Promise<{ readonly committed: boolean }> | undefined
    interceptors.set(1, (send) => {
      // It arrives between the worker's check and the ordinary completion.
      const range = store.range.bind(store)
      vi.spyOn(store, 'range').mockImplementationOnce(async function* (...args) {
        yield* range(...args)
        await (late = send())
      })
      return Promise.reject(noResponse())
    })
    await using _worker = await work()
    await resultsOf(jobs)
    expect(await late).toMatchObject({ committed: false })
    expect(seen.started).toEqual(named('a', 3))
  }))

test('a job that is cancelled while the response to its hand-over is lost does not start', () =>
  inVirtualTime(async (processes) => {
    const { add, work, queue, interceptors, seen } = setUp(processes)
    const [a, b] = [await add('a', 3), await add('b', 3)]
    interceptors.set(1, async (send) => {
      await send()
      await queue.get(a[1]!.id).cancel()
      throw noResponse()
    })
    await using _worker = await work()
    await resultsOf([a[0]!, a[2]!, ...b])
    expect(seen.started.toSorted()).toEqual(['a0', 'a2', 'b0', 'b1', 'b2'])
  }))

test('an error of a hand-over is logged, and the worker continues without it', () =>
  inVirtualTime(async (processes) => {
    const { add, work, interceptors, seen, logger } = setUp(processes)
    const jobs = await add('a', 10)
    interceptors.set(1, () =>
      Promise.reject(new DureError('unavailable', 'no leader', { outcome: 'failed' })),
    )
    await using _worker = await work()
    await resultsOf(jobs)
    expect(seen).toMatchObject({ started: named('a', 10), handOvers: 1 })
    expect(logger.entries).toMatchObject([{ message: expect.stringMatching(/cannot hand keys.*no leader/) }])
  }))

test.each([
  ['the job that ends', 0, ['a0', 'a1', 'a2']],
  ['the next job', 1, ['a0', 'a2']],
])('a hand-over is refused if %s has just been cancelled', (_, at, started) =>
  inVirtualTime(async (processes) => {
    const { add, work, queue, interceptors, seen } = setUp(processes)
    const jobs = await add('a', 3)
    interceptors.set(1, (send) => queue.get(jobs[at]!.id).cancel().then(send))
    await using _worker = await work()
    await resultsOf(jobs.toSpliced(at, 1))
    await expect(jobs[at]!.result()).rejects.toMatchObject({ code: 'job-cancelled' })
    expect(seen.started).toEqual(started)
  }),
)

test('a hand-over is refused if the queue has just been paused', () =>
  inVirtualTime(async (processes) => {
    const { add, work, queue, interceptors, seen } = setUp(processes)
    const jobs = await add('a', 4)
    interceptors.set(2, (send) => queue.pause().then(send))
    await using _worker = await work()
    await processes.sleep(10_000)
    expect(await queue.count()).toMatchObject({ waiting: 2, running: 0 })
    await queue.resume()
    await resultsOf(jobs)
    expect(seen.started).toEqual(named('a', 4))
  }))

test('a rate limit that another worker has just stored applies to a busy key', () =>
  inVirtualTime(async (processes) => {
    const { add, work, interceptors, seen } = setUp(processes)
    await add('a', 50)
    const limited = processes.start().dure.queue('jobs', { perKey: { concurrency: 1, perSecond: 1 } })
    interceptors.set(2, async (send) => {
      await (await limited.work(() => {})).close()
      return send()
    })
    await using _worker = await work()
    await processes.sleep(1_500)
    expect(seen).toMatchObject({ started: named('a', 4), handOvers: 2 })
  }))

test('a key with several running jobs is not handed over after its limit was lowered to one', () =>
  inVirtualTime(async (processes) => {
    const { add, work, seen } = setUp(processes)
    await add('a', 5)
    const wide = processes.start().dure.queue('jobs', { perKey: { concurrency: 2 } })
    await using _slow = await wide.work(() => processes.sleep(5_000))
    await processes.sleep(100)
    await using _worker = await work()
    await processes.sleep(4_000)
    expect(seen.started).toEqual([])
  }))

test('a worker that closes finishes the job that it is being handed, and starts no other', () =>
  inVirtualTime(async (processes) => {
    const { add, work, queue, interceptors } = setUp(processes)
    await add('a', 10)
    let closing: Promise<void> | undefined
    interceptors.set(2, (send) => {
      closing = worker.close()
      return processes.sleep(JOB_MS).then(send)
    })
    const worker = await work()
    await processes.sleep(2.5 * JOB_MS)
    await closing
    expect(await queue.count()).toMatchObject({ waiting: 7, running: 0 })
  }))

test('busy keys obey a lowered concurrency', () =>
  inVirtualTime(async (processes) => {
    const { add, work, seen } = setUp(processes)
    for (const key of 'abc') await add(key, 50)
    await using worker = await work()
    await processes.sleep(2.5 * JOB_MS)
    expect(seen.started).toHaveLength(9)
    worker.setConcurrency(1)
    await processes.sleep(6 * JOB_MS)
    expect(seen.started.slice(9).toSorted()).toEqual(['a3', 'a4', 'b3', 'b4', 'c3', 'c4'])
  }))

test.each(['a rate limit', 'a quota', 'batches'])('a worker with %s hands no key over', (kind) =>
  inVirtualTime(async (processes) => {
    const { add, work, dure, seen } = setUp(processes)
    const jobs = await add('a', 5)
    const limiter = dure.limiter('units', { count: 100, perMs: 1_000 })
    await using _worker = await (kind === 'batches'
      ? dure.queue('jobs', ordered).workMany(() => {}, { size: 2, concurrency: 4 })
      : work(kind === 'a quota' ? { limiter } : { perSecond: 100 }))
    await resultsOf(jobs)
    expect(seen.handOvers).toBe(0)
  }),
)

test('hand-overs with large results and large jobs keep within the size of a commit', () =>
  inVirtualTime(async (processes) => {
    const { dure, queue, store, seen } = setUp(processes)
    const sizes = { a: 400_000, b: 400_000, c: 900_000 }
    const all = Object.entries(sizes).flatMap(([key, size]) => numbers(3).map(() => key.repeat(size)))
    const jobs = await queue.addMany(all, { key: (data) => data[0] })
    const worked = dure.queue<string, string>('jobs', ordered)
    await using _worker = await worked.work(({ data }) => processes.sleep(JOB_MS).then(() => data), {
      concurrency: 4,
    })
    await resultsOf(jobs)
    expect(seen.handOvers).toBe(4)
    for (const [{ operations }] of vi.mocked(store.commit).mock.calls) {
      const sizeBytes = operations.reduce(
        (sum, each) => sum + (each.kind === 'put' ? each.value.length : 0),
        0,
      )
      expect(sizeBytes).toBeLessThanOrEqual(COMMIT_BYTES_MAX)
    }
  }))

test('a job does not inherit the async context of the job that handed it the key', () =>
  inVirtualTime(async (processes) => {
    const { add, work, handle, seen } = setUp(processes)
    const jobs = await add('a', 3)
    const storage = new AsyncLocalStorage<string>()
    await using _worker = await work({}, async (job) => {
      const inherited = storage.getStore() ?? 'nothing'
      storage.enterWith(job.data)
      await handle(job)
      return inherited
    })
    expect(await resultsOf(jobs)).toEqual(['nothing', 'nothing', 'nothing'])
    expect(seen.handOvers).toBe(2)
  }))
