import { expect, test } from 'vitest'
import { partRange } from '../../../src/blocks/queue/job-rows.ts'
import type { Dure } from '../../../src/entries/index.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { eventually } from '../waiting.ts'

const PATIENT = { timeoutMs: 30_000 }

/** The behaviour of `dure.limiter` that every engine must show. `clients` returns clients of one store. */
export function limiterSuite(clients: () => readonly [Dure, Dure]): void {
  test('a limiter allows exactly its count of simultaneous calls, across clients and transactions', async () => {
    const take = (dure: Dure, inTransaction: boolean) => {
      const limiter = dure.limiter('exact', { count: 100, perMs: 3_600_000 })
      return inTransaction
        ? dure.transact((tx) => limiter.take('a', { tx }), PATIENT)
        : limiter.take('a', PATIENT)
    }
    const answers = await Promise.all(
      Array.from({ length: 150 }, (_, i) => take(clients()[i % 2]!, i % 15 === 0)),
    )
    const allowed = answers.filter(({ isAllowed }) => isAllowed).map(({ remaining }) => remaining)
    expect(allowed.sort((left, right) => left - right)).toEqual(Array.from({ length: 100 }, (_, i) => i))
  })

  test('the allowance of an idle key returns, and its row expires', async () => {
    const [dure] = clients()
    const limiter = dure.limiter('brief', { count: 1, perMs: 100 })
    expect((await limiter.take('a')).isAllowed).toBe(true)
    await eventually(async () => (await dure.store.get(utf8('+limiter\0brief\0a'))).exists).toEqual(false)
    expect((await limiter.take('a')).isAllowed).toBe(true)
  })

  test('the workers of two clients share a quota, and run the jobs of a key once and in order', async () => {
    const ran: number[] = []
    const queueOf = (dure: Dure) =>
      dure.queue<number>('quota', { key: (n) => `k${n % 3}`, perKey: { concurrency: 1 } })
    const numbers = Array.from({ length: 12 }, (_, i) => i)
    const jobs = await queueOf(clients()[0]).addMany(numbers)
    const startMs = Date.now()
    await using workers = new AsyncDisposableStack()
    for (const dure of clients()) {
      const limiter = dure.limiter('quota', { count: 10, perMs: 300 })
      workers.use(
        await queueOf(dure).work(({ data }) => void ran.push(data), {
          limiter,
          cost: () => 3,
          concurrency: 2,
          attempts: 1,
        }),
      )
    }
    await Promise.all(jobs.map((job) => job.result()))
    expect(Date.now() - startMs).toBeGreaterThanOrEqual(900)
    expect(Object.groupBy(ran, (n) => n % 3)).toEqual(Object.groupBy(numbers, (n) => n % 3))
  })

  test.for([undefined, 'acme'])(
    'jobs with the key %s that wait for a quota obey expiry, cancel, pause and close',
    async (key) => {
      const [dure, other] = clients()
      const name = `quota-${key}`
      const [queue, limiter] = [
        other.queue<number>(name),
        dure.limiter(name, { count: 10, perMs: 3_600_000 }),
      ]
      const ran: number[] = []
      const work = () =>
        dure
          .queue<number>(name)
          .work(({ data }) => void ran.push(data), { limiter, cost: (data) => data, attempts: 1 })
      const counts = eventually(async () => ({
        claimed: (await Array.fromAsync(other.store.range(partRange(name, 'run')))).length,
        ...(await queue.count()),
      }))
      await limiter.take('jobs', { cost: 7 })
      await using first = await work()
      await expect((await queue.add(9, { key, expiresInMs: 300 })).result()).rejects.toMatchObject({
        code: 'job-expired',
      })
      const [large, small, last] = await queue.addMany([8, 3, 5], { key })
      await counts.toMatchObject({ claimed: 1, waiting: 3 })
      expect(await queue.get(large!.id).cancel()).toBe(true)
      await small!.result()
      await counts.toMatchObject({ claimed: 1, waiting: 1 })
      await queue.pause()
      await counts.toMatchObject({ claimed: 0, waiting: 1 })
      await queue.resume()
      await counts.toMatchObject({ claimed: 1, running: 0 })
      await first.close()
      expect(await queue.get(last!.id).state()).toMatchObject({ state: 'waiting', attempts: 0 })
      await using _second = await work()
      await counts.toMatchObject({ claimed: 1, running: 0 })
      await limiter.reset('jobs')
      await last!.result()
      expect(ran).toEqual([3, 5])
    },
  )

  test('a job whose cost can never fit, is invalid or throws is dead-lettered, and blocks no other', async () => {
    const [dure] = clients()
    const queue = dure.queue<{ tokens?: number } | null, string>('quota-refused')
    const limiter = dure.limiter('refused', { count: 10, perMs: 3_600_000 })
    const jobs = await queue.addMany([
      { tokens: 11 },
      { tokens: -1 },
      { tokens: 0.5 },
      {},
      null,
      { tokens: 10 },
    ])
    await using _worker = await queue.work(() => 'ran', {
      limiter,
      cost: (data) => data!.tokens!,
      attempts: 1,
    })
    expect(await Promise.all(jobs.map((job) => job.result().catch(String)))).toEqual(
      ['is 11, which can never fit', 'is -1', 'is 0.5', 'is undefined', 'TypeError', 'ran'].map((part) =>
        expect.stringContaining(part),
      ),
    )
    expect(await queue.count()).toMatchObject({ failed: 5 })
  })
}
