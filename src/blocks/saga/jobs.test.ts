import { expect, test } from 'vitest'
import * as z from 'zod'
import type { Dure } from '../../app/dure.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { JobsOptions } from './steps.ts'
import { undoAlways } from './testing/undo-always.ts'

const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i)
const hang = (): Promise<never> => new Promise(() => {})

/** Returns the keys of all bookkeeping rows of `steps.jobs`, both in queues and in sagas. */
async function fanOutRows(store: KeyValueStore): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of store.range(prefixRange(utf8('+')))) keys.push(text(key))
  return keys.filter((key) => ['fan', 'callback'].includes(key.split('\0')[2]!))
}

const define = (dure: Dure, options?: JobsOptions) => {
  const queue = dure.queue<number, number>('squares', { keepMs: 0 })
  const saga = dure.saga(
    'sum',
    (steps, count: number) => steps.jobs('square', queue, upTo(count), options as never),
    undoAlways,
  )
  return { queue, saga }
}

test.each([0, 1, 150])('%i jobs return their results in order, while the saga holds no slot', (count) =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const { dure, store } = start()
    const { queue, saga } = define(dure)
    await using _first = await saga.work({ concurrency: 1, replayEachStep: true })
    const run = await saga.start(count, { id: 'a' })
    expect(await (await saga.start(0, { id: 'other' })).result()).toEqual([])
    await using _second = await define(start().dure).saga.work()
    await using _jobs = await queue.work(({ data }) => sleep(7 - (data % 7)).then(() => data * data), {
      concurrency: 200,
    })
    expect(await run.result()).toEqual(upTo(count).map((n) => n * n))
    await eventually(() => fanOutRows(store), [])
  }),
)

test('allSettled reports success, dead letter, cancellation and expiry', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const { dure } = start()
    const { queue } = define(dure)
    const saga = dure.saga('settled', async (steps, count: number) => {
      const all = await steps.jobs('square', queue, upTo(count), { allSettled: true, expiresInMs: 1_000 })
      return all.map((each) =>
        each.status === 'fulfilled' ? each.value : `${each.reason.code} ${each.reason.cause?.name}`,
      )
    })
    await using _sagas = await saga.work()
    const run = await saga.start(4, { id: 'a' })
    await using _jobs = await queue.work(
      async ({ data, id }) => {
        if (data === 1) throw new RangeError('too small')
        if (data !== 2) return 7
        await eventually(async () => (await run.state())?.steps[0]?.jobs, {
          queue: 'squares',
          count: 4,
          ended: 2,
        })
        await sleep(2_000)
        await queue.get(id).cancel('not needed')
        return hang()
      },
      { attempts: 1 },
    )
    expect(await run.result()).toEqual([
      7,
      'job-failed RangeError',
      'job-cancelled undefined',
      'job-expired undefined',
    ])
  }))

test('the first failure fails the step, and cancels the other jobs', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure, store } = start()
    const { queue, saga } = define(dure)
    await using _sagas = await saga.work()
    await using _jobs = await queue.work(
      ({ data }) => (data === 1 ? Promise.reject(new Error('no paper')) : hang()),
      { attempts: 1, concurrency: 3 },
    )
    const run = await saga.start(100, { id: 'a' })
    await expect(run.result()).rejects.toThrow(
      /the step square failed: .* index 1, failed permanently: .*no paper/,
    )
    expect(await queue.count()).toMatchObject({ waiting: 0, running: 0, failed: 1 })
    await eventually(() => fanOutRows(store), [])
  }))

test('cancelling the saga cancels its jobs before undo runs, and its removal leaves no row', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure, store } = start()
    const { queue } = define(dure)
    const seen: unknown[] = []
    const undo = async () => seen.push(await queue.count())
    const saga = dure.saga('export', (steps) => steps.jobs('parts', queue, upTo(100), { undo }), {
      keepMs: 1_000,
    })
    await using _sagas = await saga.work()
    const signals: AbortSignal[] = []
    await using _jobs = await queue.work(({ data, signal }) =>
      data < 5 ? data : signals.push(signal) && hang(),
    )
    const run = await saga.start(undefined, { id: 'a' })
    await eventually(async () => signals.length, 1)
    await run.cancel()
    await expect(run.result()).rejects.toMatchObject({ code: 'undone' })
    expect(seen).toMatchObject([{ waiting: 0, running: 0 }])
    await eventually(async () => signals[0]!.aborted, true)
    await eventually(() => run.state(), undefined)
    expect(await fanOutRows(store)).toEqual([])
  }))

test('results outlast their retention and the removal of the queue while no saga worker runs', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const { dure } = start()
    const { saga } = define(dure)
    const first = await saga.work()
    const run = await saga.start(3, { id: 'a' })
    await eventually(async () => (await run.state())?.state, 'waiting')
    await first.close()
    const queue = dure.queue<number, number>('squares', { keepMs: 2_000 })
    const jobs = await queue.work(({ data }) => -data - 1)
    await sleep(60_000)
    await jobs.close()
    await queue.remove()
    await using _next = await saga.work()
    expect(await run.result()).toEqual([-1, -2, -3])
  }))

test.each([
  ['confirmed with the job', true, true, [10, 20]],
  ['lost, and not read', false, false, 2],
  ['lost, and read', false, true, expect.stringMatching(/was undone.*index 1.*tx.confirm\(job, \{ result/)],
])('a crash after tx.confirm never gives the saga a wrong result: %s', (_, withResult, reads, expected) =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const saga = dure.saga(
      'pay',
      async (steps) => {
        const results = await steps.jobs('pay', define(dure).queue, [1, 2])
        return reads ? [...results] : results.length
      },
      undoAlways,
    )
    await using _sagas = await saga.work()
    const worker = start()
    await define(worker.dure).queue.work(async (job) => {
      await worker.dure.transact((tx) => tx.confirm(job, withResult ? { result: 10 * job.data } : {}))
      await sleep(3_000)
      if (job.data === 1) return 10
      worker.kill()
      return hang()
    })
    const run = await saga.start(undefined, { id: 'a' })
    expect(await run.result({ waitMs: 60_000 }).catch(({ message }) => message)).toEqual(expected)
    expect(logger.events().includes('result-lost')).toBe(!withResult)
  }),
)

test('a result that cannot be stored fails the step', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const pages = dure.queue<number, string>('pages')
    await pages.work(({ data }) => 'x'.repeat(data))
    const saga = dure.saga(
      'extract',
      async (steps) => void (await steps.jobs('read', pages, [10, 1_200_000])),
      undoAlways,
    )
    await saga.work()
    await expect((await saga.start(undefined, { id: 'a' })).result()).rejects.toThrow(
      /index 1.*at most 1000000/,
    )
  }))

test.each(['failure', 'timeout', 'cancellation'])(
  'after a %s, the undo waits for the handlers of the jobs',
  (cause) =>
    inVirtualTime(async ({ start, sleep }) => {
      const servers = new Set<number>()
      const { queue, saga } = define(start().dure, { undo: () => servers.clear() })
      await queue.work(
        async ({ data }) => {
          if (cause === 'failure' && data === 2)
            await sleep(300).then(() => Promise.reject(new Error('over quota')))
          await sleep(100_000)
          return servers.add(data).size
        },
        { concurrency: 3, attempts: 1, graceMs: 200_000, timeoutMs: cause === 'timeout' ? 300 : undefined },
      )
      await saga.work()
      const run = await saga.start(3, { id: 'a' })
      await sleep(500)
      if (cause === 'cancellation') await run.cancel()
      await expect(run.result({ waitMs: 110_000 })).rejects.toMatchObject({ code: 'undone' })
      await sleep(100_000)
      expect([...servers]).toEqual([])
    }),
)

test('results that are too large for the journal are read again on replay, until the saga continues as new', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure, store } = start()
    const queue = dure.queue<number, string>('pages')
    const saga = dure.saga('book', async (steps, lengths?: number[]) => {
      if (lengths !== undefined) return lengths
      const pages = await steps.jobs('render', queue, [999_000, 400_000, 5])
      await steps.sleep('dry', 1_000)
      return steps.continueAsNew(pages.map(({ length }) => length))
    })
    await using _sagas = await saga.work()
    await using _jobs = await queue.work(({ data }) => 'x'.repeat(data))
    expect(await (await saga.start(undefined, { id: 'a' })).result()).toEqual([999_000, 400_000, 5])
    await eventually(() => fanOutRows(store), [])
  }))

test('a deadline wins a race against jobs that no worker runs', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const saga = dure.saga('quote', (steps) =>
      steps.race('first', {
        jobs: () => steps.jobs('ask', define(dure).queue, [1]),
        late: () => steps.sleep('deadline', 5_000),
      }),
    )
    await using _sagas = await saga.work()
    expect(await (await saga.start(undefined, { id: 'a' })).result()).toEqual({ name: 'late' })
  }))

test.each([1, 2, 3, 4, 5, 6, 7, 8, 9, 10])(
  'each job is added once if the saga worker dies after its commit %i',
  (fatal) =>
    inVirtualTime(async ({ start }) => {
      const { queue, saga } = define(start().dure)
      const run = await saga.start(130, { id: 'a' })
      const ran: number[] = []
      await using _jobs = await queue.work(({ data }) => ran.push(data) && data, { concurrency: 200 })
      const doomed = start()
      const commit = doomed.store.commit.bind(doomed.store)
      let commits = 0
      await new Promise<void>((resolve) => {
        doomed.store.commit = async (...args) => {
          const result = await commit(...args)
          if (++commits !== fatal) return result
          doomed.kill()
          resolve()
          return hang()
        }
        void define(doomed.dure).saga.work()
      })
      await using _sagas = await saga.work()
      expect(await run.result({ waitMs: 60_000 })).toEqual(upTo(130))
      expect(ran).toHaveLength(130)
    }),
)

test.each<[RegExp, unknown, unknown]>([
  [/expected number/, [...upTo(100), 'last'], {}],
  [/pass an array/, new Set([1]), {}],
  [/100001 inputs/, upTo(100_001), {}],
  [/priority is 99/, [1], { priority: 99 }],
])('an invalid call throws %s and adds no job', (message, inputs, options) =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const queue = dure.queue('numbers', { schema: z.number() })
    const saga = dure.saga('bad', (steps) =>
      steps.jobs('add', queue, inputs as never, options as never).catch((error: Error) => error.message),
    )
    await using _sagas = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    expect(await run.result()).toMatch(message)
    expect([(await queue.count()).waiting, (await run.state())?.steps]).toEqual([0, []])
  }),
)
