import { expect, test } from 'vitest'
import * as z from 'zod'
import { testDure } from '../../../entries/testing.ts'
import { recordingLogger } from '../../core/testing/recording-logger.ts'
import type { JobOptions } from '../job-options.ts'

const MINUTE = 60_000
const perKey = { concurrency: 1 }
const schema = z.object({ tenant: z.string().optional(), n: z.number() })
const key = ({ tenant }: z.output<typeof schema>) => tenant

const adds: Record<string, (n: number) => JobOptions> = {
  plain: () => ({}),
  delayed: (n) => ({ delayMs: 100 + n }),
  idempotent: (n) => ({ idempotencyKey: `job-${n}` }),
  unique: (n) => ({ uniqueKey: `job-${n}` }),
  debounced: (n) => ({ debounce: { key: `job-${n}`, delayMs: 100 + n } }),
}

test.for(Object.keys(adds))('the worker gives %s jobs of a bare producer their key', async (kind) => {
  const logger = recordingLogger()
  await using dure = await testDure({ logger, realWaitMs: 0 })
  const queue = dure.queue('syncs', { schema, key, perKey, keepMs: MINUTE })
  const seen: string[] = []
  await queue.work(
    async (job) => {
      seen.push(`${job.key} ${job.data.n}/${job.attempt}`)
      await dure.sleep(1_000)
      seen.push('end')
    },
    { concurrency: 10 },
  )
  const jobs = await Promise.all(
    [0, 1, 2].map((n) => dure.queue('syncs').add({ tenant: 'acme', n }, adds[kind]!(n))),
  )
  await dure.advance(500)
  expect(await queue.get(jobs[2]!.id).state()).toMatchObject({ state: 'waiting', key: 'acme' })
  await dure.advance(10_000)
  expect(seen.join()).toBe('acme 0/1,end,acme 1/1,end,acme 2/1,end')
  expect(await queue.get(jobs[2]!.id).state()).toMatchObject({ state: 'done' })
  expect(logger.events()).toEqual([])
})

test('a batch worker does so too, and leaves alone a job for which the function returns undefined', async () => {
  await using dure = await testDure({ realWaitMs: 0 })
  await dure.queue('syncs').addMany([{ tenant: 'acme', n: 0 }, { n: 1 }, { tenant: 'bolt', n: 2 }])
  const seen: string[] = []
  await dure
    .queue('syncs', { schema, key, perKey })
    .workMany((jobs) => void seen.push(jobs.map((job) => `${job.key} ${job.data.n}`).join()), { size: 10 })
  await dure.advance(MINUTE)
  expect(seen.sort()).toEqual(['acme 0', 'bolt 2', 'undefined 1'])
})

test('without a key function, an add needs a key, and the jobs of bare producers share one', async () => {
  await using dure = await testDure({ realWaitMs: 0 })
  const queue = dure.queue<number>('syncs', { perKey })
  await expect(queue.add(1)).rejects.toThrow('has perKey, but the job has no key')
  await expect(queue.addMany([1, 2])).rejects.toThrow('has perKey, but the job has no key')
  await dure.queue('syncs').addMany([1, 2])
  await queue.work(() => dure.sleep(1_000), { concurrency: 10 })
  await dure.advance(500)
  expect(await queue.count()).toMatchObject({ running: 1, waiting: 1 })
})

test('the jobs of a run without a key share one, and the run gets their results', async () => {
  await using dure = await testDure({ realWaitMs: 0 })
  const queue = dure.queue<number, string>('syncs', { perKey })
  const saga = dure.saga('sync', (steps) => steps.jobs('all', queue, [1, 2]))
  const sync = async (job: { key?: string | undefined; data: number }): Promise<string> => {
    await dure.sleep(1_000)
    return `${job.key} ${job.data}`
  }
  await Promise.all([saga.work(), queue.work(sync, { concurrency: 10 })])
  const run = await saga.start(undefined, { id: 'a' })
  await dure.advance(500)
  expect(await queue.count()).toMatchObject({ running: 1, waiting: 1 })
  await dure.advance(10_000)
  expect(await run.result({ waitMs: 0 })).toEqual(['(no key) 1', '(no key) 2'])
})

test.for(['before', 'after'])(
  'a worker without perKey obeys limits that are stored %s it starts',
  async (when) => {
    await using dure = await testDure({ logger: recordingLogger(), realWaitMs: 0 })
    const storeLimits = async () => (await dure.queue('syncs', { perKey }).work(() => {})).close()
    const queue = dure.queue<number>('syncs')
    if (when === 'before') await storeLimits()
    await queue.work(() => dure.sleep(1_000), { concurrency: 10 })
    await dure.advance(100)
    if (when === 'after') await storeLimits()
    await dure.advance(MINUTE)
    await queue.addMany([1, 2, 3])
    await dure.advance(500)
    expect(await queue.count()).toMatchObject({ running: 1, waiting: 2 })
  },
)

test('a remote worker without perKey obeys the stored limits', async () => {
  await using dure = await testDure({ realWaitMs: 0 })
  await (await dure.queue('syncs', { perKey }).work(() => {})).close()
  const queue = dure.queue<number>('syncs')
  await queue.addMany([1, 2, 3])
  const claiming = queue.remote.claim({ max: 3, waitMs: 1_000 })
  await dure.advance(1_000)
  expect(await claiming).toMatchObject([{ key: '(no key)', data: 1 }])
})
