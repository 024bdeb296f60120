import type { RecordsBatch } from '@platformatic/kafka'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { deployment, elapse, within } from './testing/deployment.ts'
import { committedRuns } from './withheld-events.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

async function running() {
  const { kafka, start } = deployment()
  const app = start()
  const seen: number[] = []
  const total = app.total()
  const subscribing = app.topic.subscribe('group', ({ data }) => void seen.push(data))
  await within(1_000, Promise.all([subscribing, total.run()]))
  await within(5_000, total.upTo('end'))
  return {
    ...app,
    kafka,
    seen,
    total,
    publish: (number: number) => within(1_000, app.topic.publish(number)),
    lag: async () => (await within(2_000, app.topic.groups()))[0]!,
    warnings: async () => [(await app.health('group'))?.warning, (await app.health('projection'))?.warning],
    logged: () => app.logger.entries.filter(({ event }) => event === 'events-withheld'),
  }
}

test.each([
  ['commit', [100, 2]],
  ['abort', [2]],
] as const)(
  'events behind a long transaction are reported and awaited until its %s',
  async (outcome, all) => {
    const { kafka, dure, seen, total, publish, lag, warnings, logged } = await running()
    const end = kafka.begin(0, 100)
    await publish(2)
    expect(await lag()).toMatchObject({ events: 1, oldestAtMs: expect.any(Number) })
    await expect(within(3_000, total.upTo('end', { waitMs: 2_000 }))).rejects.toThrow(
      'open Kafka transaction',
    )
    const reached = total.upTo('end')
    expect(await warnings()).toEqual([undefined, undefined])
    await elapse(70_000)
    expect(await warnings()).toEqual(Array(2).fill(expect.stringContaining('partition 0 of orders')))
    expect((await within(100, dure.health())).isHealthy).toBe(true)
    expect([seen, logged().length]).toEqual([[], 1])

    end(outcome)
    await within(2_000, reached)
    expect((await within(100, total.get('all'))).value).toBe(outcome === 'commit' ? 102 : 2)
    await within(2_000, total.upTo('end'))
    await elapse(2_000)
    expect([seen, (await lag()).events, await warnings()]).toEqual([all, 0, [undefined, undefined]])
  },
)

test('a long transaction with no committed event behind it delays nothing', async () => {
  const { kafka, total, lag, warnings } = await running()
  const end = kafka.begin(0, 100)
  kafka.begin(0, 200)('abort')
  await elapse(70_000)
  await within(1_000, total.upTo('end'))
  expect([(await lag()).events, await warnings()]).toEqual([0, [undefined, undefined]])
  kafka.begin(0, 300, 400)('commit')
  expect((await lag()).events).toBe(2)
  end('abort')
  await within(2_000, total.upTo('end'))
  expect((await within(100, total.get('all'))).value).toBe(700)
})

test('short transactions that overlap without a pause are no stall', async () => {
  const { kafka, publish, warnings, logged } = await running()
  let end = kafka.begin(0, 100)
  for (let round = 0; round < 10; round++) {
    await publish(2)
    await elapse(10_000)
    expect(await warnings()).toEqual([undefined, undefined])
    const next = kafka.begin(0, 100)
    end('commit')
    end = next
  }
  expect(logged()).toEqual([])
})

test('a group that starts at the end receives a transaction that commits later', async () => {
  const { kafka, topic, publish } = await running()
  await publish(2)
  const end = kafka.begin(0, 100)
  const seen: number[] = []
  await within(
    1_000,
    topic.subscribe('late', ({ data }) => void seen.push(data), { from: 'now' }),
  )
  end('commit')
  await elapse(5_000)
  expect(seen).toEqual([100])
  expect(await within(2_000, topic.groups())).toMatchObject([{ events: 0 }, { events: 0 }])
})

test('offsets beyond the fetched batches count as committed', () => {
  const open = {
    firstOffset: 5n,
    lastOffsetDelta: 1,
    attributes: 1 << 4,
    maxTimestamp: 7n,
    records: [{}, {}],
  }
  expect(committedRuns([open as RecordsBatch], { partition: 0, from: 5, to: 10 })).toEqual([
    { partition: 0, end: 10, count: 3, timeMs: 7 },
  ])
})
