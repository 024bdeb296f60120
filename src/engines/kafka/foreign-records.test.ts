import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import type { PublishedEvent } from '../../blocks/topic/event.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { deployment, elapse, within } from './testing/deployment.ts'
import type { FakeKafka } from './testing/fake-kafka.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

/** Writes a record whose key is one byte. All bytes from 0x80 on have the same text. */
const write = (kafka: FakeKafka, keyByte: number | undefined, value: number): number =>
  kafka.partitions[0]!.records.push({
    topic: 'orders',
    value: Buffer.from(`${value}`),
    ...(keyByte !== undefined && { key: Buffer.from([keyByte]) }),
  })

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

test('readers and projections get the bytes of each key, and binary keys stay distinct', async () => {
  const { kafka, start } = deployment()
  const { dure, topic } = start()
  for (const keyByte of [0x61, undefined, 0x80, 0x81]) write(kafka, keyByte, 1)
  const expected = [utf8('a'), utf8(''), Uint8Array.of(0x80), Uint8Array.of(0x81)]
  const read = await within(1_000, all(topic.read({ follow: false })))
  expect(read.map(({ keyBytes }) => keyBytes)).toEqual(expected)
  expect(read.map(({ key }) => key)).toEqual(['a', '', '\ufffd0x80', '\ufffd0x81'])
  expect(Object.keys(read[2]!)).toEqual(['id', 'key', 'data', 'cursor', 'publishedAtMs', 'headers'])
  const projected: unknown[] = []
  const handle = ({ keyBytes }: PublishedEvent<number>): void => void projected.push(keyBytes)
  await within(1_000, dure.projection('keys', { from: topic, version: 1, handle }).run())
  await elapse(2_000)
  expect(projected).toEqual(expected)
})

test('a binary key and a binary header are forwarded with their bytes', async () => {
  const { kafka, start } = deployment()
  const [key, signature] = [Buffer.of(0, 200), Buffer.of(0x80, 0x81)]
  const headers = new Map([[Buffer.from('signature'), signature]])
  kafka.partitions[0]!.records.push({ topic: 'orders', key, value: Buffer.from('1'), headers })
  const { dure, topic } = start()
  const [event] = await within(1_000, all(topic.read({ follow: false })))
  await within(1_000, dure.topic('orders', { key: () => event!.key }).publish(2, { headers: event!.headers }))
  const forwarded = kafka.partitions.flatMap(({ records }) => records).find(({ value }) => `${value}` === '2')
  expect(forwarded!.key).toEqual(key)
  expect([...forwarded!.headers!].at(-1)).toEqual([Buffer.from('signature'), signature])
})

test('a failing binary key delays only itself, and keeps its bytes in a dead letter and a replay', async () => {
  const { kafka, start } = deployment()
  const { topic } = start()
  for (const [value, keyByte] of [0x80, 0x81, 0x80, 0x81].entries()) write(kafka, keyByte, value)
  const seen: string[] = []
  let isFixed = false
  const subscribing = topic.subscribe(
    'group',
    ({ keyBytes, data }) => {
      if (data === 0 && !isFixed) throw new Error('not yet')
      seen.push(`${keyBytes[0]}:${data}`)
    },
    { attempts: 2, backoffMs: 10_000 },
  )
  await within(1_000, subscribing)
  await elapse(2_000)
  expect(seen).toEqual(['129:1', '129:3'])
  await elapse(20_000)
  const [letter] = await within(100, all(topic.deadLetters('group')))
  expect(letter!.keyBytes).toEqual(Uint8Array.of(0x80))
  isFixed = true
  await within(100, letter!.replay({ data: 9 }))
  await elapse(5_000)
  expect(seen.slice(2)).toEqual(['128:2', '128:9'])
})

test('the next member continues a failing binary key in order, and repeats no other', async () => {
  const { kafka, start } = deployment()
  for (const [value, keyByte] of [0x80, 0x81, 0x80].entries()) write(kafka, keyByte, value)
  const fail = ({ data }: PublishedEvent<number>): unknown =>
    data === 0 && Promise.reject(new Error('not yet'))
  const first = await within(1_000, start().topic.subscribe('group', fail, { backoffMs: 10_000 }))
  await elapse(3_000)
  await within(5_000, first.close())
  expect(await within(2_000, start().topic.groups())).toMatchObject([{ events: 2 }])
  write(kafka, 0x80, 3)
  const seen: number[] = []
  const { topic } = start()
  const subscribing = topic.subscribe('group', ({ data }) => seen.push(data), { concurrency: 4 })
  await within(1_000, subscribing)
  await elapse(20_000)
  expect(seen).toEqual([0, 2, 3])
  expect(await within(2_000, topic.groups())).toMatchObject([{ events: 0 }])
})

test('the headers of a record can be forwarded from a read, a projection, a group, a dead letter and its replay', async () => {
  const { kafka, start } = deployment()
  const { dure, topic, logger } = start()
  const given = { traceparent: 'a', ce_id: 'b', 'content-type': 'text/csv', tenant: 'acme' }
  const headers = new Map(
    Object.entries(given).map(([name, value]) => [Buffer.from(name), Buffer.from(value)]),
  )
  kafka.partitions[0]!.records.push({ topic: 'orders', value: Buffer.from('1'), headers })
  const received: Pick<PublishedEvent<number>, 'headers'>[] = await within(
    1_000,
    all(topic.read({ follow: false })),
  )
  const handle = (event: PublishedEvent<number>): void => void received.push(event)
  const projection = await within(1_000, dure.projection('all', { from: topic, version: 1, handle }).run())
  const fail = (event: PublishedEvent<number>): Promise<void> => {
    handle(event)
    return Promise.reject(new Error('not yet'))
  }
  const group = await within(1_000, topic.subscribe('group', fail, { attempts: 1 }))
  await elapse(2_000)
  const [letter] = await within(100, all(topic.deadLetters('group')))
  received.push(letter!)
  await within(100, letter!.replay())
  await elapse(5_000)
  await within(5_000, Promise.all([group.close(), projection.close()]))
  expect(received.map(({ headers }) => headers)).toEqual(Array(5).fill(given))

  for (const { headers } of received) await within(1_000, topic.publish(2, { headers }))
  await expect(topic.publish(3, { headers: { ...letter!.headers } })).rejects.toThrow(
    'pass event.headers itself',
  )
  const [, ...forwarded] = await within(1_000, all(topic.read({ follow: false })))
  expect(forwarded.map(({ headers }) => headers)).toEqual(Array(5).fill({ tenant: 'acme' }))
  expect(logger.entries.filter(({ event }) => event === 'header-reserved')).toHaveLength(1)
})
