import { describe, expect, test } from 'vitest'
import type { Job } from '../../../src/blocks/queue/job-handler.ts'
import type { JobOptions } from '../../../src/blocks/queue/job-options.ts'
import { partRange } from '../../../src/blocks/queue/job-rows.ts'
import { DAY, fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

const KINDS = {
  unique: { uniqueKey: 'a' },
  debounce: { debounce: { key: 'a', delayMs: 100 } },
} as const satisfies Record<string, JobOptions>
const LIMITS = { 'no key': undefined, 'an ordered key': 1, 'a key with two slots': 2 } as const

/** A queue whose handler takes a second, and fails for data that starts with `bad`. */
async function setUp(concurrency?: number, backoffMs = HOUR) {
  const { dure } = await start()
  const queue = dure.queue<string, string>(
    'syncs',
    concurrency ? { key: () => 'k', perKey: { concurrency } } : {},
  )
  const runs: string[] = []
  const handler = async (job: Job<string>): Promise<string> => {
    runs.push(`${job.data} ${job.attempt}${job.progress === undefined ? '' : ' with progress'}`)
    await dure.sleep(1_000)
    if (job.data === 'snoozes' && runs.length === 1) job.snooze(HOUR)
    if (!job.data.startsWith('bad')) return job.data
    await job.report(1)
    return fail()
  }
  await queue.work(handler, { backoffMs, concurrency: 3 })
  const rowsLeft = async (): Promise<number> => {
    const kinds = ['job', 'run', 'group', 'next', 'new', 'used', 'unique', 'debounce'] as const
    const rows = kinds.map((kind) => Array.fromAsync(dure.store.range(partRange('syncs', kind))))
    return (await Promise.all(rows)).flat().length
  }
  return { dure, queue, runs, rowsLeft }
}

describe.each(Object.entries(KINDS))('an add with a %s key', (_, options) => {
  const perJob =
    'uniqueKey' in options ? { uniqueKey: () => options.uniqueKey } : { debounce: () => options.debounce }

  describe.each(Object.entries(LIMITS))('and %s', (_, concurrency) => {
    const cases = ['add', 'addMany', 'transact'].flatMap((call) => [
      [call, 'waits for a retry', MINUTE] as const,
      [call, 'runs and then fails', 500] as const,
    ])
    test.each(cases)('by %s replaces a job that %s', async (call, _, afterMs) => {
      const { dure, queue, runs, rowsLeft } = await setUp(concurrency)
      const first = await queue.add('bad', options)
      await dure.advance(afterMs)
      if (call === 'add') await queue.add('good', options)
      else if (call === 'addMany') await queue.addMany(['good'], perJob)
      else await dure.transact((tx) => tx.add(queue, 'good', options))
      await dure.advance(3_000)
      expect(await first.result({ waitMs: 0 })).toBe('good')
      expect((await dure.health()).workers).not.toContainEqual(expect.objectContaining({ state: 'degraded' }))
      await dure.advance(DAY)
      expect(runs).toEqual(['bad 1', 'good 1'])
      expect(await rowsLeft()).toBe(0)
    })

    test('is never lost in a race with the claim of a retry', async () => {
      for (const afterMs of range(12).map((step) => 1_000 + 50 * step)) {
        const { dure, queue, runs } = await setUp(concurrency, 200)
        await queue.add('bad', options)
        const added = dure.sleep(afterMs).then(() => queue.add('good', options))
        await dure.advance(10_000)
        expect(await (await added).result({ waitMs: 0 })).toBe('good')
        expect(runs.filter((run) => run.startsWith('good'))).toEqual(['good 1'])
        await dure.close()
      }
    })
  })

  test('replaces a retry that an operator has made due', async () => {
    const { dure, queue, runs } = await setUp()
    const first = await queue.add('bad', options)
    await dure.advance(MINUTE)
    await queue.pause()
    expect(await queue.get(first.id).retry()).toBe(true)
    await queue.add('good', options)
    await queue.resume()
    await dure.advance(MINUTE)
    expect(runs).toEqual(['bad 1', 'good 1'])
  })

  test('does not wait for a retry behind other jobs of an ordered key', async () => {
    const { dure, queue, runs } = await setUp(1)
    await queue.add('bad', options)
    await dure.advance(MINUTE)
    await queue.addMany(['second', 'third', 'fourth'])
    await dure.advance(MINUTE)
    await queue.add('good', options)
    await dure.advance(10_000)
    const others = ['second 1', 'third 1', 'fourth 1']
    expect(runs).toEqual(
      'uniqueKey' in options ? ['bad 1', 'good 1', ...others] : ['bad 1', ...others, 'good 1'],
    )
  })

  test('gets the whole time of the retries', async () => {
    const { dure, queue } = await setUp()
    await queue.add('bad', options)
    await dure.advance(22.5 * HOUR)
    const { id } = await queue.add('bad too', options)
    await dure.advance(22 * HOUR)
    expect(await queue.get(id).state()).toMatchObject({ state: 'delayed', data: 'bad too' })
    await dure.advance(2 * HOUR)
    expect(await Array.fromAsync(queue.deadLetters())).toMatchObject([{ data: 'bad too' }])
  })

  test('does not cut a snooze short', async () => {
    const { dure, queue, runs } = await setUp()
    const first = await queue.add('snoozes', options)
    await dure.advance(MINUTE)
    await queue.add('later', options)
    await dure.advance(50 * MINUTE)
    expect(runs).toHaveLength(1)
    await dure.advance(20 * MINUTE)
    expect(await first.result()).toBe('snoozes')
  })

  test('replaces a job whose worker has died, when its next attempt is claimed', async () => {
    const { dure } = await start()
    const queue = dure.queue<string>('syncs')
    await queue.add('bad', { ...options, backoffMs: 0 })
    await dure.advance(200)
    await queue.remote.fail([{ ...(await queue.remote.claim())[0]!, error: 'it failed' }])
    expect(await queue.remote.claim({ leaseMs: 1_000 })).toHaveLength(1)
    await queue.add('good', options)
    const runs: string[] = []
    await queue.work(({ data, attempt }) => void runs.push(`${data} ${attempt}`))
    await dure.advance(5 * MINUTE)
    expect(runs).toEqual(['good 1'])
  })

  test('replaces a job whose remote attempt fails afterwards', async () => {
    const { dure } = await start()
    const queue = dure.queue<string>('syncs')
    await queue.add('bad', { ...options, backoffMs: HOUR })
    await dure.advance(200)
    const [job] = await queue.remote.claim({ waitMs: 0 })
    await queue.add('good', options)
    await queue.remote.fail([{ ...job!, error: 'it failed' }])
    await dure.advance(200)
    expect(await dure.enqueued(queue)).toEqual(['good'])
  })
})

test('a unique job takes the options of the add that replaces it, and frees its former key', async () => {
  const { dure } = await start()
  const queue = dure.queue<string>('syncs', { perKey: { concurrency: 1 } })
  const runs: string[] = []
  await queue.work(({ data }) => (data === 'bad' ? fail() : void runs.push(data)), { backoffMs: HOUR })
  const { id } = await queue.add('bad', { uniqueKey: 'a', key: 'old' })
  await queue.add('behind', { key: 'old' })
  await dure.advance(MINUTE)
  const options = { uniqueKey: 'a', key: 'new', name: 'renamed', delayMs: MINUTE }
  expect(await queue.add('good', options)).toMatchObject({ id, isDuplicate: true })
  await dure.advance(1_000)
  expect(runs).toEqual(['behind'])
  expect(await queue.get(id).state()).toMatchObject({
    state: 'delayed',
    key: 'new',
    name: 'renamed',
    data: 'good',
  })
  await dure.advance(MINUTE)
  expect(runs).toEqual(['behind', 'good'])
})

test('an add during an attempt of a unique job is dropped if that attempt succeeds', async () => {
  const { dure, queue, runs, rowsLeft } = await setUp()
  await queue.add('first', KINDS.unique)
  await dure.advance(500)
  await queue.add('second', KINDS.unique)
  await dure.advance(HOUR)
  expect(runs).toEqual(['first 1'])
  expect(await rowsLeft()).toBe(0)
})

test('the timeout of result() has the attempt and the last error of a job that is being retried', async () => {
  const { dure } = await start()
  const queue = dure.queue<string>('syncs')
  const job = await queue.add('a')
  await expect(job.result({ waitMs: 0 })).rejects.toThrow('check that a worker is running')
  await queue.work(({ attempt }) => fail(`refused ${attempt}`), { backoffMs: MINUTE })
  const waiting = job.result({ waitMs: 2.5 * MINUTE }).catch((error: unknown) => error)
  await dure.advance(2.5 * MINUTE)
  expect(await waiting).toMatchObject({
    code: 'not-acquired',
    message: expect.stringMatching(/is being retried: attempt 3 failed with: .*refused 3$/),
    cause: { message: 'refused 3' },
  })
})

test.for([{ uniqueKey: 'sync' }, { debounce: { key: 'sync', delayMs: 1_000 } }])(
  'a job with %j that keeps failing is reported, although it is replaced every 30 seconds',
  async (options) => {
    const { dure, logged } = await start()
    const syncs = dure.queue('syncs')
    await syncs.work(() => fail())
    for (let add = 0; add < 6; add++) await syncs.add(add, options).then(() => dure.advance(30_000))
    expect(logged('failing')).toHaveLength(1)
  },
)

test('a failing unique job that is added every hour holds back its ordered key for 23 hours at most', async () => {
  const { dure } = await start()
  const syncs = dure.queue<string>('syncs', { key: () => 'acme', perKey: { concurrency: 1 } })
  await syncs.work(({ data }) => void (data === 'sync' && fail()))
  await syncs.add('sync', { uniqueKey: 'sync' })
  const { id } = await syncs.add('mail')
  for (let hour = 0; hour < 23; hour++)
    await dure.advance(HOUR).then(() => syncs.add('sync', { uniqueKey: 'sync' }))
  await dure.advance(10 * MINUTE)
  expect(await syncs.get(id).state()).toMatchObject({ state: 'done' })
})
