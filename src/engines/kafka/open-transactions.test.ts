import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { deployment, elapse, upTo, within } from './testing/deployment.ts'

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

test('a transaction that is larger than a fetch delays nothing, and is fetched once', async () => {
  const { kafka, total, publish, lag, warnings } = await running()
  kafka.fetchRecordsMax = 10
  kafka.begin(0, ...upTo(100))
  await within(1_000, Promise.all(upTo(20).map(() => total.upTo('end'))))
  await elapse(70_000)
  expect([(await lag()).events, await warnings()]).toEqual([0, [undefined, undefined]])
  await publish(2)
  expect([(await lag()).events, kafka.uncommittedReads]).toEqual([1, 101])
})

test('offsets that a call has no time to fetch count as committed, until later calls have', async () => {
  const { kafka, start } = deployment()
  const { events } = start()
  const withheld = async () => (await within(5_000, events.extent('orders', { findWithheld: true }))).withheld
  Object.assign(kafka, { fetchRecordsMax: 1, latencyMs: 300 })
  kafka.begin(0, ...upTo(10))
  expect(await withheld()).toMatchObject({ end: [10, 0], count: 3 })
  expect(await withheld()).toBeUndefined()
})

test('a scan starts again after a partition was truncated', async () => {
  const { kafka, publish, lag } = await running()
  kafka.begin(0, 100, 200)
  expect((await lag()).events).toBe(0)
  kafka.elect(0, 1)
  await publish(2)
  expect((await lag()).events).toBe(1)
})

test('looking for withheld events adds no round trip without a transaction', async () => {
  const { kafka, events } = await running()
  kafka.latencyMs = 300
  await within(1_000, events.extent('orders', { findWithheld: true }))
})
