import { expect, test } from 'vitest'
import { partRange } from '../../../src/blocks/queue/job-rows.ts'
import type { Dure } from '../../../src/entries/index.ts'
import { text } from '../../../src/foundation/bytes.ts'
import { eventually } from '../waiting.ts'

const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at)

const outcomeRows = ({ store }: Dure, queue: string) =>
  Array.fromAsync(store.range(partRange(queue, 'end'), { withExpiry: true }))

/** Jobs that end together share rows, and no reader can tell. `clients` returns clients of one store. */
export function outcomePageSuite(clients: () => readonly [Dure, Dure]): void {
  test('jobs that succeed together share rows, and each has its result, state and place in lists', async () => {
    const [dure, other] = clients()
    const queue = dure.queue<number, string>('paged')
    // Every tenth result is too large for a page.
    const resultOf = (number: number): string => `${number} 서울\n`.repeat(number % 10 === 0 ? 100 : 1)
    const jobs = await queue.addMany(numbers(60))
    const results = Promise.all(jobs.map((job) => job.result()))
    const watched = Array.fromAsync(queue.get(jobs[1]!.id).watch())
    await using _ = await other
      .queue<number, string>('paged')
      .work(({ data }) => resultOf(data), { concurrency: 20 })
    expect(await results).toEqual(numbers(60).map(resultOf))
    expect((await watched).at(-1)).toMatchObject({ state: 'done', result: resultOf(1) })
    expect((await outcomeRows(dure, 'paged')).length).toBeLessThan(40)

    const listed = await Array.fromAsync(queue.list({ state: 'done' }))
    expect(listed.map(({ id, result }) => [id, result])).toEqual(jobs.map(({ id }, at) => [id, resultOf(at)]))
    expect(await Array.fromAsync(queue.list({ after: listed[24]!.cursor }))).toEqual(listed.slice(25))
    for (const { cursor: _cursor, ...job } of listed) expect(await queue.get(job.id).state()).toEqual(job)
    expect(await queue.get(jobs[7]!.id).result()).toBe(resultOf(7))
    expect(await queue.get(jobs[7]!.id).cancel()).toBe(false)
    expect(await queue.get(`${jobs[7]!.id.slice(0, 13)}00000000`).state()).toBeUndefined()
  })

  test('cleared jobs share rows, and their callers learn of the cancellation', async () => {
    const [dure, other] = clients()
    const queue = dure.queue<number>('paged-clear')
    const jobs = await queue.addMany(numbers(200))
    const codes = jobs.slice(60, 90).map((job) => job.result().catch(({ code }) => code))
    expect(await other.queue('paged-clear').clear()).toBe(200)
    expect(new Set(await Promise.all(codes))).toEqual(new Set(['job-cancelled']))
    expect((await outcomeRows(dure, 'paged-clear')).length).toBeLessThan(40)
    const listed = await Array.fromAsync(queue.list({ state: 'cancelled' }))
    expect(listed.map(({ id }) => id)).toEqual(jobs.map(({ id }) => id))
    for (const { id } of jobs.filter((_, at) => at % 9 === 0))
      expect(await queue.get(id).state()).toMatchObject({ id, error: 'the queue was cleared' })
    await eventually(
      async () => (await queue.purge({ olderThanMs: 0 })) && outcomeRows(dure, 'paged-clear'),
    ).toEqual([])
  })

  test("purges and erasures take a key's outcomes out of shared rows, which keep their expiry", async () => {
    const [dure, other] = clients()
    const key = (number: number): string => `page-owner-${number % 4}`
    const queue = dure.queue<number>('paged-keys', { key, keepMs: 600_000 })
    await queue.addMany(numbers(48))
    await queue.clear()
    expect((await outcomeRows(dure, 'paged-keys')).length).toBeLessThan(48)
    const purges = [queue.purge({ key: key(0) }), other.queue('paged-keys').purge({ key: key(1) })]
    expect(await Promise.all(purges)).toEqual([0, 1].map(() => ({ jobs: 12, kept: [] })))
    expect(await dure.erase({ key: key(2) })).toMatchObject({ jobs: 12 })
    expect((await Array.fromAsync(queue.list())).map((job) => job.key)).toEqual(numbers(12).map(() => key(3)))
    for (const { value, ttlMs } of await outcomeRows(dure, 'paged-keys')) {
      expect(text(value)).not.toMatch(/page-owner-[012]/)
      // etcd rounds up by a sixteenth, but not once for each purge.
      expect(ttlMs).toBeLessThan(740_000)
    }
  })
}
