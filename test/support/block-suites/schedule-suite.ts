import { expect, test } from 'vitest'
import type { Dure } from '../../../src/entries/index.ts'
import { eventually } from '../waiting.ts'
import { EMPTY } from './queue-suite.ts'

/** The behaviour of stored schedules that every engine must show. `clients` returns clients of one store. */
export function scheduleSuite(clients: () => readonly [Dure, Dure]): void {
  test('a schedule that two clients put and fire runs each occurrence once', async () => {
    const queues = clients().map((dure) => dure.queue<string>('ticks'))
    const times: number[] = []
    await using workers = new AsyncDisposableStack()
    for (const queue of queues)
      workers.use(await queue.work(({ id }) => void times.push(Date.parse(id.split('/')[1]!))))
    await Promise.all(
      queues.map(({ schedules }) => schedules.put('tick', { everyMs: 100 }, 'a', { catchUp: 'all' })),
    )
    await eventually(() => times.length > 3).toEqual(true)
    const { schedules } = queues[0]!
    await schedules.pause('tick')
    await eventually(() => queues[0]!.count()).toMatchObject(EMPTY)
    const length = (await schedules.get('tick'))!.fired
    expect(times.toSorted()).toEqual(Array.from({ length }, (_, i) => Math.min(...times) + 100 * i))
    expect([await schedules.delete('tick'), await schedules.delete('tick')]).toEqual([true, false])
  })

  test('schedules that are put in transactions and fall due together each add their job', async () => {
    const [dure, other] = clients()
    const { schedules } = dure.queue<string>('digests', { key: (user) => user })
    const users = Array.from({ length: 80 }, (_, i) => `user-${100 + i}`)
    // This expression has one occurrence.
    const when = { cron: `${new Date(Date.now() + 2_000).toISOString().slice(0, 19)}` }
    for (const half of [users.slice(0, 40), users.slice(40)])
      await dure.transact((tx) => Promise.all(half.map((user) => schedules.put(user, when, user, { tx }))))
    const stored = await Array.fromAsync(schedules.list())
    expect(stored.map(({ id }) => id)).toEqual(users)
    const keys: string[] = []
    await using _worker = await other
      .queue('digests')
      .work(({ key }) => void keys.push(key!), { concurrency: 40 })
    // On a busy machine the occurrence may have passed before a put.
    await eventually(() => keys.toSorted()).toEqual(stored.filter(({ nextAt }) => nextAt).map(({ id }) => id))
  })
}
