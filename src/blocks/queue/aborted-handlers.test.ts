import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'

const ordered = { key: () => 'site', perKey: { concurrency: 1 } }

test.each([
  ['cancel', 'worker'],
  ['cancel', 'key'],
  ['cancel', 'debounce key'],
  ['timeout', 'worker'],
  ['timeout', 'key'],
  ['close', 'key'],
])('after a %s, the %s runs nothing else until the handler has returned', (cause, limit) =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number>('deploys', limit === 'key' ? ordered : {})
    const events: string[] = []
    const work = () =>
      queue.work(
        async () => {
          await sleep(events.push('start') === 1 ? 5_000 : 10)
          events.push('end')
        },
        {
          concurrency: limit === 'worker' ? 1 : 5,
          backoffMs: 0,
          timeoutMs: cause === 'timeout' ? 1_000 : undefined,
        },
      )
    const worker = await work()
    const options = limit === 'debounce key' ? { debounce: { key: 'a', delayMs: 0 } } : {}
    const { id } = await queue.add(1, options)
    await sleep(500)
    const next = await queue.add(2, options)
    if (cause === 'cancel') await queue.get(id).cancel()
    if (cause === 'close') await worker.close({ timeoutMs: 0 }).then(work)
    await next.result({ waitMs: 5_200 })
    expect(events.slice(0, 4)).toEqual(['start', 'end', 'start', 'end'])
  }),
)

test.each([
  ['the default grace period', undefined, 30_000],
  ['a longer grace period', 90_000, 90_000],
  ['the death of its worker', 90_000, 10_000],
])('a cancelled handler that hangs holds its key until %s', (end, graceMs, expectedMs) =>
  inVirtualTime(async ({ start, sleep }) => {
    const worker = start()
    await worker.dure
      .queue('deploys', ordered)
      .work(({ data }) => (data === 1 ? new Promise(() => {}) : undefined), { graceMs })
    const queue = start().dure.queue('deploys', ordered)
    const [first, next] = await queue.addMany([1, 2])
    await sleep(500)
    await queue.work(() => {})
    await queue.get(first!.id).cancel()
    await sleep(100)
    if (end.includes('death')) worker.kill()
    await expect(next!.result({ waitMs: expectedMs - 4_000 })).rejects.toMatchObject({ code: 'not-acquired' })
    await next!.result({ waitMs: 6_000 })
  }),
)

test('a cancelled remote job holds its key until its worker reports the end', () =>
  inVirtualTime(async ({ start }) => {
    const queue = start().dure.queue('deploys', ordered)
    await queue.addMany([1, 2])
    const [job] = await queue.remote.claim()
    await queue.get(job!.id).cancel()
    expect(await queue.remote.claim({ waitMs: 3_000 })).toEqual([])
    expect(await queue.remote.fail([{ ...job!, error: 'stopped' }])).toMatchObject([
      { code: 'job-cancelled' },
    ])
    expect(await queue.remote.claim({ waitMs: 100 })).toMatchObject([{ data: 2 }])
  }))

test('closing a client within its timeout does not free the key of a cancelled handler', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const queue = start().dure.queue<number>('deploys', ordered)
    const events: string[] = []
    await dure.queue('deploys', ordered).work(() => sleep(5_000).then(() => void events.push('first ends')))
    const [first] = await queue.addMany([1, 2])
    await sleep(500)
    await queue.get(first!.id).cancel()
    await using _other = await queue.work(() => void events.push('second starts'))
    await dure.close({ timeoutMs: 10_000 })
    await sleep(10_000)
    expect(events).toEqual(['first ends', 'second starts'])
  }))

test('a debounce key waits for every attempt that has timed out', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<string>('sync')
    const written: string[] = []
    await queue.work(
      async ({ data, attempt }) => {
        await sleep(data === 'old' ? [20_000, 2_000, 10][attempt - 1]! : 10)
        written.push(data)
      },
      { concurrency: 9, timeoutMs: 1_000, backoffMs: 0 },
    )
    for (const data of ['old', 'new'])
      await queue.add(data, { debounce: { key: 'a', delayMs: 100 } }).then(() => sleep(2_500))
    await sleep(25_000)
    expect(written).toEqual(['old', 'old', 'old', 'new'])
  }))

test('a schedule that skips overlaps waits for its cancelled handler', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue('reports')
    const ids: string[] = []
    await queue.work(({ id }) => sleep(ids.push(id) * 20_000), { concurrency: 9 })
    await queue.schedules.put('a', { everyMs: 5_000 }, 1, { overlap: 'skip' })
    await sleep(6_000)
    await queue.get(ids[0]!).cancel()
    await sleep(13_000)
    expect(ids).toHaveLength(1)
    await sleep(15_000)
    expect(ids).toHaveLength(2)
  }))
