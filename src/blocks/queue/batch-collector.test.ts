import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import type { Job } from './job-handler.ts'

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
      ...{ size: 2, waitMs: 600_000, timeoutMs: 1_000, attempts: 1 },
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
