import { expect, test, vi } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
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
  id = 'original'

  override async *read(topic: string, options: ReadLogOptions): AsyncIterable<readonly LogEvent[]> {
    await options.onLogId?.(this.id)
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

test('a process without the external log is warned when it publishes or starts a group', () =>
  inVirtualTime(async ({ start, eventually, sleep }) => {
    await start({ events: new ExternalLog() })
      .dure.topic('orders')
      .subscribe('first', () => {})
    await sleep(1_000)
    const logger = recordingLogger()
    const { dure } = start({ logger })
    await dure.topic('local').publish(1)
    await dure.transact((tx) => tx.publish(dure.topic('orders'), 2))
    await start({ logger }).dure.topic('orders').publish(3)
    await start({ logger })
      .dure.topic('orders')
      .subscribe('group', () => {})
    await eventually(async () => logger.events(), ['topic-split', 'topic-split', 'topic-split'])
  }))

test.for(['Kafka', 'the store'])('a group that reads from %s refuses a member with the other log', (home) =>
  inVirtualTime(async ({ start, eventually }) => {
    const topics = [start({ events: new ExternalLog({ partitions: 1 }) }), start()].map(({ dure }) =>
      dure.topic('orders'),
    )
    const [own, other] = home === 'Kafka' ? topics : topics.toReversed()
    await own!.publish('own')
    await other!.publish('other')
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

test('a group reports once that its topic was recreated', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    for (const id of ['first', 'first', 'second', 'second']) {
      const events = Object.assign(new ExternalLog(), { id })
      await using _group = await start({ events, logger })
        .dure.topic('orders')
        .subscribe('group', () => {})
      await sleep(5_000)
    }
    expect(logger.events()).toEqual(['topic-replaced'])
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

test('reading from a cursor of publish warns that it covers one partition', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const topic = start({ events: new ExternalLog({ partitions: 3 }), logger }).dure.topic('numbers')
    for (let number = 0; number < 20; number++) await topic.publish(number)
    const read = (from: string) => all(topic.read({ from, follow: false }))
    await read((await read('start')).at(-1)!.cursor)
    expect(logger.events()).toEqual([])
    await read((await topic.publish(20)).cursor)
    expect(logger.events()).toEqual(['cursor-mismatch'])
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

test('reading from a cursor beyond the end of an external topic warns', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const topic = start({ events: new ExternalLog(), logger }).dure.topic('numbers')
    await topic.publish(1)
    await all(topic.read({ from: '2', follow: false }))
    expect(logger.events()).toEqual(['cursor-mismatch'])
  }))

test('a remote consumer receives the events of an event store, and a reader of the external topic is warned', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure } = start({ events: new ExternalLog(), logger })
    await dure.eventStore('carts', { initial: 0, evolve: () => 0 }).decide('c-1', () => ['added'])
    const poll = { limit: 1, waitMs: 5_000, leaseMs: 5_000 }
    expect(
      await dure[internal].remoteConsumers.receive('carts', 'audit', { from: 'start' }, poll),
    ).toMatchObject([{ event: { data: 'added' } }])
    await all(dure.topic('carts').read({ follow: false }))
    expect(logger.events()).toEqual(['topic-split'])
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
