import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { listProjections } from '../../blocks/projection/inspect.ts'
import { inspectTopic } from '../../blocks/topic/inspect.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { KafkaEventLog } from './kafka-event-log.ts'
import { deployment, elapse, keyOf, upTo, within } from './testing/deployment.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date'] }))
afterEach(() => void vi.useRealTimers())

const leaderless = { state: 'degraded', error: expect.stringContaining('has no leader') }

describe('the outbox', () => {
  test('keeps relaying to the other partitions, reports the outage, and then catches up in order', async () => {
    const { start, setLeader, stored } = deployment()
    const { dure, commit, health, logger } = start()
    await elapse(100)
    setLeader(-1)
    for (let number = 0; number < 140; number += 2) {
      await commit(number, number + 1)
      await elapse(300)
      expect(stored()[1]!.at(-1)).toBe(number + 1)
      await elapse(700)
    }
    expect(await health('outbox')).toMatchObject(leaderless)
    expect(await within(100, dure.metrics())).toContain('dure_outbox_events{topic="orders"} 70')

    setLeader(1)
    await elapse(1_000)
    expect(stored()).toEqual([0, 1].map((odd) => upTo(70).map((half) => 2 * half + odd)))
    expect(await health('outbox')).toMatchObject({ state: 'running' })
    expect(logger.events()).toEqual(['retrying', 'recovered'])
    expect((await within(100, dure.store.get(utf8('+outbox\0orders\0partitions')))).exists).toBe(false)
  })

  test('does not report a recovery because another topic is relayed', async () => {
    const { start, setLeader } = deployment()
    const { dure, events, commit, health, logger } = start()
    const append = events.append.bind(events)
    events.append = async (topic, ...rest) => (topic === 'orders' ? append(topic, ...rest) : [])
    await elapse(100)
    setLeader(-1)
    await commit(0)
    await elapse(25_000)
    await within(
      100,
      dure.transact((tx) => tx.publish(dure.topic('other'), 1)),
    )
    await elapse(1_000)
    expect(await health('outbox')).toMatchObject(leaderless)
    setLeader(1)
    await elapse(1_000)
    expect(await health('outbox')).toMatchObject({ state: 'running' })
    expect(logger.events()).toEqual(['retrying', 'recovered'])
  })

  test.for(['closes', 'crashes'])('repeats nothing if its process %s during the outage', async (end) => {
    const { start, setLeader, stored } = deployment()
    const first = start()
    await elapse(100)
    setLeader(-1)
    for (const hundreds of upTo(12)) await first.commit(...upTo(100).map((number) => 100 * hundreds + number))
    await elapse(1_000)
    await within(3_000, end === 'closes' ? first.dure.close({ timeoutMs: 2_000 }) : first.kill())
    if (end === 'closes')
      expect(first.logger.entries).toMatchObject([{ event: 'outbox-not-drained', events: 600 }])

    const second = start()
    await second.commit(1_200, 1_201)
    await elapse(30_000)
    expect(stored().map(({ length }) => length)).toEqual([0, 601])
    setLeader(1)
    await elapse(1_000)
    expect(stored()).toEqual([0, 1].map((odd) => upTo(601).map((half) => 2 * half + odd)))
  })

  test.for([100, 400])(
    'close records the appends of the other partition, which take %i ms',
    async (delayMs) => {
      const { start, setLeader, stored } = deployment()
      const first = start()
      const append = first.events.append.bind(first.events)
      first.events.append = (...args) =>
        append(...args).then((places) => new Promise((resolve) => setTimeout(resolve, delayMs, places)))
      await elapse(100)
      const second = start()
      setLeader(-1)
      await first.commit(0)
      const closed = first.dure.close({ timeoutMs: 2_000 })
      const numbers = upTo(40).map((half) => 2 * half + 1)
      for (const number of numbers) {
        await second.commit(number)
        await elapse(50)
      }
      await within(100, closed)
      await elapse(5_000)
      expect(stored()).toEqual([[], numbers])
    },
  )

  test('continues from the position of an earlier release that has led during the outage', async () => {
    const { start, setLeader, stored } = deployment()
    const first = start()
    await elapse(100)
    setLeader(-1)
    await first.commit(0, 1, 2, 3)
    await elapse(1_000)
    await within(100, first.dure.store.put(utf8('+outbox\0orders'), utf8('2')))
    await first.kill()
    setLeader(1)
    start()
    await elapse(30_000)
    expect(stored()).toEqual([[2], [1, 3]])
  })

  test('resigns if it cannot reach one broker, because another process may', async () => {
    const { kafka, start } = deployment()
    const { dure, commit } = start()
    const campaigns = vi.spyOn(dure.store, 'commit')
    kafka.dead.add(1)
    await commit(0, 1)
    await elapse(10_000)
    campaigns.mockClear()
    await elapse(50_000)
    const keys = campaigns.mock.calls.flatMap(([{ operations }]) => operations.map(({ key }) => key))
    expect(keys.some((key) => Buffer.from(key).includes('+election'))).toBe(true)
  })
})

test('a process stays ready, and its lag can be inspected', async () => {
  const { start, setLeader } = deployment()
  const { dure, events, topic, total, commit } = start()
  await within(
    100,
    topic.subscribe('stuck', () => new Promise(() => {})),
  )
  await within(100, total().run())
  await elapse(1_000)
  setLeader(-1)
  await commit(0, 1)
  await elapse(25_000)
  expect(await within(100, dure.health())).toMatchObject({
    isHealthy: true,
    workers: [leaderless, leaderless, leaderless],
  })
  const unavailablePartitions = [0]
  const summary = await within(100, inspectTopic(dure.store, events, 'orders', { allowPartial: true }))
  expect(summary).toMatchObject({ events: 1, groups: [{ events: 1 }], unavailablePartitions })
  const projections = listProjections(dure.store, events)[Symbol.asyncIterator]()
  expect((await within(100, projections.next())).value).toMatchObject({ behind: 0, unavailablePartitions })
})

test('the lag metrics cover the other partitions, and the log names the omitted one', async () => {
  const { start, setLeader } = deployment()
  const { dure, topic, logger } = start()
  await within(
    1_000,
    (
      await within(
        100,
        topic.subscribe('group', () => {}),
      )
    ).close(),
  )
  await within(100, Promise.all([0, 1, 3].map((number) => topic.publish(number))))
  setLeader(-1)
  expect(await within(200, dure.metrics())).toMatch(/^dure_\w*lag\w*\{.*group="group".*\} 2$/m)
  expect(JSON.stringify(logger.entries)).toContain('the lag omits partition 0 of orders')
})

test('a member and a projection start beside a partition whose new leader lacks replicas', async () => {
  const { kafka, start, setLeader } = deployment()
  // Both partitions are then in one request.
  setLeader(2)
  const first = start()
  await within(100, first.total().run())
  await within(
    100,
    first.topic.subscribe('group', () => {}),
  )
  await first.commit(1_000, 1)
  await elapse(1_000)
  await within(3_000, first.dure.close())

  const { topic, total, health } = start()
  await within(100, topic.publish(2))
  kafka.partitions[0]!.isEndUnknown = true
  const handled: number[] = []
  await within(
    100,
    topic.subscribe('group', ({ data }) => void handled.push(data)),
  )
  await within(100, total().run())
  await within(100, topic.publish(3))
  const listings = vi.spyOn(KafkaEventLog.prototype, 'extent')
  await elapse(2_000)
  expect(listings.mock.calls.length).toBeLessThan(3)
  listings.mockRestore()
  expect(handled).toEqual([2, 3])
  expect((await within(100, total().get('all'))).value).toBe(1_004)
  expect(await health('projection')).toMatchObject(leaderless)
  const read = topic.read({ from: '0.0', follow: false })[Symbol.asyncIterator]()
  expect((await within(100, read.next())).value).toMatchObject({ data: 1 })

  kafka.partitions[0]!.isEndUnknown = false
  await elapse(6_000)
  expect((await within(100, total().get('all'))).value).toBe(1_006)
})

describe('consumers', () => {
  test('a member finishes the other partitions of a backlog that exceeds its buffer', async () => {
    const { start, setLeader } = deployment()
    const { dure } = start()
    const topic = dure.topic<[number, string]>('orders', { key: ([number]) => keyOf(number) })
    await within(1_000, Promise.all(upTo(80).map((number) => topic.publish([number, 'x'.repeat(500_000)]))))
    const handled: number[][] = [[], []]
    const gate = Promise.withResolvers<void>()
    await within(
      100,
      topic.subscribe('group', ({ data: [number] }) =>
        gate.promise.then(() => void handled[number % 2]!.push(number)),
      ),
    )
    await elapse(1_000)
    setLeader(-1)
    gate.resolve()
    await elapse(5_000)
    const expected = [0, 1].map((odd) => upTo(40).map((half) => 2 * half + odd))
    expect(handled[1]).toEqual(expected[1])
    expect(handled[0]!.length).toBeLessThan(40)
    setLeader(1)
    await elapse(5_000)
    expect(handled).toEqual(expected)
  })

  test('a member that takes over an unfinished key handles it and its new events without delay', async () => {
    const { start, setLeader } = deployment()
    const first = start()
    await within(100, first.topic.publish(1))
    await within(
      100,
      first.topic.subscribe('group', ({ data }) => (data === 1 ? new Promise(() => {}) : undefined), {
        concurrency: 2,
      }),
    )
    await within(100, first.topic.publish(0))
    await elapse(3_000)
    await first.kill()
    setLeader(-1)

    const { topic } = start()
    const handled: number[] = []
    await within(
      100,
      topic.subscribe('group', ({ data }) => void handled.push(data)),
    )
    await elapse(13_000)
    for (const number of [3, 5, 7]) {
      await within(100, topic.publish(number))
      await elapse(1_500)
      expect(handled.at(-1)).toBe(number)
    }
    setLeader(1)
    await elapse(2_000)
    expect(handled).toEqual([1, 3, 5, 7])
  })

  test('a member of an existing group starts at once, and a new group is refused with the cause', async () => {
    const { start, setLeader } = deployment()
    const { topic } = start()
    const handled: number[] = []
    const subscribe = (group: string) => topic.subscribe(group, ({ data }) => void handled.push(data))
    await within(1_000, (await within(100, subscribe('existing'))).close())
    await within(100, Promise.all([topic.publish(0), topic.publish(1)]))
    setLeader(-1)
    await within(100, subscribe('existing'))
    await elapse(2_000)
    expect(handled).toEqual([1])
    await expect(within(21_000, subscribe('new'))).rejects.toThrow('partition 0 has no leader')
    setLeader(1)
    await elapse(1_000)
    expect(handled).toEqual([1, 0])
  })

  test.for([true, false])(
    'read from a cursor returns the other partitions first (follow: %s)',
    async (follow) => {
      const { start, setLeader } = deployment()
      const { topic } = start()
      await within(100, Promise.all([topic.publish(0), topic.publish(1)]))
      setLeader(-1)
      const events = topic.read({ from: '0.0', follow })[Symbol.asyncIterator]()
      expect((await within(100, events.next())).value).toMatchObject({ data: 1 })
      const next = events.next()
      await elapse(5_000)
      setLeader(1)
      expect((await within(1_000, next)).value).toMatchObject({ data: 0, cursor: '1.1' })
      if (!follow) expect((await within(100, events.next())).done).toBe(true)
    },
  )
})

describe('a projection', () => {
  test('starts and keeps applying the other partitions, and later skips a duplicate in the missing one', async () => {
    const { kafka, start, setLeader } = deployment()
    const first = start()
    await within(100, first.total().run())
    await first.commit(1_000, 1)
    await elapse(1_000)
    await within(3_000, first.dure.close())
    setLeader(-1)

    const { topic, total, health, logger } = start()
    await within(100, total().run())
    const sum = async () => (await within(100, total().get('all'))).value
    for (let count = 1; count <= 120; count++) {
      await within(100, topic.publish(1))
      // The fake broker holds an empty fetch for its whole 500 ms.
      await elapse(600)
      expect(await sum()).toBe(1_001 + count)
    }
    expect(await health('projection')).toMatchObject(leaderless)

    const { records } = kafka.partitions[0]!
    records.push(records[0]!)
    setLeader(1)
    await within(100, topic.publish(2))
    // The projection checks the missing partition every 5 seconds.
    await elapse(6_000)
    expect(await sum()).toBe(1_123)
    expect(await health('projection')).toMatchObject({ state: 'running' })
    expect(logger.events()).toEqual(['retrying', 'recovered'])
  })

  test('does not switch to a new version that lacks a partition', async () => {
    const { start, setLeader } = deployment()
    const { total, commit, dure } = start()
    await within(100, total().run())
    await commit(1_000, 1)
    await elapse(1_000)
    setLeader(-1)
    await within(100, total(2).run())
    await elapse(60_000)
    expect((await within(100, total(1).get('all'))).value).toBe(1_001)
    await expect(total(2).get('all')).rejects.toMatchObject({ code: 'unavailable' })
    setLeader(1)
    await elapse(5_000)
    expect((await within(100, dure.keyspace('total-v2').get('all'))).value).toBe(1_001)
  })
})
