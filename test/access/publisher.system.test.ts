import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import * as z from 'zod'
import { encodeBatch } from '../../src/blocks/topic/stored-log/batch.ts'
import { utf8 } from '../../src/foundation/bytes.ts'
import { DureError } from '../../src/foundation/errors.ts'
import { ReferenceEventLog } from '../../src/ports/event-log/testing/reference-event-log.ts'
import type { Operation } from '../../src/ports/key-value/key-value-store.ts'
import { numberedKey } from '../../src/ports/key-value/numbered-key.ts'
import { prefixRange } from '../../src/ports/key-value/prefix-range.ts'
import { absent } from '../../src/ports/key-value/version.ts'
import { type SecuredNode, startSecuredNode } from '../support/servers/secured-node.ts'

let node: SecuredNode
beforeAll(async () => {
  node = await startSecuredNode()
})
afterAll(() => node.stop())

const eventsOf = async (topic: string): Promise<unknown[]> =>
  (await Array.fromAsync(node.admin.topic(topic).read({ follow: false }))).map(({ data }) => data)

/** A group that has handled the events before `offset`, and is not running. */
async function groupAt(topic: string, offset: number): Promise<void> {
  const operations = Array.from({ length: 16 }, (_, slot): Operation => {
    const key = utf8(`+group\0${topic}\0billing\0progress\0position\0${String(slot).padStart(2, '0')}`)
    return { kind: 'put', key, value: utf8(String(offset)) }
  })
  await node.admin.store.commit({ operations })
}

test.each([
  ['publisher:orders', 'orders'],
  ['publisher:orders', '+orders'],
  ['publisher:*', 'orders'],
  ['publisher:*', '+orders'],
])('%s can only append events to the sequence %s', async (role, name) => {
  const { dure, token } = await node.user([role])
  const { store } = dure
  const sequence = utf8(`+topic\0${name}\0`)
  const [key, range] = [numberedKey(sequence, 1), prefixRange(sequence)]
  const value = encodeBatch([{ id: 'a', key: 'a', timeMs: 1, data: utf8('1') }])
  const append = { kind: 'append', key: sequence, value } as const
  const commit = (operation: Operation) => store.commit({ operations: [operation] })
  expect(await commit(append)).toMatchObject({ committed: true })
  await using lease = await dure.lease({ ttlMs: 10_000 })
  const attempts = {
    get: () => store.get(key),
    getMany: () => store.getMany!([key]),
    range: () => Array.fromAsync(store.range(range)),
    reverseRange: () => Array.fromAsync(store.range(range, { reverse: true, limit: 1 })),
    watch: () => store.watch(range).ready,
    read: () => Array.fromAsync(dure.topic('orders').read({ follow: false })),
    deadLetters: () => Array.fromAsync(dure.topic('orders').deadLetters('billing')),
    compare: () => store.commit({ comparisons: [{ key, version: absent }], operations: [append] }),
    compareRange: () => store.commit({ ranges: [{ ...range, rows: [] }], operations: [append] }),
    put: () => store.put(key, value),
    delete: () => store.delete(key),
    trim: () => dure.topic('orders').trim({ olderThanMs: 0 }),
    skipOutbox: () => store.put(utf8('+outbox\0orders'), utf8('99')),
    appendWithTtl: () => commit({ ...append, ttlMs: 1_000 }),
    appendWithLease: () => commit({ ...append, lease }),
    appendWithGap: () => commit({ ...append, count: 2 }),
    appendMalformed: () => commit({ ...append, value: utf8('[1]\n') }),
    appendBeside: () => commit({ ...append, key: utf8(`+topic\0${name}\x000`) }),
  }
  for (const [what, attempt] of Object.entries(attempts))
    await expect(attempt(), what).rejects.toMatchObject({ code: 'forbidden' })
  const paths = ['range', 'watch', 'keys/orders'].map((path) => `${path}?keyspace=%2Btopic`)
  for (const path of [
    ...paths,
    'contents?kind=topics',
    'dashboard',
    'dashboard/list?kind=topics',
    'backup',
  ]) {
    const response = await fetch(`${node.web}/v1/${path}`, { headers: { authorization: `Bearer ${token}` } })
    expect([path, ((await response.json()) as { code: string }).code]).toEqual([
      path,
      path.includes('keyspace') ? 'invalid' : 'forbidden',
    ])
  }
})

describe('a publisher', () => {
  test('publishes with a schema, keepMs, idempotency keys and transactions', async () => {
    const name = 'news'
    const { dure } = await node.user([`publisher:${name}`])
    const news = dure.topic(name, { schema: z.number(), keepMs: 3_600_000 })
    const cursors = async () => {
      const found: string[] = []
      for (const number of [1, 2, 3]) {
        found.push((await news.publish(number, { idempotencyKey: `k${number}` })).cursor)
        await dure.transact(
          (tx) => {
            tx.publish(news, 0)
            tx.publish(news, 0)
          },
          { idempotencyKey: `t${number}` },
        )
      }
      return found
    }
    expect([await cursors(), await cursors()]).toEqual([0, 1].map(() => ['1', '4', '7']))
    expect(await eventsOf(name)).toEqual([1, 0, 0, 2, 0, 0, 3, 0, 0])
    await expect.poll(async () => (await node.admin.store.get(utf8(`+published\0${name}`))).exists).toBe(true)
    // For an event that was trimmed, the cursor is the start of the topic.
    await node.admin.topic(name).trim({ upTo: '4' })
    expect(await cursors()).toEqual(['4', '4', '7'])
  })

  test('publishes through the outbox, which publisher:* with locker:dure-outbox relays', async () => {
    const [name, events] = ['mails', new ReferenceEventLog()]
    const { dure } = await node.user([`publisher:${name}`], { events })
    await dure.transact((tx) => tx.publish(dure.topic(name), 1))
    const relay = await node.user(['publisher:*', 'locker:dure-outbox'], { events })
    relay.dure.topic(name)
    await expect.poll(async () => (await events.extent(name)).end).toEqual([1])
    await expect(
      Array.fromAsync(relay.dure.store.range(prefixRange(utf8('+topic\0orders\0')))),
    ).rejects.toThrow('may not')
  })
})

test('the role of the relay covers taking over a topic that Kafka forbids to the leader', async () => {
  const forbidding = new ReferenceEventLog()
  forbidding.append = () => Promise.reject(new DureError('forbidden', 'no permission'))
  const roles = ['publisher:restricted', 'writer:+outbox/*']
  const first = await node.user(roles, { events: forbidding })
  await first.dure.transact((tx) => tx.publish(first.dure.topic('restricted'), 1))
  await expect.poll(() => first.logger.events()).toEqual(['relay-forbidden'])
  const events = new ReferenceEventLog()
  const second = await node.user(roles, { events })
  second.dure.topic('restricted')
  await expect.poll(async () => (await events.extent('restricted')).end).toEqual([1])
  expect([first.refusals(), second.refusals()]).toEqual([[], []])
})

describe('keepMs', () => {
  test('is applied by the leader for a publisher, and keeps what a group has not handled', async () => {
    for (const number of [1, 2, 3, 4]) await node.admin.topic('kept').publish(number)
    await groupAt('kept', 2)
    const { dure, logger } = await node.user(['publisher:kept'])
    await dure.topic('kept', { keepMs: 1 }).publish(5)
    await expect.poll(() => eventsOf('kept')).toEqual([3, 4, 5])
    expect(logger.entries).toEqual([])
  })

  test('is applied to a topic in Kafka with the offsets that the leader reports', async () => {
    const events = new ReferenceEventLog()
    for (const id of 'abcd') await events.append('remote', [{ id, key: '', timeMs: 1, data: utf8('1') }])
    await groupAt('remote', 2)
    const { dure } = await node.user(['publisher:remote'], { events })
    await dure.topic('remote', { keepMs: 1 }).publish(5)
    await expect.poll(async () => (await events.extent('remote')).start).toEqual([2])
  })

  test('is not applied for a consumer, which logs a warning', async () => {
    for (const number of [1, 2]) await node.admin.topic('shared').publish(number)
    await groupAt('shared', 2)
    const { dure, logger } = await node.user(['consumer:shared'])
    await using _group = await dure.topic('shared', { keepMs: 1 }).subscribe('billing', () => {})
    await expect.poll(logger.events).toEqual(['retention-refused'])
    expect(await eventsOf('shared')).toEqual([1, 2])
  })

  test('a request that is malformed, or names an outbox, is logged and dropped', async () => {
    const { dure } = await node.user(['publisher:*'])
    await dure.store.put(utf8('+retention\0+orders'), utf8('{"kind":"trim","keepMs":1}'))
    await dure.store.put(utf8('+retention\0orders'), utf8('{'))
    await expect.poll(() => node.warnings.filter(({ event }) => event === 'retention-failed')).toHaveLength(2)
    expect(
      await Array.fromAsync(dure.store.range({ from: utf8('+retention\0'), to: utf8('+retention\0p') })),
    ).toEqual([])
  })
})

test('a publisher that cannot read gets the original cursors of batched events, and loses no event beside a duplicate', async () => {
  const { dure } = await node.user(['publisher:batched'])
  const publish = async (data: string, idempotencyKey?: string) =>
    (await topic.publish(data, idempotencyKey === undefined ? {} : { idempotencyKey })).cursor
  const topic = dure.topic('batched')
  const publishAll = () => Promise.all(['a', 'b', 'c'].map((name) => publish(name, name)))
  expect([await publishAll(), await publishAll()]).toEqual([0, 1].map(() => ['1', '2', '3']))
  expect(await Promise.all([publish('b', 'b'), publish('d')])).toEqual(['2', '4'])
  expect(await eventsOf('batched')).toEqual(['a', 'b', 'c', 'd'])
})
