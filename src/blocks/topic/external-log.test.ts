import { expect, test, vi } from 'vitest'
import { text, utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import type { LogEvent, ReadLogOptions } from '../../ports/event-log/event-log.ts'
import { ReferenceEventLog } from '../../ports/event-log/testing/reference-event-log.ts'
import { UnhandledRejections } from '../../runtime/node/unhandled-rejections.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'

/** A log that other programs also write to, and that compacts. */
class ExternalLog extends ReferenceEventLog implements AsyncDisposable {
  readonly superseded = new Set<string>()

  override async *read(topic: string, options: ReadLogOptions): AsyncIterable<readonly LogEvent[]> {
    await options.onLogId?.('original')
    for await (const events of super.read(topic, options)) {
      const retained = events.filter(({ id }) => !this.superseded.has(id))
      if (retained.length > 0) yield retained
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {}
}

const record = (id: string, key: string, data: unknown, timeMs = 0) => ({
  id,
  key,
  timeMs,
  data: utf8(JSON.stringify(data)),
})

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

test('an event that the log refuses becomes a dead letter of the outbox', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const events = new ExternalLog()
    const append = events.append.bind(events)
    const limit = vi
      .spyOn(events, 'append')
      .mockImplementation((topic, batch) =>
        batch.some(({ data }) => data.length > 5)
          ? Promise.reject(new DureError('invalid', 'too large'))
          : append(topic, batch),
      )
    const logger = recordingLogger()
    const { dure } = start({ events, logger })
    const topic = dure.topic<string>('notes')
    await dure.transact((tx) => {
      for (const data of ['a', 'large 1', 'b', 'large 2', 'large 3', 'c']) tx.publish(topic, data)
    })
    const relayed = async () => (await all(topic.read({ follow: false }))).map(({ data }) => data)
    await eventually(async () => (await all(topic.outboxDeadLetters())).length, 3)
    expect(await relayed()).toEqual(['a', 'b', 'c'])
    expect(logger.events()).toEqual(['dead-letter', 'dead-letter', 'dead-letter'])

    const [first, second] = await all(topic.outboxDeadLetters())
    expect(first).toMatchObject({ data: 'large 1', error: 'too large' })
    limit.mockRestore()
    expect([await first!.replay(), await first!.replay(), await second!.discard()]).toEqual([
      true,
      false,
      true,
    ])
    await eventually(relayed, ['a', 'b', 'c', 'large 1'])
    expect((await all(topic.read({ follow: false }))).at(-1)!.id).toBe(first!.id)
    await topic.remove()
    expect(await all(topic.outboxDeadLetters())).toEqual([])
  }))

test('a recent event in one partition does not keep the old events of the others', () =>
  inVirtualTime(async ({ start, runtime }) => {
    const events = new ExternalLog({ partitions: 3 })
    const keys = [...'abcdefghijkl']
    const nowMs = runtime.clock.wallMs()
    for (const timeMs of [nowMs - 10_000, nowMs])
      await events.append(
        'log',
        keys.map((key) => record(key, key, 1, timeMs)),
      )
    expect(await start({ events }).dure.topic('log').trim({ olderThanMs: 5_000 })).toBe(keys.length)
  }))

test('a failing keyless event does not block the others, and survives a crash', () =>
  inVirtualTime(async ({ start, eventually, sleep }) => {
    const events = new ExternalLog({ partitions: 2 })
    const keyless = (data: number) => ({ ...record(`${data}`, '', data), isKeyless: true })
    await events.append('clicks', [1, 2, 3].map(keyless))
    const seen = new Set<number>()
    const first = start({ events })
    const failing = ({ data }: { data: number }) =>
      data === 1 ? Promise.reject(new Error('no')) : seen.add(data)
    await first.dure.topic<number>('clicks').subscribe('group', failing, { backoffMs: 60_000 })
    await eventually(async () => [...seen], [2, 3])
    await sleep(5_000)
    first.kill()
    await events.append('clicks', [keyless(4)])
    const topic = start({ events }).dure.topic<number>('clicks')
    await topic.subscribe('group', ({ data }) => seen.add(data))
    await eventually(async () => [...seen].sort(), [1, 2, 3, 4])
    await eventually(async () => (await topic.groups())[0]?.events, 0)
  }))

test('an event that compaction removes before its retry is skipped', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const events = new ExternalLog()
    // A 9 MiB payload is too large to stay in memory after a failure, so the retry must read it from the log again.
    await events.append('table', [record('old', 'k', 'x'.repeat(9 << 20)), record('new', 'k', 'x')])
    const seen: string[] = []
    await start({ events })
      .dure.topic('table')
      .subscribe('group', ({ id }) => {
        seen.push(id)
        events.superseded.add('old')
        if (id === 'old') throw new Error('no')
      })
    await eventually(async () => seen, ['old', 'new'])
  }))

test('a truncated dead letter whose event was trimmed returns when it is replayed', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const events = new ExternalLog()
    await events.append('huge', [record('e-1', 'k', 'x'.repeat(2 << 20))])
    const topic = start({ events }).dure.topic<string>('huge')
    const seen: string[] = []
    await topic.subscribe(
      'group',
      ({ data }) => (data === 'small' ? seen.push(data) : Promise.reject(new Error('no'))),
      { attempts: 1 },
    )
    const letters = () => all(topic.deadLetters('group'))
    await eventually(() => topic.trim({ olderThanMs: 0 }), 1)
    await (await letters())[0]!.replay()
    await eventually(async () => (await letters()).length, 1)
    const [letter] = await letters()
    expect(letter).toMatchObject({
      id: 'e-1',
      isTruncated: true,
      error: expect.stringContaining('no longer retains'),
    })
    await letter!.replay({ data: 'small' })
    await eventually(async () => seen, ['small'])
  }))

test('a process without the external log can neither publish nor start a group, until the topic is moved back', () =>
  inVirtualTime(async ({ start, sleep, advanceClock }) => {
    const external = start({ events: new ExternalLog() }).dure.topic('orders')
    await (await external.subscribe('first', () => {})).close()
    await sleep(1_000)
    advanceClock(30 * 24 * 3_600_000)
    const { dure } = start()
    const orders = dure.topic('orders')
    const refused = { code: 'invalid', outcome: 'failed', message: expect.stringContaining('is in Kafka') }
    await dure.topic('local').publish(1)
    await expect(dure.transact((tx) => tx.publish(orders, 2))).rejects.toMatchObject(refused)
    await Promise.all([3, 4].map((data) => expect(orders.publish(data)).rejects.toMatchObject(refused)))
    await expect(orders.subscribe('group', () => {})).rejects.toMatchObject(refused)
    expect(await all(orders.read({ follow: false }))).toEqual([])
    expect(await orders.forget('first')).toBe(true)
    await orders.remove()
    expect(await orders.publish(5)).toEqual({ cursor: '1' })
  }))

test('a publisher reads the location once a minute, and notices that its topic has moved to the external log', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const get = vi.spyOn(store, 'get')
    const orders = dure.topic('orders')
    await Promise.all([1, 2].map((data) => orders.publish(data)))
    await orders.publish(3)
    expect(get.mock.calls.filter(([key]) => text(key).startsWith('+published'))).toHaveLength(1)
    await start({ events: new ExternalLog() }).dure.topic('orders').publish(4)
    await sleep(61_000)
    await orders.publish(5)
    await sleep(1_000)
    await expect(orders.publish(6)).rejects.toThrow('is in Kafka')
  }))

test.for(['Kafka', 'the store'])('a group that reads from %s refuses a member with the other log', (home) =>
  inVirtualTime(async ({ start, eventually }) => {
    const topics = [start({ events: new ExternalLog({ partitions: 1 }) }), start()].map(({ dure }) =>
      dure.topic('orders'),
    )
    const [own, other] = home === 'Kafka' ? topics : topics.toReversed()
    // The store goes first, because it refuses a topic that Kafka has used.
    for (const topic of topics.toReversed()) await topic.publish(topic === own ? 'own' : 'other')
    await (await own!.subscribe('group', () => {})).close()
    await expect(other!.subscribe('group', () => {})).rejects.toThrow(`reads its events from ${home}`)
    await (await own!.subscribe('group', () => {})).close()
    await own!.forget('group')
    const seen: unknown[] = []
    await other!.subscribe('group', ({ data }) => seen.push(data))
    await eventually(async () => seen, ['other'])
  }),
)

test('a group that began in the store before any event refuses a member with the external log', () =>
  inVirtualTime(async ({ start }) => {
    await start()
      .dure.topic('orders')
      .subscribe('group', () => {})
    const topic = start({ events: new ExternalLog({ partitions: 3 }) }).dure.topic('orders')
    await expect(topic.subscribe('group', () => {})).rejects.toThrow('reads its events from the store')
  }))

test('close keeps its timeout while the relay waits for the log, and the event stays in the outbox', () =>
  inVirtualTime(async ({ start, eventually, sleep, runtime }) => {
    const events = new ExternalLog()
    const append = vi.spyOn(events, 'append').mockImplementationOnce(async () => {
      await sleep(15_000)
      throw new DureError('unavailable', 'no broker')
    })
    const { dure } = start({ events })
    await dure.transact((tx) => tx.publish(dure.topic('orders'), 1))
    await eventually(async () => append.mock.calls.length, 1)
    const startMs = runtime.clock.monotonicMs()
    await dure.close({ timeoutMs: 1_000 })
    expect(runtime.clock.monotonicMs() - startMs).toBeLessThan(2_000)
    const topic = start({ events }).dure.topic('orders')
    await eventually(async () => (await all(topic.read({ follow: false }))).length, 1)
  }))

test('read refuses a cursor of publish that covers one of several partitions, and a projection waits for it', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start({ events: new ExternalLog({ partitions: 3 }) })
    const topic = dure.topic('numbers')
    for (let number = 0; number < 20; number++) await topic.publish(number)
    const read = (from: string) => all(topic.read({ from, follow: false }))
    const last = (await read('start')).at(-1)!
    const { cursor } = await topic.publish(20)
    expect(await read(last.cursor)).toMatchObject([{ data: 20 }])
    await expect(read(cursor)).rejects.toThrow('covers only one partition')
    const seen = dure.projection('seen', {
      from: topic,
      version: 1,
      handle: ({ data }, view) => view.put(`${data}`, 1),
    })
    await seen.run()
    await seen.upTo(cursor)
    expect((await seen.get('20')).exists).toBe(true)
  }))

test('read continues from a cursor of publish if the topic has one partition', () =>
  inVirtualTime(async ({ start }) => {
    const topic = start({ events: new ExternalLog({ partitions: 1 }) }).dure.topic('numbers')
    const { cursor } = await topic.publish(1)
    await topic.publish(2)
    expect(await all(topic.read({ from: cursor, follow: false }))).toMatchObject([{ data: 2 }])
  }))

test('a stored topic refuses a cursor of Kafka', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const from = dure.topic('numbers')
    await from.publish(1)
    await expect(all(from.read({ from: '1.4', follow: false }))).rejects.toThrow('from Kafka')
    await expect(from.trim({ upTo: '1.4' })).rejects.toThrow('from Kafka')
    await expect(dure.projection('sum', { from, version: 1, handle() {} }).upTo('1.4')).rejects.toThrow(
      'from Kafka',
    )
  }))

test('read refuses a cursor beyond the end of an external topic', () =>
  inVirtualTime(async ({ start }) => {
    const topic = start({ events: new ExternalLog() }).dure.topic('numbers')
    await topic.publish(1)
    await expect(all(topic.read({ from: '2', follow: false }))).rejects.toMatchObject({ code: 'compacted' })
  }))

test('a remote consumer receives the events of an event store, and a reader of the external topic is refused', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start({ events: new ExternalLog() })
    await dure.eventStore('carts', { initial: 0, evolve: () => 0 }).decide('c-1', () => ['added'])
    const poll = { limit: 1, waitMs: 5_000, leaseMs: 5_000 }
    expect(
      await dure[internal].remoteConsumers.receive('carts', 'audit', { from: 'start' }, poll),
    ).toMatchObject([{ event: { data: 'added' } }])
    await expect(all(dure.topic('carts').read({ follow: false }))).rejects.toThrow('are not in Kafka')
    await expect(dure.topic('carts').subscribe('mail', () => {})).rejects.toThrow('are not in Kafka')
  }))

test('a subscription fails if an external log has deleted events that its group needs', () =>
  inVirtualTime(async ({ start }) => {
    const events = new ExternalLog()
    const topic = start({ events, logger: recordingLogger() }).dure.topic('numbers')
    await (await topic.subscribe('sum', () => {})).close()
    await topic.publish(1)
    await events.trim('numbers', (await events.extent('numbers')).end)
    await expect((await topic.subscribe('sum', () => {})).ended).rejects.toMatchObject({ code: 'compacted' })
  }))

test('that failure is an unhandled rejection unless the program handles it, so that a supervisor restarts the process', async () => {
  // The test runner's own listener would fail the run.
  const listeners = process.listeners('unhandledRejection')
  process.removeAllListeners('unhandledRejection')
  const unhandled = new UnhandledRejections()
  unhandled.watch()
  try {
    await inVirtualTime(async ({ start, sleep }) => {
      const events = new ExternalLog()
      const topic = start({ events, logger: recordingLogger() }).dure.topic('numbers')
      await (await topic.subscribe('sum', () => {})).close()
      await topic.publish(1)
      await events.trim('numbers', (await events.extent('numbers')).end)
      await topic.subscribe('sum', () => {})
      await sleep(5_000)
    })
  } finally {
    await unhandled.stop()
    for (const listener of listeners) process.on('unhandledRejection', listener)
  }
  expect(unhandled.first?.reason).toMatchObject({ code: 'compacted' })
})
