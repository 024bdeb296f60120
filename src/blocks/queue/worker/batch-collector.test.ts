import { expect, test, vi } from 'vitest'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import type { Job } from '../job-handler.ts'

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)
const dataOf = (jobs: readonly Job<number>[]): number[] => jobs.map(({ data }) => data)

test('a batch starts when it is full or has waited, and each job has its own outcome', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const queue = start().dure.queue<number, number>('mails')
    const added = await queue.addMany(numbers(7))
    const batches: [number, number[]][] = []
    const startMs = runtime.clock.wallMs()
    await using _worker = await queue.workMany(
      (jobs) => {
        batches.push([Math.round((runtime.clock.wallMs() - startMs) / 100), dataOf(jobs)])
        return Promise.allSettled(
          jobs.map(async ({ data }) => (data === 1 ? Promise.reject(new Error('bounced')) : 2 * data)),
        )
      },
      { size: 5, waitMs: 200, attempts: 1 },
    )
    const results = await Promise.all(added.map((job) => job.result().catch(({ code }) => code)))
    expect(results).toEqual([0, 'job-failed', 4, 6, 8, 10, 12])
    expect(batches).toEqual([
      [0, [0, 1, 2, 3, 4]],
      [2, [5, 6]],
    ])
  }))

test('after a throw the jobs are retried singly, so that only the bad one is dead-lettered', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const queue = start().dure.queue<number>('mails')
    await queue.addMany(numbers(10))
    await using _worker = await queue.workMany(
      (jobs) => {
        if (dataOf(jobs).includes(3)) throw new Error('bad address')
      },
      { size: 10, attempts: 2 },
    )
    await eventually(
      () =>
        queue.count().then(({ failed, waiting, delayed, running }) => [failed, waiting + delayed + running]),
      [1, 0],
    )
  }))

test('a batch has one key, and at most `concurrency` batches run at a time', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('mails', { key: (data) => `tenant-${data % 4}` })
    const added = await queue.addMany(numbers(80))
    const sizes: number[] = []
    let [running, peak] = [0, 0]
    await using _worker = await queue.workMany(
      async (jobs) => {
        sizes.push(new Set(jobs.map(({ key }) => key)).size === 1 ? jobs.length : -1)
        peak = Math.max(peak, ++running)
        await sleep(100)
        running--
      },
      { size: 10, concurrency: 2 },
    )
    for (const job of added) await job.result()
    expect([sizes, peak]).toEqual([numbers(8).map(() => 10), 2])
  }))

test.each([undefined, String])(
  'a full batch is confirmed in one commit (idempotency keys: %s)',
  (idempotencyKey) =>
    inVirtualTime(async ({ start }) => {
      const { dure } = start()
      const queue = dure.queue<number>('rows')
      const total = dure.keyspace<number>('total')
      const added = await queue.addMany(numbers(120), { idempotencyKey })
      await using _worker = await queue.workMany(
        (jobs) =>
          dure.transact(async (tx) => {
            tx.put(total, 'rows', ((await tx.get(total, 'rows')).value ?? 0) + jobs.length)
            tx.confirm(jobs)
          }),
        { size: 60, attempts: 1 },
      )
      for (const job of added) await job.result()
      expect((await total.get('rows')).value).toBe(120)
    }),
)

test('a batch that hangs times out and makes room, and closing does not wait for waitMs', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('mails')
    const added = await queue.addMany(numbers(3))
    const worker = await queue.workMany((jobs) => (jobs.length === 2 ? new Promise(() => {}) : undefined), {
      size: 2,
      waitMs: 600_000,
      timeoutMs: 1_000,
      attempts: 1,
      graceMs: 1_000,
    })
    await expect(added[0]!.result()).rejects.toThrow('timeoutMs of 1000 ms')
    await sleep(5_000)
    await worker.close()
    await added[2]!.result({ waitMs: 0 })
  }))

test('a size beyond one commit is refused, and so is a result that does not match the batch', () =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue<number>('mails')
    await expect(queue.workMany(() => {}, { size: 61 })).rejects.toThrow(
      'size is 61: use an integer from 1 to 60',
    )
    await using _worker = await queue.workMany(() => [] as never, { size: 5, attempts: 1 })
    await expect((await queue.add(1)).result()).rejects.toThrow('one element for each job')
  }))

test('a batch that has all the jobs that its key may run does not wait for more', () =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue<number>('mails', { key: () => 'a', perKey: { concurrency: 2 } })
    const added = await queue.addMany(numbers(6))
    await using _worker = await queue.workMany(() => {}, { size: 10, waitMs: 3_000 })
    await added.at(-1)!.result({ waitMs: 1_000 })
  }))

test.each([
  ['keys', 0],
  ['keys', 200],
  ['retries', 0],
  ['retries', 200],
])('batch workers claim only what they can start (%s, waitMs %i)', (kind, waitMs) =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const queue = start().dure.queue<number>('hooks', kind === 'keys' ? { key: String } : {})
    await queue.addMany(numbers(20))
    if (kind === 'retries') {
      await using _failing = await queue.work(() => Promise.reject(new Error('502')), {
        backoffMs: 100,
      })
      await sleep(50)
    }
    const done = [0, 0, 0, 0]
    for (const worker of numbers(4)) {
      await queue.workMany((jobs) => sleep(500).then(() => void (done[worker]! += jobs.length)), {
        size: 50,
        waitMs,
      })
      await sleep(310)
      expect((await queue.count()).running).toBe(worker + 1)
    }
    await eventually(async () => done.reduce((sum, count) => sum + count), 20)
    expect(Math.max(...done)).toBeLessThan(8)
  }),
)

test('the batches of several keys fill at the same time, and a full one does not wait for the others', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('hooks')
    const batches: string[] = []
    await queue.workMany((jobs) => void batches.push(`${jobs[0]!.key} ${jobs.length}`), {
      size: 50,
      waitMs: 5_000,
    })
    for (const key of ['a', 'b', undefined, 'a', 'b', undefined])
      await queue.add(1, { key }).then(() => sleep(100))
    await queue.addMany(numbers(50), { key: 'c' })
    await sleep(1_000)
    expect(batches).toEqual(['c 50'])
    await sleep(4_000)
    expect(batches).toEqual(['c 50', 'a 2', 'b 2', 'undefined 2'])
  }))

test('a job that snoozes does not hold up its batch again', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('mails')
    await queue.addMany(numbers(5))
    const sent = [0, 0, 0, 0, 0]
    await queue.workMany(
      (jobs) => {
        for (const job of jobs) {
          if (job.data === 1 || job.data === 3) job.snooze(300)
          sent[job.data]!++
        }
      },
      { size: 10, attempts: 1 },
    )
    await sleep(5_000)
    expect(sent).toEqual([2, 0, 1, 0, 1])
  }))

test('a batch whose writes exceed one commit is split without using an attempt', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const queue = dure.queue<number, number>('rows')
    const added = await queue.addMany(numbers(150))
    await queue.workMany(
      (jobs) =>
        dure.transact((tx) => {
          for (const job of jobs) {
            tx.put(dure.keyspace('rows'), job.id, job.data)
            tx.confirm(job, { result: job.data })
          }
        }),
      { size: 50, attempts: 1 },
    )
    expect(await Promise.all(added.map((job) => job.result()))).toEqual(numbers(150))
    expect(logger.events()).toEqual(['batch-too-large'])
  }))

test('a batch that onError snoozes runs again as a batch', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const queue = start().dure.queue<number>('mails')
    await queue.addMany(numbers(10))
    const sizes: number[] = []
    await queue.workMany(
      (jobs) => (sizes.push(jobs.length) === 1 ? Promise.reject(new Error('429')) : undefined),
      { size: 10, onError: () => ({ snoozeMs: 1_000 }) },
    )
    await eventually(async () => sizes, [10, 10])
  }))

test('one job that is too large for a commit does not shrink the batches for ever', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const queue = dure.queue<number>('rows')
    let size = 0
    await queue.workMany(
      (jobs) =>
        dure.transact((tx) => {
          size = jobs.length
          for (const { id, data } of jobs)
            for (const n of numbers(data)) tx.put(dure.keyspace('rows'), `${id} ${n}`, n)
        }),
      { size: 4, attempts: 1 },
    )
    for (const writes of [200, 1]) await queue.addMany([writes, 1, 1, 1]).then(() => sleep(5_000))
    expect(size).toBe(4)
  }))

test('the handler does not receive an internal object as this', () =>
  inVirtualTime(async ({ start }) => {
    const [queue, handler] = [start().dure.queue<number>('mails'), vi.fn()]
    await using _worker = await queue.workMany(handler, { size: 1 })
    await (await queue.add(1)).result()
    expect(handler.mock.contexts).toEqual([undefined])
  }))

test('a batch that is filling when its queue is paused starts only after the pause', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('mails')
    const batches: number[][] = []
    await queue.workMany((jobs) => void batches.push(dataOf(jobs)), { size: 5, waitMs: 10_000, attempts: 1 })
    await queue.addMany([1, 2])
    await sleep(1_000)
    await queue.pause()
    await sleep(60_000)
    expect([batches, await queue.count()]).toMatchObject([[], { waiting: 2 }])
    await queue.resume()
    await sleep(60_000)
    expect(batches).toEqual([[1, 2]])
  }))
