import { expect, test } from 'vitest'
import * as z from 'zod'
import { text, utf8 } from '../../foundation/bytes.ts'
import { ReferenceEventLog } from '../../ports/event-log/testing/reference-event-log.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'

test('removal leaves only the row with the end offset, and spares a topic with a similar name', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const keys = async () =>
      (await Array.fromAsync(store.range(prefixRange(utf8('+'))))).map(({ key }) => text(key))
    const fill = async (name: string, count: number) => {
      const topic = dure.topic(name, { schema: z.number() })
      for (let i = 0; i < count; i++) await topic.publish(i, { idempotencyKey: `${i}` })
      await using _member = await topic.subscribe('g', () => Promise.reject(new Error('no')), { attempts: 1 })
      await sleep(1_000)
      return topic
    }
    await fill('orders-old', 2)
    const before = await keys()
    expect(await (await fill('orders', 140)).remove()).toBe(true)
    expect(await keys()).toEqual([...before, '+topic\0orders\0' + '0000000000000140'].sort())
  }))

test('the topic of an event store is not removed', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    await dure
      .eventStore('carts', { initial: 0, evolve: (sum: number, n: number) => sum + n })
      .decide('a', () => [1])
    await expect(dure.topic('carts').remove()).rejects.toThrow('event store')
    expect(await Array.fromAsync(dure.topic('carts').read({ follow: false }))).toHaveLength(1)
  }))

test('in an external log the records are deleted, and a client without that log refuses', () =>
  inVirtualTime(async ({ start }) => {
    const events = Object.assign(new ReferenceEventLog({ partitions: 3 }), {
      [Symbol.asyncDispose]: async () => {},
    })
    const topic = start({ events }).dure.topic('t')
    await topic.publish(1)
    await (await topic.subscribe('g', () => {})).close()
    await expect(start().dure.topic('t').remove()).rejects.toThrow('--kafka')
    expect(await topic.remove()).toBe(true)
    expect([await topic.groups(), await Array.fromAsync(topic.read({ follow: false }))]).toEqual([[], []])
  }))
