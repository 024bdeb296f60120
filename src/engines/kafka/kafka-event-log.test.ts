import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { text, utf8 } from '../../foundation/bytes.ts'
import type { LogEvent, ReadLogOptions } from '../../ports/event-log/event-log.ts'
import { KafkaEventLog } from './kafka-event-log.ts'
import type { KafkaOptions } from './options.ts'
import { FakeKafka } from './testing/fake-kafka.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }))
afterEach(() => void vi.useRealTimers())

const elapse = (durationMs: number) => vi.advanceTimersByTimeAsync(durationMs)
/** A key for each of two partitions. */
const KEYS = ['a', 'o-2']
const eventIn = (partition: number, value: string) => ({
  id: value,
  key: KEYS[partition]!,
  timeMs: 0,
  data: utf8(value),
})

function start(leaders: readonly number[], options?: Partial<KafkaOptions>) {
  const kafka = new FakeKafka(...leaders)
  const log = new KafkaEventLog(kafka.driver, { brokers: ['fake:3', 'fake:1'], ...options })
  /** Resolves to the places, or to the error. */
  const append = async (withinMs: number, ...events: ReturnType<typeof eventIn>[]) => {
    let result: unknown = 'pending'
    const settle = (value: unknown): void => void (result = value)
    log.append('orders', events).then(settle, settle)
    for (let ms = 0; ms < withinMs && result === 'pending'; ms += 10) await elapse(10)
    return result
  }
  const follow = (read?: Partial<ReadLogOptions>) => {
    const events: LogEvent[] = []
    const run = async () => {
      for await (const batch of log.read('orders', { from: [], ...read })) events.push(...batch)
    }
    return {
      events,
      values: () => events.map(({ data }) => text(data)),
      ended: run().catch((error: unknown) => error),
    }
  }
  const produce = (partition: number, value: string, headers?: Map<Buffer, Buffer>): void =>
    void kafka.partitions[partition]!.records.push({
      topic: 'orders',
      value: Buffer.from(value),
      ...(headers && { headers }),
    })
  return { kafka, log, append, follow, produce }
}

describe('publishing', () => {
  test('a leader change of one of two partitions fails nothing and duplicates nothing', async () => {
    const { kafka, append } = start([1, 1])
    await append(100, eventIn(0, '1'))
    kafka.partitions[0]!.leader = 2
    expect(await append(100, eventIn(0, '2'), eventIn(1, '3'))).toEqual([
      { partition: 0, offset: 1 },
      { partition: 1, offset: 0 },
    ])
    expect(kafka.values).toEqual([['1', '2'], ['3']])
  })

  test.each(['disconnect', 'NOT_LEADER_OR_FOLLOWER', 'REQUEST_TIMED_OUT'])(
    'a batch that was stored before %s appears once',
    async (error) => {
      const { kafka, append } = start([1, 1])
      kafka.faults.push({ error, isStored: true })
      expect(await append(100, eventIn(0, '1'), eventIn(0, '2'))).toMatchObject([
        { offset: 0 },
        { offset: 1 },
      ])
      expect(kafka.values).toEqual([['1', '2'], []])
    },
  )

  test.each([
    [['NOT_ENOUGH_REPLICAS', 'TOPIC_AUTHORIZATION_FAILED'], 'forbidden', 'failed'],
    [['MESSAGE_TOO_LARGE'], 'invalid', 'failed'],
    [['disconnect', 'TOPIC_AUTHORIZATION_FAILED'], 'forbidden', 'unknown'],
    [['NOT_LEADER_OR_FOLLOWER', 'MESSAGE_TOO_LARGE'], 'unavailable', 'unknown'],
    [['UNKNOWN_SERVER_ERROR'], 'unavailable', 'unknown'],
  ])('after %j the error is %s, with the outcome %s', async (errors, code, outcome) => {
    const { kafka, append } = start([1, 1])
    kafka.faults.push(...errors.map((error) => ({ error })))
    expect(await append(1_000, eventIn(0, '1'))).toMatchObject({ code, outcome })
  })

  test('the batch after an unknown outcome is not mistaken for its repetition', async () => {
    const { kafka, append } = start([1, 1])
    kafka.faults.push({ error: 'UNKNOWN_SERVER_ERROR', isStored: true })
    await append(100, eventIn(0, '1'))
    await append(100, eventIn(0, '2'))
    expect(kafka.values).toEqual([['1', '2'], []])
  })

  test('a broker that has forgotten the producer accepts its next event', async () => {
    const { kafka, append } = start([1, 1])
    await append(100, eventIn(0, '1'))
    kafka.partitions[0]!.producers.clear()
    expect(await append(100, eventIn(0, '2'))).toMatchObject([{ offset: 1 }])
  })

  test('a partition without a leader delays only its own events, and the error counts the others', async () => {
    const { kafka, log, append } = start([-1, 1])
    const waiting = log.append('orders', [eventIn(0, '1'), eventIn(1, '2')]).catch((error: unknown) => error)
    expect(await append(50, eventIn(1, '3'))).toMatchObject([{ offset: 1 }])
    expect(await append(21_000, eventIn(0, '4'))).toMatchObject({ code: 'unavailable', outcome: 'failed' })
    expect(await waiting).toMatchObject({
      outcome: 'unknown',
      message: expect.stringContaining('only 1 of 2'),
    })
    expect(kafka.values).toEqual([[], ['2', '3']])
  })

  test('a connection that times out is retried', async () => {
    const { kafka, append } = start([1, 1], { brokers: ['fake:1'] })
    kafka.dead.add(1)
    setTimeout(() => kafka.dead.clear(), 4_000)
    expect(await append(6_000, eventIn(0, '1'))).toHaveLength(1)
  })

  test('a dead first broker delays only the first request, and briefly', async () => {
    const { kafka, append } = start([1, 1])
    kafka.dead.add(3)
    expect(await append(300, eventIn(0, '1'))).toHaveLength(1)
    await elapse(6_000)
    expect(await append(10, eventIn(0, '2'))).toHaveLength(1)
  })
})

describe('reading', () => {
  test('continues after a leader change, and in added partitions', async () => {
    const { kafka, follow, produce } = start([1, 1])
    const reader = follow()
    await elapse(100)
    kafka.partitions[0]!.leader = 2
    kafka.addPartition(3)
    for (const partition of [0, 1, 2]) produce(partition, `${partition}`)
    await elapse(1_100)
    expect(reader.values().sort()).toEqual(['0', '1', '2'])
  })

  test('continues beside a partition without a leader, and reports that partition', async () => {
    const { kafka, follow, produce } = start([-1, 1])
    const outages: unknown[] = []
    const [reporting, plain] = [follow({ onOutage: (error) => outages.push(error) }), follow()]
    await elapse(21_000)
    produce(1, '1')
    await elapse(600)
    const error = { code: 'unavailable', message: expect.stringContaining('partition 0 has no leader') }
    expect([reporting.values(), outages, await plain.ended]).toMatchObject([['1'], [error], error])
    produce(0, '2')
    kafka.partitions[0]!.leader = 2
    await elapse(600)
    expect([reporting.values(), outages]).toMatchObject([
      ['1', '2'],
      [error, undefined],
    ])
  })

  test('a partition without a leader does not look empty', async () => {
    const extent = start([-1, 1])
      .log.extent('orders')
      .catch((error: unknown) => error)
    await elapse(21_000)
    expect(await extent).toMatchObject({ code: 'unavailable' })
  })

  test('a forbidden topic does not look empty', async () => {
    const { kafka, log, follow } = start([1])
    kafka.topicError = 'TOPIC_AUTHORIZATION_FAILED'
    const calls = [
      log.extent('orders'),
      log.trim('orders', [1]),
      log.retention('orders'),
      follow({ to: [1] }).ended,
    ]
    const results = Promise.all(calls.map((call) => call.catch((error: unknown) => error)))
    await elapse(100)
    expect(await results).toMatchObject(calls.map(() => ({ code: 'forbidden' })))
  })

  test("only another program's records have headers", async () => {
    const { append, follow, produce } = start([1])
    await append(100, eventIn(0, '1'))
    produce(0, '2', new Map([[Buffer.from('ce_type'), Buffer.from('paid')]]))
    const { events } = follow()
    await elapse(100)
    expect(events.map(({ headers }) => headers)).toEqual([undefined, { ce_type: 'paid' }])
  })

  const large =
    '{"id":9007199254740993,"safe":9007199254740991,"real":0.12345678901234567,"text":"\\" 9007199254740993"}'
  const quoted = large.replace(':9007199254740993', ':"9007199254740993"')
  test.each([
    [undefined, quoted],
    ['string', quoted],
    ['number', large],
  ] as const)(
    'with largeIntegers %s, a 64-bit integer is exact unless numbers are asked for',
    async (largeIntegers, value) => {
      const { follow, produce } = start([1], largeIntegers && { largeIntegers })
      for (const each of [large, 'not JSON: 9007199254740993']) produce(0, each)
      const reader = follow()
      await elapse(100)
      expect(reader.values()).toEqual([value, 'not JSON: 9007199254740993'])
    },
  )

  test('retains no events that it has returned', async () => {
    setFlagsFromString('--expose-gc')
    const { log, produce } = start([1])
    const returned: WeakRef<object>[] = []
    produce(0, '0')
    const read = async () => {
      for await (const [event] of log.read('orders', { from: [], signal: new AbortController().signal }))
        if (returned.push(new WeakRef(event!)) < 20) produce(0, '0')
    }
    void read()
    await elapse(100)
    runInNewContext('gc')()
    expect(returned[5]!.deref()).toBeUndefined()
  })
})

test('closing the log ends its readers and its retries, and refuses appends', async () => {
  const { log, append, follow } = start([-1, 1])
  const reader = follow()
  const retrying = log.append('orders', [eventIn(0, '1')]).catch((error: unknown) => error)
  await elapse(100)
  await log[Symbol.asyncDispose]()
  await elapse(600)
  expect([await reader.ended, await retrying, await append(10, eventIn(1, '2'))]).toMatchObject(
    Array(3).fill({ code: 'closed' }),
  )
})
