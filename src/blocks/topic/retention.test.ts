import { expect, test, vi } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { internal } from '../../foundation/internal.ts'
import { testDure } from '../../proof/test-dure/test-dure.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { keepKey } from './abandoned-topics.ts'
import { createGroup } from './group/storage/create-group.ts'
import { GroupRows } from './group/storage/group-rows.ts'
import { StoredEventLog } from './stored-log/stored-event-log.ts'
import { trimTopic } from './trim.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE

test('a quiet topic loses all its events after keepMs, then costs nothing, and continues its offsets', async () => {
  await using dure = await testDure()
  const tokens = dure.topic('tokens', { keepMs: MINUTE })
  await tokens.publish('a')
  await dure.advance(30_000)
  await dure.transact((tx) => tx.publish(tokens, 'b'))
  await dure.advance(40_000)
  expect(await dure.published(tokens)).toEqual(['b'])
  await dure.advance(30_000)
  expect(await dure.published(tokens)).toEqual([])
  await dure.advance(3 * HOUR)
  expect((await dure.store.get(keepKey('tokens'))).exists).toBe(false)
  const range = vi.spyOn(dure.store, 'range')
  await dure.advance(100 * HOUR)
  expect(range).not.toHaveBeenCalled()
  expect(await tokens.publish('c')).toEqual({ cursor: '3' })
  await dure.advance(2 * MINUTE)
  expect(await dure.published(tokens)).toEqual([])
})

test('a trim continues after another one has removed the events that it was about to read', async () => {
  await using dure = await testDure()
  const topic = dure.topic('t')
  for (const data of ['a', 'b']) await topic.publish(data)
  await dure.advance(2 * MINUTE)
  await topic.publish('c')
  const context = { ...dure[internal].context, log: new StoredEventLog(dure.store) }
  await trimTopic(context, 't', { olderThanMs: MINUTE }, async (end) => {
    await topic.trim({ upTo: '1' })
    return end
  })
  expect(await dure.published(topic)).toEqual(['c'])
})

test('a topic does not inherit the keepMs of a removed topic with its name', async () => {
  await using dure = await testDure()
  await dure.topic('t', { keepMs: MINUTE }).publish('old')
  await dure.topic('t').remove()
  await dure.topic('t').publish('new')
  await dure.advance(3 * HOUR)
  expect(await dure.published(dure.topic('t'))).toEqual(['new'])
})

/** One process publishes with `keepMs` and exits. Another one opens only a different topic with `keepMs`. */
async function abandon({ start }: Processes) {
  const logger = recordingLogger()
  const [first, { dure }] = [start(), start({ logger })]
  await first.dure.topic('run-1', { keepMs: 2 * HOUR }).publish('a')
  await first.dure.close()
  dure.topic('run-2', { keepMs: MINUTE })
  const topic = dure.topic('run-1')
  const events = async () => (await Array.fromAsync(topic.read({ follow: false }))).map(({ data }) => data)
  return { dure, topic, events, logger }
}

test('another process removes the events of a publisher that has exited, despite a malformed row', () =>
  inVirtualTime(async (processes) => {
    const { dure, events, logger } = await abandon(processes)
    await dure.store.put(keepKey('broken'), utf8('{'))
    await processes.sleep(1.9 * HOUR)
    expect(await events()).toEqual(['a'])
    await processes.sleep(1.5 * HOUR)
    expect(await events()).toEqual([])
    expect(JSON.stringify(logger.entries)).toContain('broken')
  }))

test('the events of a publisher that has exited are kept for as long as a group needs them', () =>
  inVirtualTime(async (processes) => {
    const { topic, events } = await abandon(processes)
    await (await topic.subscribe('g', () => Promise.reject(new Error('no')))).close()
    await processes.sleep(5 * HOUR)
    expect(await events()).toEqual(['a'])
    await topic.forget('g')
    await processes.sleep(1.1 * HOUR)
    expect(await events()).toEqual([])
  }))

test.for([undefined, 100 * HOUR])(
  'the events of a publisher that has exited are kept after a deploy that publishes with a keepMs of %s',
  (keepMs) =>
    inVirtualTime(async (processes) => {
      const { dure, events } = await abandon(processes)
      await processes.sleep(HOUR)
      await dure.topic('run-1', { keepMs }).publish('b')
      await processes.sleep(5 * HOUR)
      expect(await events()).toEqual(['a', 'b'])
    }),
)

test.for([
  ['1', ['b', 'c']],
  ['2', ['c']],
] as const)(
  'a group that is created during a trim up to %s gets the other events',
  async ([upTo, expected]) => {
    const logger = recordingLogger()
    await using dure = await testDure({ logger })
    const topic = dure.topic('t')
    for (const data of ['a', 'b']) await topic.publish(data)
    const context = { ...dure[internal].context, log: new StoredEventLog(dure.store) }
    await trimTopic(context, 't', { upTo }, async (end) => {
      await createGroup(dure.store, new GroupRows('t', 'new'), async () => [0])
      return end
    })
    const seen: unknown[] = []
    await topic.subscribe('new', ({ data }) => void seen.push(data))
    await topic.publish('c')
    await dure.advance(MINUTE)
    expect(seen).toEqual(expected)
    expect(logger.events()).toEqual(['group-overtaken'])
    expect(await topic.trim({ olderThanMs: 0 })).toBe(expected.length)
  },
)

test.for([1, 1_000])(
  'a group that is created during a trim continues if the trim removes its %i unfinished events',
  async (count) => {
    const logger = recordingLogger()
    await using dure = await testDure({ logger })
    const topic = dure.topic('t', { key: () => 'k' })
    for (let i = 0; i < count; i++) await topic.publish('old')
    const context = { ...dure[internal].context, log: new StoredEventLog(dure.store) }
    await trimTopic(context, 't', { upTo: `${count}` }, async (end) => {
      const first = await topic.subscribe('new', () => Promise.reject(new Error('down')))
      await topic.publish('kept')
      await dure.advance(500)
      await first.close()
      return end
    })
    const seen: unknown[] = []
    await topic.subscribe('new', ({ data }) => void seen.push(data))
    await dure.advance(MINUTE)
    expect(seen).toEqual(['kept'])
    expect(logger.events()).toContain('group-overtaken')
    expect(await topic.trim({ olderThanMs: 0 })).toBe(1)
  },
)

test('a group that is created during a trim skips a retry whose payload the trim has removed', async () => {
  const logger = recordingLogger()
  await using dure = await testDure({ logger })
  const topic = dure.topic<{ key: string; text: string }>('t', { key: ({ key }) => key })
  // Together these exceed the memory for retries, so some must be read again.
  for (let i = 0; i < 50; i++) await topic.publish({ key: `${i}`, text: 'x'.repeat(200_000) })
  const context = { ...dure[internal].context, log: new StoredEventLog(dure.store) }
  let kept = 0
  await trimTopic(context, 't', { upTo: '50' }, async (end) => {
    await topic.subscribe('new', ({ data, attempt }) => {
      if (data.text === 'kept') kept++
      else if (attempt === 1) throw new Error('down')
    })
    await dure.advance(10)
    return end
  })
  for (let i = 0; i < 50; i++) await topic.publish({ key: `${i}`, text: 'kept' })
  await dure.advance(MINUTE)
  expect(kept).toBe(50)
  expect(logger.events()).toContain('group-overtaken')
})
