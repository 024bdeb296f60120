import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { z } from 'zod'
import { deployment, elapse, upTo, within } from '../../../engines/kafka/testing/deployment.ts'
import { text } from '../../../foundation/bytes.ts'
import type { SubscribeOptions } from '../subscribe-options.ts'

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance', 'Date'] }))
afterEach(() => void vi.useRealTimers())

const never = (): Promise<never> => new Promise(() => {})
const sleep = (delayMs: number) => new Promise<void>((resolve) => setTimeout(resolve, delayMs))

/** A topic on Kafka with `count` events, whose `decode` or schema first awaits `ask`. */
async function topicThatAsks(count: number, ask: (data: number) => unknown, place = 'decode') {
  const { start } = deployment()
  const producer = start().dure.topic<number>('orders')
  await within(5_000, Promise.all(upTo(count).map((number) => producer.publish(number))))
  const read = async (data: unknown): Promise<number> => {
    await ask(Number(data))
    return Number(data)
  }
  const validate = async (data: unknown) => ({ value: await read(data) })
  const { dure, logger } = start()
  const topic = dure.topic<number>(
    'orders',
    place === 'decode'
      ? { decode: (bytes) => read(text(bytes)) }
      : { schema: { '~standard': { version: 1, vendor: 'test', validate } } },
  )
  const attempts: number[] = []
  return {
    topic,
    logger,
    /** The number of the attempt in which each event was handled. */
    attempts,
    deadLetters: () => within(100, Array.fromAsync(producer.deadLetters('g'))),
    subscribe(options?: SubscribeOptions<number>, handlerMs = 0) {
      const handle = async ({ attempt }: { attempt: number }): Promise<void> => {
        await sleep(handlerMs)
        attempts.push(attempt)
      }
      return within(1_000, topic.subscribe('g', handle, options))
    },
  }
}

test.each(['decode', 'schema'])('a %s that hangs once is repeated', async (place) => {
  const ask = vi.fn().mockImplementationOnce(never)
  const { subscribe, attempts, logger } = await topicThatAsks(20, ask, place)
  await subscribe({ timeoutMs: 1_000, graceMs: 500 })
  await elapse(5_000)
  expect(attempts.toSorted()).toEqual([...Array(19).fill(1), 2])
  expect(logger.entries).toMatchObject([{ message: expect.stringContaining('timeoutMs of 1000 ms') }])
})

test('an event whose decoder always hangs is dead-lettered', async () => {
  const { subscribe, attempts, deadLetters } = await topicThatAsks(3, (data) => data === 0 && never())
  await subscribe({ timeoutMs: 1_000, graceMs: 0, attempts: 2 })
  await elapse(40_000)
  expect(attempts).toEqual([1, 1])
  expect(await deadLetters()).toMatchObject([{ data: 0, attempts: 2, errorDetails: { code: 'timeout' } }])
})

test.each([
  { decodeMs: 900, options: { graceMs: 0, attempts: 1 }, attempt: 1 },
  { decodeMs: 5_000, options: { attempts: 1 }, attempt: 1 },
  { decodeMs: 5_000, options: { graceMs: 0, attempts: 1 }, attempt: 1 },
  { decodeMs: 5_000, options: { graceMs: 0, attempts: 3, backoffMs: 10 }, attempt: 3 },
  { decodeMs: 1_200, options: { graceMs: 0 }, attempt: 2 },
])(
  'a decoder that takes $decodeMs ms leaves the handler its timeoutMs',
  async ({ decodeMs, options, attempt }) => {
    const { subscribe, attempts } = await topicThatAsks(1, () => sleep(decodeMs))
    await subscribe({ timeoutMs: 1_000, ...options }, 900)
    await elapse(10_000)
    expect(attempts).toEqual([attempt])
  },
)

test.each([
  ['decode', 'fails'],
  ['schema', 'fails'],
  ['decode', 'hangs'],
])('no event is dead-lettered while the registry of a %s %s', async (place, how) => {
  let isDown = true
  const ask = () =>
    isDown && (how === 'hangs' ? never() : Promise.reject(new Error('503 from the key service')))
  const { subscribe, attempts, deadLetters } = await topicThatAsks(30, ask, place)
  await subscribe({ timeoutMs: 100, graceMs: 0 })
  await elapse(60_000)
  isDown = false
  await elapse(150_000)
  expect(await deadLetters()).toEqual([])
  expect(attempts).toHaveLength(30)
})

test('every error of a decoder is retried as often as attempts allows', async () => {
  const faults = [
    () => JSON.parse('{'),
    () => Buffer.alloc(2).readInt32BE(1),
    () => z.string().parse(1),
    () => Promise.reject(Object.assign(new Error('Schema 7 not found'), { status: 404 })),
  ]
  const { subscribe, deadLetters } = await topicThatAsks(40, (data) => faults[data % faults.length]!())
  await subscribe({ attempts: 5 })
  await elapse(16_000)
  expect((await deadLetters()).map(({ attempts }) => attempts)).toEqual(Array(40).fill(5))
})

test('onError gets the error of a decoder with the unvalidated data, and can dead-letter the event at once', async () => {
  const cause = new SyntaxError('unknown magic byte')
  const { subscribe, deadLetters } = await topicThatAsks(1, () => Promise.reject(cause))
  const onError = vi.fn(() => 'dead-letter' as const)
  await subscribe({ onError })
  await elapse(2_000)
  expect(onError.mock.calls).toMatchObject([
    [
      { code: 'corrupt', cause },
      { data: 0, attempt: 1 },
    ],
  ])
  expect(await deadLetters()).toMatchObject([{ attempts: 1 }])
})

test('a shutdown stops waiting for a decoder, and uses no attempt', async () => {
  const ask = vi.fn().mockImplementationOnce(never)
  const { subscribe, attempts } = await topicThatAsks(1, ask)
  const member = await subscribe({ attempts: 1 })
  await elapse(2_000)
  expect(ask).toHaveBeenCalledOnce()
  await within(2_000, member.close({ timeoutMs: 100 }))
  await subscribe({ attempts: 1 })
  await elapse(3_000)
  expect(attempts).toEqual([1])
})

test('the signal of a reader ends its wait for a decoder', async () => {
  const ask = vi.fn(never)
  const { topic } = await topicThatAsks(1, ask)
  const stop = new AbortController()
  const events = Array.fromAsync(topic.read({ signal: stop.signal }))
  await elapse(1_000)
  expect(ask).toHaveBeenCalledOnce()
  stop.abort()
  expect(await within(100, events)).toEqual([])
})
