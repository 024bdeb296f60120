import { describe, expect, test } from 'vitest'
import { z } from 'zod'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { TestDure } from '../../../src/proof/test-dure/test-dure.ts'
import { fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

type Handler = (item: {
  readonly data: number
  readonly attempt: number
  readonly isLastAttempt: boolean
}) => unknown

/** Each runs a handler on `count` items, and returns a function that counts the dead letters. */
const sources = {
  jobs: (dure: TestDure, count: number, handler: Handler, attempts: number) =>
    runJobs(dure, count, handler, attempts),
  'jobs with keys': (dure: TestDure, count: number, handler: Handler, attempts: number) =>
    runJobs(dure, count, handler, attempts, String),
  async events(dure: TestDure, count: number, handler: Handler, attempts: number) {
    const topic = dure.topic<number>('items')
    await topic.subscribe('group', handler, { attempts })
    for (const n of range(count)) await topic.publish(n)
    return async () => (await Array.fromAsync(topic.deadLetters('group'))).length
  },
}

async function runJobs(
  dure: TestDure,
  count: number,
  handler: Handler,
  attempts: number,
  key?: (n: number) => string,
) {
  const queue = dure.queue<number, unknown>('items', { key })
  await queue.work(handler, { attempts })
  await queue.addMany(range(count))
  return async () => (await queue.count()).failed
}

describe.each(Object.entries(sources))('%s', (_, run) => {
  test.each([2, 3, 5])('that always fail each see one last attempt of %i', async (attempts) => {
    const { dure } = await start()
    const lastAttempts: number[] = []
    let calls = 0
    const handler: Handler = ({ data, attempt, isLastAttempt }) => {
      calls++
      if (isLastAttempt || attempt >= attempts)
        lastAttempts.push(isLastAttempt && attempt === attempts ? data : -1)
      fail()
    }
    const countDead = await run(dure, 6, handler, attempts)
    await dure.advance(MINUTE)
    expect([lastAttempts.sort(), await countDead()]).toEqual([range(6), 6])
    expect(calls).toBe(6 * attempts)
  })
})

test('a job gets a last attempt after a deploy has lowered the limit below its attempts', async () => {
  const { dure } = await start()
  const queue = dure.queue('exports')
  const seen: boolean[] = []
  const handler = (job: { isLastAttempt: boolean }) => fail(String(seen.push(job.isLastAttempt)))
  const old = await queue.work(handler, { attempts: 10, backoffMs: MINUTE })
  await queue.add(1)
  await dure.advance(2.5 * MINUTE)
  await old.close()
  await queue.work(handler, { attempts: 2 })
  await dure.advance(HOUR)
  expect(seen).toEqual([false, false, false, true])
  expect((await queue.count()).failed).toBe(1)
})

test("jobs and events that an old worker's schema rejects wait for the new worker", async () => {
  const { dure } = await start()
  const handled: string[] = []
  const deploy = async (schema: z.ZodType<string>) => {
    const [queue, topic] = [dure.queue('exports', { schema }), dure.topic('exports', { schema })]
    const handler = ({ data }: { data: string }) => void handled.push(data)
    return { queue, topic, workers: [await queue.work(handler), await topic.subscribe('group', handler)] }
  }
  const old = await deploy(z.literal('pdf'))
  for (const _ of range(20))
    await Promise.all([dure.queue('exports').add('epub'), dure.topic('exports').publish('epub')])
  await dure.advance(3_000)
  await Promise.all(old.workers.map((worker) => worker.close()))
  await deploy(z.enum(['pdf', 'epub']))
  await dure.advance(10 * MINUTE)
  expect(handled).toHaveLength(40)
})

test('onError receives the data of a job whose last attempt crashed its worker', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const crashing = start()
    await crashing.dure.queue<string>('videos').work(() => sleep(HOUR), { attempts: 1 })
    const videos = start({ logger: recordingLogger() }).dure.queue<string>('videos')
    await videos.add('cats.mp4')
    await sleep(1_000)
    crashing.kill()
    const seen: unknown[] = []
    await videos.work(() => {}, { attempts: 1, onError: (_, job) => void seen.push([job.data, job.attempt]) })
    await eventually(async () => seen, [['cats.mp4', 1]])
  }))
