import { expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { Dure } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'

const DAY_MS = 86_400_000
const fail = () => Promise.reject(new Error('rejected'))
const deadLetter = { onError: () => 'dead-letter' as const }

async function first<Item>(items: AsyncIterable<Item>): Promise<Item> {
  for await (const item of items) return item
  throw new Error('there is no dead letter')
}

async function setUp() {
  const dure = await testDure({ logger: recordingLogger() })
  await dure.queue('q').work(fail, deadLetter)
  await dure.topic('failing').subscribe('g', fail, deadLetter)
  await Promise.all([dure.queue('q').addMany([1, 2, 3]), dure.topic('failing').publish(1)])
  await dure.advance(1_000)
  return dure
}

const streams = (dure: Dure) => dure.eventStore('e', { initial: 0, evolve: (sum: number) => sum + 1 })
const cache = (dure: Dure) => dure.cache('c', { ttlMs: 1_000 })
const including = (options: object, own: object): never => ({ ...options, ...own }) as never

const calls: Record<string, (dure: Dure, options: never) => unknown> = {
  clearKeyspace: (dure, options) => dure.clearKeyspace('k', options),
  deleteKeyspace: (dure, options) => dure.deleteKeyspace('k', options),
  'keyspace.dropIndex': (dure, options) => dure.keyspace('k').dropIndex('i', options),
  'queue.clear': (dure, options) => dure.queue('q').clear(options),
  'queue.remove': (dure, options) => dure.queue('other').remove(options),
  'queue.discardDeadLetters': (dure, options) => dure.queue('q').discardDeadLetters(options),
  'deadLetter.discard': async (dure, options) =>
    (await first(dure.queue('q').deadLetters())).discard(options),
  'deadEvent.discard': async (dure, options) =>
    (await first(dure.topic('failing').deadLetters('g'))).discard(options),
  'topic.forget': (dure, options) => dure.topic('t').forget('g', options),
  'topic.trim': (dure, options) => dure.topic('t').trim(including(options, { olderThanMs: 0 })),
  'topic.remove': (dure, options) => dure.topic('t').remove(options),
  'eventStore.remove': (dure, options) => streams(dure).remove('a', options),
  'eventStore.trim': (dure, options) => streams(dure).trim(including(options, { olderThanMs: 0 })),
  'limiter.reset': (dure, options) => dure.limiter('l', { count: 1, perMs: 1_000 }).reset('a', options),
  'schedule.remove': (dure, options) => dure.schedule('s', { everyMs: 60_000 }, () => {}).remove(options),
  'schedules.delete': (dure, options) => dure.queue('q').schedules.delete('a', options),
  'blobs.delete': (dure, options) => dure.blobs('b').delete('a', options),
  'blobs.prune': (dure, options) => dure.blobs('b').prune(including(options, { keepLast: 1 })),
  'blobs.collect': (dure, options) => dure.blobs('b').collect(options),
  'cache.delete': (dure, options) => cache(dure).delete('a', options),
  'cache.invalidate': (dure, options) => cache(dure).invalidate(including(options, { tag: 'a' })),
  'cache.clear': (dure, options) => cache(dure).clear(options),
}

test.for(Object.entries(calls))(
  '%s refuses a filter that it lacks, and deletes nothing',
  async ([, call]) => {
    await using dure = await setUp()
    await expect(async () => call(dure, { status: 'failed' } as never)).rejects.toMatchObject({
      code: 'invalid',
      message: expect.stringContaining('unknown property "status"'),
    })
    expect(await dure.queue('q').count()).toMatchObject({ failed: 3 })
    await call(dure, { status: undefined } as never)
  },
)

test.for([
  ['queue.discardDeadLetters', { olderThan: DAY_MS }, 'did you mean "olderThanMs"?'],
  ['queue.discardDeadLetters', { olderThanMs: null }, 'olderThanMs is null'],
  ['queue.discardDeadLetters', { olderThanMs: Number.NaN }, 'olderThanMs is NaN'],
  ['queue.discardDeadLetters', { olderThanMs: -1 }, 'olderThanMs is -1'],
  ['queue.clear', 'failed', 'must be an object'],
  ['queue.clear', { tx: {} }, 'cannot join a transaction'],
  ['deadLetter.discard', { olderThanMs: DAY_MS }, '"olderThanMs"'],
  ['topic.remove', { olderThanMs: DAY_MS }, 'topic.trim()'],
  ['clearKeyspace', { prefix: 'a/' }, 'keyspace.list()'],
] as const)('%s refuses %j with advice', async ([call, options, advice]) => {
  await using dure = await setUp()
  await expect(async () => calls[call]!(dure, options as never)).rejects.toThrow(advice)
})

test.for(['status', 'endedBefore', 'failedOnly', 'dryRun'])(
  'a purge refuses the unknown option %s',
  async (name) => {
    await using dure = await setUp()
    for (const block of [dure.queue('q'), dure.saga('s', async () => {})])
      await expect(block.purge({ key: 'a', [name]: true })).rejects.toMatchObject({
        code: 'invalid',
        message: expect.stringContaining(`unknown property "${name}"`),
      })
  },
)

test('discardDeadLetters with olderThanMs leaves the younger dead letters', async () => {
  await using dure = await setUp()
  const queue = dure.queue('q')
  expect(await queue.discardDeadLetters({ olderThanMs: 30 * DAY_MS })).toBe(0)
  await dure.advance(60_000)
  await queue.add('young')
  await dure.advance(1_000)
  expect(await queue.discardDeadLetters({ olderThanMs: 60_000 })).toBe(3)
  expect(await first(queue.deadLetters())).toMatchObject({ data: 'young' })
  expect(await queue.discardDeadLetters({ olderThanMs: 0 })).toBe(1)
})
