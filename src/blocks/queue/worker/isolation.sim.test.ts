import { expect, test } from 'vitest'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'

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

test('a new job does not wait for slow retries that are due', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue('hooks')
    await queue.addMany(numbers(40))
    await using _worker = await queue.work(
      async (job) => {
        if (job.data !== 'good') await sleep(10_000)
        send(job)
      },
      { concurrency: 4 },
    )
    await sleep(300_000)
    await (await start().dure.queue('hooks').add('good')).result({ waitMs: 1_000 })
  }))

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

test('an outage makes no dead letters while new jobs arrive, is probed rarely, and its backlog drains at once', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const queue = dure.queue('mails')
    let isDown = true
    let attempts = 0
    const jobs = [...(await queue.addMany(numbers(50)))]
    await using _worker = await queue.work(
      () => {
        attempts++
        if (isDown) throw new Error('the mail server is down')
      },
      { attempts: 2, concurrency: 5 },
    )
    for (const _ of numbers(10)) {
      await sleep(60_000)
      jobs.push(await queue.add('late'))
    }
    await sleep(10)
    expect(attempts).toBeLessThan(2 * 60 + 600 / 5 + 5)
    expect(await dure.health()).toMatchObject({
      isHealthy: true,
      workers: [{ kind: 'queue', name: 'mails', state: 'degraded', error: 'the mail server is down' }],
    })
    isDown = false
    await Promise.all(jobs.map((job) => job.result({ waitMs: 7_000 })))
    expect(logger.events().filter((event) => event !== 'job-failed')).toEqual(['resting', 'breaker-closed'])
  }))

test.each([
  [{ attempts: 1 }, 1],
  [{ attempts: 3, outageMs: 0 }, 3],
])('with %j the breaker is off, and every attempt counts', (options, attempts) =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const queue = start({ logger }).dure.queue<number>('charges')
    await queue.addMany(numbers(12))
    const runs = numbers(12).map(() => 0)
    await using _worker = await queue.work((job) => {
      runs[job.data]!++
      send(job)
    }, options)
    await sleep(4_000)
    expect(runs).toEqual(runs.map(() => attempts))
    expect((await queue.count()).failed).toBe(12)
    expect(logger.events()).not.toContain('resting')
  }),
)
