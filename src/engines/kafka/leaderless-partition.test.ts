import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { Dure } from '../../app/dure.ts'
import type { BlockRuntime } from '../../blocks/core/block-context.ts'
import { recordingLogger } from '../../blocks/core/testing/recording-logger.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { Simulation } from '../../runtime/simulated/simulation.ts'
import { KafkaEventLog } from './kafka-event-log.ts'
import { FakeKafka } from './testing/fake-kafka.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date'] }))
afterEach(() => void vi.useRealTimers())

const elapse = (durationMs: number) => vi.advanceTimersByTimeAsync(durationMs)
/** Even numbers go to partition 0, and odd ones to partition 1. */
const keyOf = (number: number): string => ['a', 'o-2'][number % 2]!
const upTo = (count: number): number[] => [...Array(count).keys()]

/** Resolves like `work`, which must settle within the given time. */
async function within<Result>(limitMs: number, work: Promise<Result>): Promise<Result> {
  let isSettled = false
  const settle = (): void => void (isSettled = true)
  work.then(settle, settle)
  for (let ms = 0; ms < limitMs && !isSettled; ms += 10) await elapse(10)
  expect(isSettled, `settled within ${limitMs} ms`).toBe(true)
  return work
}

/** Processes that share a store, and a Kafka topic whose two partitions are on different brokers. */
function deployment() {
  const kafka = new FakeKafka(1, 2)
  const timer: BlockRuntime['timer'] = (delayMs, fire) => {
    const id = setTimeout(fire, delayMs)
    return { cancel: () => clearTimeout(id) }
  }
  const clock = { monotonicMs: () => performance.now(), wallMs: () => Date.now() }
  const model = new ReferenceModel({ nowMs: clock.monotonicMs, timer })
  let runtime!: BlockRuntime
  new Simulation({ seed: 1 })
    .spawn('test')
    .startNow(({ random }) => void (runtime = { clock, timer, random }))

  function start() {
    const logger = recordingLogger()
    const store = new ReferenceStore(model)
    const events = new KafkaEventLog(kafka.driver, { brokers: ['fake:3'] })
    const dure = new Dure(store, runtime, { events, logger })
    const topic = dure.topic<number>('orders', { key: keyOf })
    return {
      dure,
      topic,
      logger,
      commit: (...numbers: number[]) =>
        within(
          100,
          dure.transact((tx) => {
            for (const number of numbers) tx.publish(topic, number)
          }),
        ),
      health: async (kind: string) =>
        (await within(100, dure.health())).workers.find((worker) => worker.kind === kind),
      total: (version = 1) =>
        dure.projection<number, number>('total', {
          from: topic,
          version,
          handle: async ({ data }, view) => view.put('all', ((await view.get('all')).value ?? 0) + data),
        }),
      async kill(): Promise<void> {
        store.abandon()
        await events[Symbol.asyncDispose]()
      },
    }
  }
  const setLeader = (leader: number): void => void (kafka.partitions[0]!.leader = leader)
  return { kafka, start, setLeader, stored: () => kafka.values.map((values) => values.map(Number)) }
}

const leaderless = { state: 'retrying', error: expect.stringContaining('has no leader') }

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

  test.for(['closes', 'crashes'])('repeats nothing if its process %s during the outage', async (end) => {
    const { start, setLeader, stored } = deployment()
    const first = start()
    await elapse(100)
    setLeader(-1)
    for (const hundreds of upTo(12)) await first.commit(...upTo(100).map((number) => 100 * hundreds + number))
    await elapse(1_000)
    await within(3_000, end === 'closes' ? first.dure.close() : first.kill())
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

describe('consumers', () => {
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
    await within(6_000, topic.publish(2))
    await elapse(1_000)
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
    expect((await within(100, total(2).get('all'))).value).toBe(1_001)
    setLeader(1)
    await elapse(5_000)
    expect((await within(100, dure.keyspace('total-v2').get('all'))).value).toBe(1_001)
  })
})
