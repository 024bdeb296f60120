import { expect, test } from 'vitest'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'

const numbers = (length: number): number[] => Array.from({ length }, (_, i) => i)

function send({ data }: { readonly data: unknown }): void {
  if (data !== 'good') throw new Error('410 from one customer')
}

test.each([20, 500])('a good job behind %i bad ones starts at once', (count) =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue('hooks')
    const good = (await queue.addMany([...numbers(count), 'good'])).at(-1)!
    await using _worker = await queue.work(send)
    await good.result({ waitMs: 1_000 })
  }),
)

test('a new job waits for one handler at most, if the slow retries that are due have another key', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue('hooks')
    await queue.addMany(numbers(200), { key: 'acme' })
    await using _worker = await queue.work(
      async (job) => {
        if (job.data !== 'good') await sleep(10_000)
        send(job)
      },
      { concurrency: 4 },
    )
    await sleep(300_000)
    await (await start().dure.queue('hooks').add('good', { key: 'globex' })).result({ waitMs: 11_000 })
  }))

test.each([1, 4])(
  'at a concurrency of %i, a new job does not wait for the slow retries that are due',
  (concurrency) =>
    inVirtualTime(async ({ start, sleep }) => {
      const queue = start().dure.queue('hooks')
      await queue.addMany(numbers(60))
      let isDown = true
      await using _worker = await queue.work(
        async (job) => {
          if (job.data !== 'good' && isDown) await sleep(10_000).then(() => send(job))
        },
        { concurrency },
      )
      await sleep(700_000)
      for (const _ of numbers(5)) {
        await (await start().dure.queue('hooks').add('good')).result({ waitMs: 11_000 })
        await sleep(7_000)
      }
      isDown = false
      await sleep(320_000)
      expect(await queue.count()).toMatchObject({ waiting: 0, delayed: 0, failed: 0 })
    }),
)

test('a job with one transient failure does not wait for the retries of those that never succeed', () =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue('hooks')
    await queue.addMany(numbers(100))
    let attempts = 0
    await using _worker = await queue.work((job) =>
      send(job.data === 'good' && ++attempts === 1 ? { data: 0 } : job),
    )
    await (await queue.add('good')).result({ waitMs: 2_000 })
  }))
