import { expect, test } from 'vitest'
import type { Dure, Job, Queue } from '../../../src/entries/index.ts'
import { eventually, waitMs } from '../waiting.ts'

const LARGE = 'd'.repeat(999_000)
const LARGE_RESULT = 'r'.repeat(999_000)
const NONE = { done: 0, failed: 0, cancelled: 0, expired: 0 }
const newest = <Data, Result>(queue: Queue<Data, Result>) =>
  Array.fromAsync(queue.list({ newestFirst: true }))
const fail = (): never => {
  throw new Error('no')
}

/** The history of jobs, as every engine must keep it. `clients` returns clients of one store. */
export function jobHistorySuite(clients: () => readonly [Dure, Dure]): void {
  /** A queue with history, and the same queue as a process without its options sees it. */
  const open = <Data, Result = void>(name: string, history: true | { count: number } = true) => {
    const [producer, dure] = clients()
    const queue = producer.queue<Data, Result>(`history-${name}`, { history })
    return { dure, queue, plain: dure.queue<Data, Result>(queue.name) }
  }

  test('jobs are listed newest first, page by page, however they have ended', async () => {
    const { queue, plain } = open<string, string>('order')
    await using _worker = await plain.work(({ data }) => (data === 'failed' ? fail() : data))
    const ids: string[] = []
    for (const data of ['done', 'cancelled', 'failed', 'expired', 'done']) {
      if (data === 'expired') await queue.pause()
      const expiry = data === 'expired' ? { expiresInMs: 1 } : {}
      const job = await queue.add(data, {
        attempts: 1,
        delayMs: data === 'cancelled' ? 60_000 : 0,
        ...expiry,
      })
      if (data === 'cancelled') await plain.get(job.id).cancel()
      await job.result({ waitMs }).catch(() => undefined)
      await queue.resume()
      ids.unshift(job.id)
    }
    const all = await newest(plain)
    expect(all.map(({ id, state, data }) => [id, state === data])).toEqual(ids.map((id) => [id, true]))
    const rest = await Array.fromAsync(plain.list({ newestFirst: true, after: all[1]!.cursor, limit: 2 }))
    expect(rest).toEqual(all.slice(2, 4))
    expect(await Array.fromAsync(plain.list({ newestFirst: true, state: 'done' }))).toEqual([all[0], all[4]])
    expect(await plain.countEnded()).toEqual({ done: 2, failed: 1, cancelled: 1, expired: 1 })
    expect(await plain.purge({ olderThanMs: 0 })).toEqual({ jobs: 5, kept: [] })
    expect([await newest(queue), await queue.countEnded()]).toEqual([[], NONE])
  })

  test.each([
    'returns',
    'confirms',
    'confirms and returns',
    'fails',
    'is cancelled',
    'is remote',
    'is attached',
  ])('a job with the largest data and result keeps both if it %s', async (how) => {
    const { dure, queue, plain } = open<string, string>(`large-${how.replaceAll(' ', '-')}`)
    // An idempotency key also needs a copy of the result.
    const { id } = await queue.add(LARGE, {
      attempts: 1,
      ...(how !== 'is attached' && { idempotencyKey: 'a' }),
    })
    const result = LARGE_RESULT
    const handle = async (job: Job<string>): Promise<string> => {
      if (how === 'confirms') await dure.transact((tx) => tx.confirm(job, { result }))
      if (how === 'confirms and returns') await dure.transact((tx) => tx.confirm(job))
      return how === 'fails' ? fail() : result
    }
    await using _worker = how.startsWith('is') ? undefined : await plain.work(handle)
    if (how === 'is cancelled') await plain.get(id).cancel()
    else if (how.startsWith('is')) {
      const success = { id, token: (await plain.remote.claim({ waitMs }))[0]!.token, result }
      if (how === 'is remote') await plain.remote.complete([success])
      else await plain.remote.attach(success).then((claim) => dure.transact((tx) => tx.confirm(claim)))
    }
    const hasResult = how !== 'fails' && how !== 'is cancelled'
    const sizes = async () =>
      (await newest(plain)).map((job) => [job.endedAtMs !== undefined, job.data?.length, job.result?.length])
    await eventually(sizes).toEqual([[true, LARGE.length, hasResult ? result.length : undefined]])
  })

  test('a batch confirms jobs whose data exceeds a commit', async () => {
    const { dure, queue, plain } = open<string>('batch')
    await queue.addMany(Array.from({ length: 60 }, () => 'x'.repeat(60_000)))
    await using _worker = await plain.workMany(
      (jobs) =>
        dure.transact((tx) => {
          for (const job of jobs) tx.confirm(job)
        }),
      { size: 60, waitMs: 500 },
    )
    const complete = async () =>
      (await newest(queue)).filter(({ state, data, runs }) => state === 'done' && data && runs === 1).length
    await eventually(complete).toEqual(60)
  })

  test('only the newest `count` records stay, and a recent result outlives its record', async () => {
    const { queue, plain } = open<number, number>('count', { count: 5 })
    const added = await queue.addMany(Array.from({ length: 40 }, (_, at) => at))
    await using _worker = await plain.work(({ data }) => data)
    await eventually(async () => (await newest(queue)).map(({ result }) => result)).toEqual([
      39, 38, 37, 36, 35,
    ])
    expect(await queue.get(added[0]!.id).result()).toBe(0)
  })
}
