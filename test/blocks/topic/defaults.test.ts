import { expect, test, vi } from 'vitest'
import { z } from 'zod'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { Event } from '../../../src/blocks/topic/event.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'
import { internal } from '../../../src/foundation/internal.ts'
import type { Trouble } from '../../../src/foundation/trouble.ts'
import { DAY, fail, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'

const aborted = ({ signal }: Event<unknown>) =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))

test('an outage of 20 seconds keeps the events of a key in order', async () => {
  const { dure } = await start()
  const upAtMs = Date.now() + 20_000
  const applied: string[] = []
  const consents = dure.topic<string>('consents', { key: () => 'alice' })
  await consents.subscribe('crm', ({ data }) => (Date.now() < upAtMs ? fail('503') : applied.push(data)))
  for (const consent of ['given', 'withdrawn']) await consents.publish(consent)
  await dure.advance(2 * MINUTE)
  expect(applied).toEqual(['given', 'withdrawn'])
  expect(await consents.groups()).toMatchObject([{ events: 0, failing: 0, deadLetters: 0 }])
})

test('an event with timeoutMs survives a dependency that hangs for two minutes', async () => {
  const { dure } = await start()
  const upAtMs = Date.now() + 2 * MINUTE
  const topic = dure.topic('orders')
  await topic.subscribe('bank', (event) => Date.now() < upAtMs && aborted(event), { timeoutMs: 30_000 })
  await topic.publish(1)
  await dure.advance(5 * MINUTE)
  expect(await topic.groups()).toMatchObject([{ events: 0, deadLetters: 0 }])
})

test('an event that always fails is dead-lettered after 23 hours, and is logged only a few times', async () => {
  const { dure, logged } = await start()
  const topic = dure.topic('orders')
  const troubles: Trouble[] = []
  await topic.subscribe('bank', () => fail(), { onTrouble: (trouble) => troubles.push(trouble) })
  await topic.publish(1)
  const startMs = Date.now()
  await dure.advance(DAY)
  const [letter] = await Array.fromAsync(topic.deadLetters('bank'))
  expect((letter!.failedAtMs - startMs) / HOUR).toBeCloseTo(23)
  expect(logged('event-failed').length).toBeLessThan(8)
  expect(troubles.map(({ kind }) => kind)).toEqual(['failing', 'dead-letter'])
})

test('time without a member does not use up the retries', async () => {
  const { dure } = await start()
  const topic = dure.topic('orders')
  await topic.publish(1)
  for (const _ of range(3)) {
    const member = await topic.subscribe('bank', () => fail(), { retryForMs: HOUR })
    await dure.advance(10 * MINUTE)
    await member.close()
    await dure.advance(3 * HOUR)
  }
  expect(await topic.groups()).toMatchObject([{ failing: 1, deadLetters: 0 }])
})

test('a snooze starts the time of the retries again', async () => {
  const { dure } = await start()
  const topic = dure.topic('orders')
  const snoozeAtMs = Date.now() + 30 * MINUTE
  let hasSnoozed = false
  const onError = () => (!hasSnoozed && (hasSnoozed = Date.now() > snoozeAtMs) ? { snoozeMs: 1 } : 'retry')
  await topic.subscribe('bank', () => fail(), { retryForMs: HOUR, onError })
  await topic.publish(1)
  await dure.advance(89 * MINUTE)
  expect(await topic.groups()).toMatchObject([{ deadLetters: 0 }])
  await dure.advance(10 * MINUTE)
  expect(await topic.groups()).toMatchObject([{ deadLetters: 1 }])
})

test('members that come and go without delivering an event do not start its time again', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start({ logger: recordingLogger() })
    const consumers = dure[internal].remoteConsumers
    for (const number of range(3)) await dure.topic('orders').publish(number)
    const poll = { limit: 1, waitMs: 1_000, leaseMs: 30_000 }
    for (const _ of range(60)) {
      for (const { receipt } of await consumers.receive('orders', 'g', { retryForMs: 3 * MINUTE }, poll))
        await consumers.receipts('orders', 'g').fail(receipt, { message: '503' }, {})
      await sleep(5_000)
    }
    expect(await dure.topic('orders').groups()).toMatchObject([{ deadLetters: 3 }])
  }))

test('data that is not JSON is dead-lettered at once, and data that the schema rejects is retried', async () => {
  const { dure } = await start()
  const schema = z.string().transform((text) => JSON.parse(text) as unknown)
  const topic = dure.topic('orders', { schema })
  await topic.subscribe('bank', () => {})
  const events = ['{', '1', '"{"'].map((data) => ({ id: data, key: data, timeMs: 0, data: utf8(data) }))
  await topic[internal].log.append('orders', events)
  await dure.advance(HOUR)
  expect(await Array.fromAsync(topic.deadLetters('bank'))).toMatchObject([{ id: '{', attempts: 1 }])
  expect(await Array.fromAsync(topic.failingEvents('bank'))).toMatchObject([{ id: '1' }, { id: '"{"' }])
})

test('outageMs is refused with advice', async () => {
  const { dure } = await start()
  const subscribing = dure.topic('orders').subscribe('bank', () => {}, { outageMs: 0 } as never)
  await expect(subscribing).rejects.toThrow('no circuit breaker')
})

test('after an hour, other keys use the place of a hung handler, which keeps its key and its result', async () => {
  const { dure, logged } = await start()
  const topic = dure.topic<string>('orders', { key: (data) => data[0]! })
  const started: string[] = []
  const call = Promise.withResolvers<void>()
  await topic.subscribe('bank', ({ data }) => started.push(data) === 1 && call.promise)
  for (const data of ['a1', 'a2', 'b1']) await topic.publish(data)
  await dure.advance(16 * MINUTE)
  expect((await dure.health()).workers).toMatchObject([{ state: 'degraded' }])
  expect([started, logged('handler-hangs').length]).toEqual([['a1'], 1])
  await dure.advance(45 * MINUTE)
  expect(started).toEqual(['a1', 'b1'])
  call.resolve()
  await dure.advance(MINUTE)
  expect(started).toEqual(['a1', 'b1', 'a2'])
  expect((await dure.health()).workers).toMatchObject([{ state: 'running' }])
})

test('the default timeout aborts only the signal of its own event, and the third ends the retries', async () => {
  const { dure } = await start()
  const topic = dure.topic<string>('orders', { key: () => 'same' })
  const next = vi.fn(({ signal }: Event<string>) => signal.aborted)
  await topic.subscribe('bank', (event) => (event.data === 'hangs' ? aborted(event) : next(event)))
  for (const data of ['hangs', 'next']) await topic.publish(data)
  await dure.advance(4 * HOUR)
  expect(await Array.fromAsync(topic.deadLetters('bank'))).toMatchObject([
    { data: 'hangs', attempts: 3, errorDetails: { code: 'timeout' } },
  ])
  expect(next).toHaveReturnedWith(false)
})

test('timeoutMs: Infinity never aborts the signal', async () => {
  const { dure } = await start()
  const topic = dure.topic('orders')
  const call = Promise.withResolvers<void>()
  const handle = vi.fn((event: Event<unknown>) => Promise.race([aborted(event), call.promise]))
  await topic.subscribe('bank', handle, {
    timeoutMs: Infinity,
  })
  await topic.publish(1)
  await dure.advance(2 * HOUR)
  call.resolve()
  await dure.advance(MINUTE)
  expect(handle).toHaveBeenCalledOnce()
  expect(await topic.groups()).toMatchObject([{ events: 0, deadLetters: 0 }])
})
