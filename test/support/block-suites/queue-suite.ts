import { expect, test } from 'vitest'
import type { Dure, PerKey } from '../../../src/entries/index.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { eventually, waitMs } from '../waiting.ts'
import { outcomePageSuite } from './outcome-page-suite.ts'

export type Hook = readonly [tenant: string, number: number]

export const hooksOf = (tenant: string, length: number): Hook[] =>
  Array.from({ length }, (_, i) => [tenant, i])
export const keyed = (perKey?: PerKey) => ({ key: ([tenant]: Hook) => tenant, perKey })
export const EMPTY = { waiting: 0, delayed: 0, running: 0, failed: 0 } as const

/** A gate that opens when it is disposed, so that a failed assertion does not leave handlers blocked. */
export function latch() {
  const { promise, resolve } = Promise.withResolvers<void>()
  return { opened: promise, open: resolve, [Symbol.dispose]: resolve }
}

/** The behaviour of keys, results and dead letters that every engine must show. `clients` returns clients of one store. */
export function queueSuite(clients: () => readonly [Dure, Dure]): void {
  outcomePageSuite(clients)

  test('the concurrency limit of a key is reached, and not exceeded, across workers', async () => {
    const queues = clients().map((dure) => dure.queue<Hook>('limit', keyed({ concurrency: 2 })))
    const running = { a: 0, b: 0 }
    let peak = 0
    await using workers = new AsyncDisposableStack()
    using gate = latch()
    const handler = async ({ key }: { readonly key?: string }) => {
      peak = Math.max(peak, ++running[key as 'a' | 'b'])
      await gate.opened
      await new Promise((resolve) => setTimeout(resolve, 2))
      running[key as 'a' | 'b']--
    }
    await queues[0]!.addMany([...hooksOf('a', 10), ...hooksOf('b', 10)])
    for (const queue of queues) workers.use(await queue.work(handler, { concurrency: 3 }))
    await eventually(() => running).toEqual({ a: 2, b: 2 })
    expect(await queues[1]!.count()).toMatchObject({ waiting: 16, running: 4 })
    gate.open()
    await eventually(() => queues[1]!.count()).toMatchObject(EMPTY)
    expect(peak).toBe(2)
  })

  test('with concurrency 1, the jobs of a key run in order, also across a retry', async () => {
    const queues = clients().map((dure) => dure.queue<Hook>('order', keyed({ concurrency: 1 })))
    const order: Record<string, number[]> = { a: [], b: [] }
    const handler = ({ data: [tenant, n], attempt }: { readonly data: Hook; readonly attempt: number }) => {
      order[tenant]!.push(n)
      if (tenant === 'a' && n === 2 && attempt === 1) throw new Error('502')
    }
    await using workers = new AsyncDisposableStack()
    for (const queue of queues) workers.use(await queue.work(handler, { concurrency: 4 }))
    await queues[0]!.addMany([...hooksOf('a', 5), ...hooksOf('b', 5)])
    await eventually(() => order).toEqual({ a: [0, 1, 2, 2, 3, 4], b: [0, 1, 2, 3, 4] })
  })

  test('keys are served in round-robin order', async () => {
    const [producer, dure] = clients()
    for (const hooks of [hooksOf('a', 4), hooksOf('b', 2), hooksOf('c', 3)])
      await producer.queue<Hook>('turns').addMany(hooks, { key: hooks[0]![0] })
    const order: string[] = []
    await using _worker = await dure.queue<Hook>('turns').work(({ data }) => void order.push(data.join('')))
    await eventually(() => order.join(' ')).toEqual('a0 b0 c0 a1 b1 c1 a2 c2 a3')
  })

  test('the rate limit of a key is shared by the workers, and does not delay another key', async () => {
    const queues = clients().map((dure) => dure.queue<Hook, number>('rate', keyed({ perSecond: 10 })))
    const jobs = await queues[0]!.addMany([...hooksOf('a', 6), ['b', 0]])
    const fromMs = Date.now()
    await using workers = new AsyncDisposableStack()
    for (const queue of queues) workers.use(await queue.work(() => Date.now(), { concurrency: 5 }))
    const times = await Promise.all(jobs.map((job) => job.result({ waitMs })))
    const other = times.pop()!
    // A busy machine only makes jobs later.
    for (const [n, atMs] of times.sort().entries()) expect(atMs - fromMs).toBeGreaterThanOrEqual(99 * n)
    expect(other).toBeLessThan(times.at(-1)!)
  })

  test('with concurrency 1, the sagas of a key run in order, and receive messages while they wait', async () => {
    const order: string[] = []
    await using workers = new AsyncDisposableStack()
    const sagas = clients().map((dure) =>
      dure.saga(
        'keyed',
        async (steps, [tenant, n]: Hook) => {
          await steps.step('begin', () => void order.push(`${tenant}${n}`))
          return steps.receive<number>('go')
        },
        keyed({ concurrency: 1 }),
      ),
    )
    const runs = []
    for (const hook of hooksOf('a', 4)) runs.push(await sagas[0]!.start(hook, { id: hook.join('') }))
    await runs[3]!.send('go', 3)
    for (const saga of sagas) workers.use(await saga.work({ concurrency: 4 }))
    for (const [n, run] of runs.slice(0, 3).entries()) {
      await eventually(() => order.length > n).toEqual(true)
      await run.send('go', n)
    }
    expect(await Promise.all(runs.map((run) => run.result({ waitMs })))).toEqual([0, 1, 2, 3])
    expect(order).toEqual(['a0', 'a1', 'a2', 'a3'])
  })

  test('a keyed job that is confirmed in a transaction frees its slot, and can add the next one', async () => {
    const [dure] = clients()
    const queue = dure.queue<Hook>('chain', keyed({ concurrency: 1 }))
    const order: number[] = []
    await queue.addMany(hooksOf('a', 2))
    await using _worker = await queue.work(
      (job) => {
        const [tenant, n] = job.data
        order.push(n)
        return dure.transact((tx) => {
          tx.confirm(job)
          if (n < 2) for (const next of [2 * n + 2, 2 * n + 3]) tx.add(queue, [tenant, next])
        })
      },
      { concurrency: 4 },
    )
    await eventually(() => order).toEqual([0, 1, 2, 3, 4, 5])
  })

  test('with keepMs 0, finished jobs leave no rows', async () => {
    const [dure] = clients()
    const queue = dure.queue<number, number>('forget', { keepMs: 0 })
    const [job] = await queue.addMany([1, 2, 3, 4])
    await using _worker = await queue.work(async (job) => {
      if (job.data % 2 === 0) await dure.transact((tx) => tx.confirm(job))
      return job.data
    })
    await eventually(async () => {
      const keys: string[] = []
      for await (const { key } of dure.store.range(prefixRange(utf8('+queue\0forget\0'))))
        keys.push(text(key))
      return keys
    }).toEqual([expect.stringContaining('\0consumer\0')])
    await expect(job!.result()).rejects.toMatchObject({ code: 'invalid' })
  })

  test('dead letters are paged, and replayed and discarded in bulk while a worker fails them again', async () => {
    const [operator, dure] = clients()
    const queue = operator.queue<Hook>('dead', { key: ([tenant]) => tenant || undefined })
    const jobs = await queue.addMany([...hooksOf('a', 30), ...hooksOf('', 30)])
    let calls = 0
    const fail = () => Promise.reject(new Error(`failure ${++calls}`))
    await using _worker = await dure.queue('dead').work(fail, { attempts: 1, concurrency: 20 })
    await eventually(() => queue.count()).toMatchObject({ ...EMPTY, failed: 60 })
    const ids = jobs.map(({ id }) => id).sort()
    const page = await Array.fromAsync(queue.deadLetters({ after: ids[9], limit: 5 }))
    expect(page.map(({ id }) => id)).toEqual(ids.slice(10, 15))
    expect(await queue.replayDeadLetters()).toBe(60)
    await eventually(async () => [calls, await queue.count()]).toMatchObject([120, { ...EMPTY, failed: 60 }])
    expect(await queue.discardDeadLetters()).toBe(60)
    expect(await queue.count()).toMatchObject(EMPTY)
  })
}
