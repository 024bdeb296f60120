import { expect, test, vi } from 'vitest'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { inVirtualTime, type Processes } from '../../core/testing/in-virtual-time.ts'
import { isClaimedAhead } from '../ahead-claims.ts'
import type { Job, WorkOptions } from '../job-handler.ts'
import type { JobOptions } from '../job-options.ts'
import { partRange, positionOf, withoutLabel } from '../job-rows.ts'
import type { QueueOptions } from '../queue-options.ts'

const MINUTE = 60_000
const COUNT = 600
/** When this job starts, others have been claimed ahead. */
const MIDDLE = 300
const numbers = (length: number, from = 0): number[] => Array.from({ length }, (_, at) => from + at)

/** A queue whose jobs take a millisecond, unless a handler adds to that. */
function setUp({ start, sleep }: Processes, queueOptions: QueueOptions<number> = {}) {
  const producer = start()
  const queue = producer.dure.queue<number>('jobs')
  const started: Job<number>[] = []
  async function work(handler?: (job: Job<number>) => unknown, options?: WorkOptions<number>) {
    const process = start({ logger: { warn() {}, error() {} } })
    const claims = vi.spyOn(process.store, 'claim')
    const worker = await process.dure.queue<number>('jobs', queueOptions).work(async (job) => {
      started.push(job)
      await sleep(1)
      await handler?.(job)
    }, options)
    return { ...process, worker, claims }
  }
  /** Starts a worker that stays in the job `MIDDLE` until `resume` is called. */
  async function workToMiddle(options?: WorkOptions<number>) {
    const [reached, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const process = await work(async ({ data }) => {
      if (data !== MIDDLE) return
      reached.resolve()
      await resumed.promise
    }, options)
    await reached.promise
    return { ...process, resume: resumed.resolve }
  }
  /** The ids of the jobs that are claimed ahead. */
  async function readAhead(): Promise<string[]> {
    const rows = await Array.fromAsync(producer.store.range(partRange('jobs', 'run')))
    return rows
      .filter((row) => isClaimedAhead(withoutLabel(row).holder))
      .map(({ key }) => positionOf(key)!.id)
  }
  const fill = () => queue.addMany(numbers(COUNT))
  return {
    queue,
    started,
    order: () => started.map(({ data }) => data),
    fill,
    work,
    workToMiddle,
    readAhead,
    countAhead: async () => (await readAhead()).length,
  }
}

test('a backlog of short jobs runs in order, with few claims', () =>
  inVirtualTime(async (processes) => {
    const { fill, work, order } = setUp(processes)
    await fill()
    const { claims } = await work()
    await processes.sleep(MINUTE)
    expect(order()).toEqual(numbers(COUNT))
    expect(claims.mock.calls.length).toBeLessThan(COUNT / 4)
  }))

test.for<[string, WorkOptions<number>, QueueOptions<number>?]>([
  ['attempts: 1', { attempts: 1 }],
  ['crashes: 0', { crashes: 0 }],
  ['a rate limit', { perSecond: 1_000 }],
  ['a key function', {}, { key: () => undefined }],
])('a worker with %s claims nothing ahead', ([, options, queueOptions]) =>
  inVirtualTime(async (processes) => {
    const { fill, workToMiddle, countAhead } = setUp(processes, queueOptions)
    await fill()
    await workToMiddle(options)
    expect(await countAhead()).toBe(0)
  }),
)

test('a worker with slow handlers claims nothing ahead', () =>
  inVirtualTime(async (processes) => {
    const { fill, work, countAhead } = setUp(processes)
    await fill()
    let ahead = 0
    await work(() => processes.sleep(30).then(async () => (ahead += await countAhead())), { concurrency: 10 })
    await processes.sleep(MINUTE)
    expect(ahead).toBe(0)
  }))

test.for<JobOptions>([{ attempts: 1 }, { expiresInMs: MINUTE }, { uniqueKey: 'one' }])(
  'a job with %o starts in order, from an ordinary claim',
  (options) =>
    inVirtualTime(async (processes) => {
      const { queue, workToMiddle, order, countAhead } = setUp(processes)
      await queue.addMany(numbers(MIDDLE))
      await queue.add(MIDDLE, options)
      await queue.addMany(numbers(100, MIDDLE + 1))
      const { resume } = await workToMiddle()
      await processes.sleep(1)
      expect(await countAhead()).toBe(0)
      resume()
      await processes.sleep(MINUTE)
      expect(order()).toEqual(numbers(MIDDLE + 101))
    }),
)

test('a crash while a job with one attempt is claimed ahead neither fails it nor runs it twice', async () => {
  const crashedWhileAhead: boolean[] = []
  // The worker dies after each of its writes in turn, from the claim that takes the job until the job is back in the queue.
  for (let lastWrite = 1; crashedWhileAhead.at(-1) !== false; lastWrite++)
    await inVirtualTime(async (processes) => {
      const { queue, work, order, readAhead } = setUp(processes)
      await queue.addMany(numbers(MIDDLE))
      const { id } = await queue.add(MIDDLE, { attempts: 1 })
      await queue.addMany(numbers(100, MIDDLE + 1))
      const { store, kill } = await work()
      let writeCount = 0
      async function crashIfDue<Result>(writing: Promise<Result>): Promise<Result> {
        const result = await writing
        const isAhead = (await readAhead()).includes(id)
        if ((!isAhead && writeCount === 0) || ++writeCount !== lastWrite) return result
        crashedWhileAhead.push(isAhead)
        kill()
        void work()
        return new Promise(() => {})
      }
      const { claim, commit } = ReferenceStore.prototype
      store.claim = (...request) => crashIfDue(claim.apply(store, request))
      store.commit = (...request) => crashIfDue(commit.apply(store, request))
      await processes.sleep(MINUTE)
      expect(crashedWhileAhead).toHaveLength(lastWrite)
      expect(order().filter((data) => data === MIDDLE)).toHaveLength(1)
      expect(await queue.get(id).state()).toMatchObject({ state: 'done', attempts: 1, runs: 1 })
    })
  expect(crashedWhileAhead[0]).toBe(true)
})

test.for([
  { concurrency: 10, period: 75 },
  { concurrency: 50, period: 100 },
  { concurrency: 50, period: 330 },
  { concurrency: 200, period: 130 },
])('$concurrency slots waste few claims if one job in $period has one attempt', ({ concurrency, period }) =>
  inVirtualTime(async (processes) => {
    const { queue, work, order } = setUp(processes)
    const jobs = numbers(2 * COUNT)
    await queue.addMany(jobs, { attempts: (data) => (data % period === 0 ? 1 : undefined) })
    const { claims } = await work(undefined, { concurrency })
    await processes.sleep(1_000)
    expect(order()).toEqual(jobs)
    // Without claiming ahead, each claim would fill all slots.
    expect(claims.mock.calls.length).toBeLessThanOrEqual((1.2 * jobs.length) / concurrency)
  }),
)

test('a crash uses no attempt of the jobs that were claimed ahead', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, work, workToMiddle, started, countAhead } = setUp(processes)
    await fill()
    const { kill } = await workToMiddle()
    expect(await countAhead()).toBeGreaterThan(10)
    kill()
    await work()
    await processes.sleep(MINUTE)
    expect(started.filter(({ attempt }) => attempt > 1)).toEqual([])
    expect(await Array.fromAsync(queue.list({ state: 'done' }))).toHaveLength(COUNT)
  }))

test('a job that kills its workers is dead-lettered after one more crash, and keeps its progress', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, work } = setUp(processes)
    await fill()
    const progress: unknown[] = []
    const restart = async (): Promise<void> => {
      const { kill } = await work(
        async (job) => {
          if (job.data !== MIDDLE) return
          await job.report(progress.push(job.progress))
          kill()
          await restart()
          await new Promise(() => {})
        },
        { attempts: 2 },
      )
    }
    await restart()
    await processes.sleep(5 * MINUTE)
    expect(progress).toEqual([undefined, 1, 2])
    expect(await queue.count()).toMatchObject({ waiting: 0, running: 0, failed: 1 })
  }))

test('the jobs behind a slow handler go back to the queue, and count as waiting until then', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, workToMiddle, order } = setUp(processes)
    await fill()
    const worker = await workToMiddle()
    expect(await queue.count()).toMatchObject({ running: 1 })
    expect(await Array.fromAsync(queue.list({ state: 'running' }))).toHaveLength(1)
    await processes.sleep(100)
    expect(await queue.count()).toMatchObject({ waiting: COUNT - MIDDLE - 1, running: 1 })
    worker.resume()
    await processes.sleep(MINUTE)
    expect(order()).toEqual(numbers(COUNT))
  }))

test('no job starts late after a handler has blocked the event loop', () =>
  inVirtualTime(async (processes) => {
    const { runtime, start, sleep } = processes
    const { queue, fill } = setUp(processes)
    await fill()
    let [blockedMs, last] = [0, 0]
    const clock = { ...runtime.clock, monotonicMs: () => runtime.clock.monotonicMs() + blockedMs }
    await start({}, { clock })
      .dure.queue<number>('jobs')
      .work(async ({ data }) => {
        await sleep(1)
        last = data
        if (data !== MIDDLE) return
        await queue.pause()
        blockedMs = 100
      })
    await sleep(MINUTE)
    expect(last).toBe(MIDDLE)
  }))

test('a more urgent job overtakes the jobs that were claimed ahead', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, work, order } = setUp(processes)
    await fill()
    await work(({ data }) => data === MIDDLE && queue.add(-1, { priority: 1 }))
    await processes.sleep(MINUTE)
    expect(order().indexOf(-1)).toBeLessThan(MIDDLE + 15)
  }))

test('close requeues the jobs that were claimed ahead', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, workToMiddle, order, countAhead } = setUp(processes)
    await fill()
    const { worker, resume } = await workToMiddle()
    const closing = worker.close()
    resume()
    await closing
    expect([order().at(-1), await countAhead()]).toEqual([MIDDLE, 0])
    const waiting = await Array.fromAsync(queue.list({ state: 'waiting' }))
    expect(waiting.map(({ attempts }) => attempts)).toEqual(Array(COUNT - MIDDLE - 1).fill(0))
  }))

test('clear also cancels the jobs that go back to the queue', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, workToMiddle } = setUp(processes)
    await fill()
    await workToMiddle()
    expect(await queue.clear()).toBe(COUNT - MIDDLE - 1)
  }))

test('setConcurrency applies to the jobs that were claimed ahead', () =>
  inVirtualTime(async (processes) => {
    const { fill, workToMiddle, order } = setUp(processes)
    await fill()
    const { worker } = await workToMiddle()
    worker.setConcurrency(3)
    // The jobs go back and are claimed again, which takes several turns of the event loop.
    for (let turn = 0; turn < 10 && order().length === MIDDLE + 1; turn++) await processes.sleep(0)
    expect(order().slice(MIDDLE)).toEqual(numbers(3, MIDDLE))
    worker.setConcurrency(1)
    await processes.sleep(MINUTE)
    expect(order()).toHaveLength(MIDDLE + 3)
  }))

test('after setConcurrency, every job whose handler runs is reported as running', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, work } = setUp(processes)
    await fill()
    const { worker } = await work(({ data }) => {
      if (data === MIDDLE) worker.setConcurrency(8)
      return data >= MIDDLE && processes.sleep(MINUTE)
    })
    await processes.sleep(2_000)
    expect(await queue.count()).toMatchObject({ running: 8 })
    expect(await Array.fromAsync(queue.list({ state: 'running' }))).toHaveLength(8)
  }))

test('no job starts after a handler has paused its own queue', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, work, order } = setUp(processes)
    await fill()
    const { dure } = await work(async ({ data }) => {
      if (data === MIDDLE) await dure.queue('jobs').pause()
    })
    await processes.sleep(MINUTE)
    expect(order().at(-1)).toBe(MIDDLE)
    await queue.resume()
    await processes.sleep(MINUTE)
    expect(order()).toEqual(numbers(COUNT))
  }))

test("a waiting job that its worker's client cancels never starts, and uses no attempt", () =>
  inVirtualTime(async (processes) => {
    const { fill, workToMiddle, order } = setUp(processes)
    const { id } = (await fill())[MIDDLE + 2]!
    const { dure, resume } = await workToMiddle()
    const job = dure.queue('jobs').get(id)
    expect(await job.cancel()).toBe(true)
    resume()
    await processes.sleep(MINUTE)
    expect(order()).toEqual(numbers(COUNT).toSpliced(MIDDLE + 2, 1))
    expect(await job.state()).toMatchObject({ state: 'cancelled', attempts: 0, runs: 0 })
  }))

test('a waiting job that another client cancels uses no attempt, even if its worker dies', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, workToMiddle } = setUp(processes)
    const job = queue.get((await fill())[MIDDLE + 2]!.id)
    const { kill } = await workToMiddle()
    kill()
    expect(await job.cancel()).toBe(true)
    expect(await job.state()).toMatchObject({ state: 'cancelled', attempts: 0, runs: 0 })
  }))

test.for([
  ['goes on', 0],
  ['stalls', 200],
] as const)('a waiting job that another client cancels uses no attempt, if its worker %s', ([, stallMs]) =>
  inVirtualTime(async (processes) => {
    const { queue, fill, workToMiddle, order } = setUp(processes)
    const job = queue.get((await fill())[MIDDLE + 2]!.id)
    const { resume } = await workToMiddle()
    expect(await job.cancel()).toBe(true)
    await processes.sleep(stallMs)
    resume()
    await processes.sleep(1_000)
    expect(order()).toEqual(numbers(COUNT).toSpliced(MIDDLE + 2, 1))
    expect(await job.state()).toMatchObject({ state: 'cancelled', attempts: 0, runs: 0 })
  }),
)

test('a cancelled job that seemed to wait but had started counts its run', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, work } = setUp(processes)
    await fill()
    let cancelled: ReturnType<typeof queue.get> | undefined
    // The finished jobs before it keep their rows until the next claim.
    await work(async ({ id }) => {
      if (cancelled !== undefined || (await queue.get(id).state())?.state !== 'waiting') return
      cancelled = queue.get(id)
      await cancelled.cancel('too late')
    })
    await processes.sleep(1_000)
    const expected = { state: 'cancelled', error: 'too late', attempts: 1, runs: 1 }
    expect(await cancelled!.state()).toMatchObject(expected)
  }))

test('a cancelled job that seemed to run but has never started uses no attempt, in the history too', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, work, order } = setUp(processes, { history: true })
    await fill()
    let urgent: ReturnType<typeof queue.get> | undefined
    // Once the urgent job is claimed, it is the first of its worker, whose only slot is occupied.
    await work(async ({ data }) => {
      if (data === MIDDLE) urgent = queue.get((await queue.add(-1, { priority: 1, idempotencyKey: 'a' })).id)
      if ((await urgent?.state())?.state !== 'running') return
      await urgent!.cancel()
      await processes.sleep(200)
    })
    await processes.sleep(MINUTE)
    expect(order()).not.toContain(-1)
    const records = await Array.fromAsync(queue.list({ state: 'cancelled', newestFirst: true }))
    expect(records).toMatchObject([{ data: -1, attempts: 0, runs: 0 }])
    expect(records[0]).not.toHaveProperty('startedAtMs')
    expect(await urgent!.state()).toMatchObject({ state: 'cancelled', attempts: 0, runs: 0 })
  }))

test('a list that resumes among the claimed jobs reports the same states', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, workToMiddle } = setUp(processes)
    await fill()
    await workToMiddle()
    const [running] = await Array.fromAsync(queue.list({ state: 'running' }))
    expect(await Array.fromAsync(queue.list({ state: 'running', after: running!.cursor }))).toEqual([])
  }))

test('state and watch report a job that waits ahead as waiting, and a slow one as running', () =>
  inVirtualTime(async (processes) => {
    const { queue, fill, workToMiddle } = setUp(processes)
    const jobs = await fill()
    const [slow, waiting] = [queue.get(jobs[MIDDLE]!.id), queue.get(jobs[MIDDLE + 2]!.id)]
    const seen: string[][] = [[], []]
    const watches = [slow, waiting].map(async (job, at) => {
      for await (const { state, runs } of job.watch()) seen[at]!.push(`${state} ${runs}`)
    })
    const { resume } = await workToMiddle()
    expect(await waiting.state()).toMatchObject({ state: 'waiting', attempts: 0, runs: 0 })
    await processes.sleep(200)
    expect(seen).toEqual([['waiting 0', 'running 1'], ['waiting 0']])
    resume()
    await Promise.all(watches)
  }))

test('the data of the jobs that wait ahead is bounded', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const queue = dure.queue<string>('jobs')
    await queue.addMany(Array(MIDDLE).fill(''))
    for (let count = 0; count < 40; count++) await queue.add('x'.repeat(500_000))
    let claimedMax = 0
    await queue.work(async () => {
      await sleep(1)
      const rows = await Array.fromAsync(store.range(partRange('jobs', 'run')))
      claimedMax = Math.max(claimedMax, rows.filter(({ value }) => value.length > 500_000).length)
    })
    await sleep(MINUTE)
    expect(claimedMax).toBeGreaterThan(1)
    expect(claimedMax).toBeLessThanOrEqual(6)
  }))
