import { expect, test } from 'vitest'
import type { Dure } from '../../../src/entries/index.ts'
import { start } from '../../support/virtual-dure.ts'

const ignore = (): void => {}

const calls = {
  'dure.queue': (dure, options) => dure.queue('mails', options),
  'queue.add': (dure, options) => dure.queue('mails').add(1, options),
  'queue.work': (dure, options) => dure.queue('mails').work(ignore, options),
  'queue.list': (dure, options) => Array.fromAsync(dure.queue('mails').list(options)),
  'remote.claim': (dure, options) => dure.queue('mails').remote.claim(options),
  'schedules.put': (dure, options) => dure.queue('mails').schedules.put('a', { everyMs: 60_000 }, 1, options),
  'dure.schedule': (dure, when) => dure.schedule('a', { cron: '0 3 * * *', ...when }, ignore),
  'dure.saga': (dure, options) => dure.saga('order', ignore, options),
  'saga.work': (dure, options) => dure.saga('order', ignore).work(options),
  'dure.topic': (dure, options) => dure.topic('orders', options),
  'topic.publish': (dure, options) => dure.topic('orders').publish(1, options),
  'topic.subscribe': (dure, options) => dure.topic('orders').subscribe('mail', ignore, options),
  'cache.set': (dure, options) => dure.cache('prices', { ttlMs: 1_000 }).set('a', 1, options),
} satisfies Record<string, (dure: Dure, options: object) => unknown>

async function expectRefusal(call: keyof typeof calls, options: object, message: string): Promise<void> {
  const { dure } = await start()
  await expect(Promise.try((): unknown => calls[call](dure, options))).rejects.toMatchObject({
    code: 'invalid',
    message: expect.stringContaining(message),
  })
}

test.for([
  ['dure.queue', 'histroy', 'history'],
  ['queue.add', 'uniqueKy', 'uniqueKey'],
  ['queue.add', 'backoff', 'backoffMs'],
  ['queue.work', 'retryFor', 'retryForMs'],
  ['queue.work', 'limitter', 'limiter'],
  ['queue.list', 'newest_first', 'newestFirst'],
  ['remote.claim', 'crashs', 'crashes'],
  ['schedules.put', 'attemps', 'attempts'],
  ['dure.schedule', 'tz', 'timeZone'],
  ['dure.saga', 'undoOnn', 'undoOn'],
  ['saga.work', 'ifDisconected', 'ifDisconnected'],
  ['dure.topic', 'decoder', 'decode'],
  ['topic.publish', 'header', 'headers'],
  ['topic.subscribe', 'ifExpire', 'ifExpired'],
  ['cache.set', 'ttl', 'ttlMs'],
] as const)('%s refuses %s, and suggests %s', ([call, name, meant]) =>
  expectRefusal(call, { [name]: 1 }, `did you mean "${meant}"?`),
)

test.for([
  [{ timeZone: null }, 'timeZone is null'],
  [{ timeZone: '' }, 'timeZone is ""'],
  [{ everyMs: 60_000 }, 'both cron and everyMs'],
] as const)('dure.schedule refuses a cron expression with %j', ([when, message]) =>
  expectRefusal('dure.schedule', when, message),
)

test("queue.work refuses BullMQ's limiter, which would limit nothing", () =>
  expectRefusal('queue.work', { limiter: { max: 1, duration: 1 } }, 'or use perSecond'))

test.for([
  { everyMs: 60_000, cron: undefined },
  { everyMs: undefined, cron: '* * * * *' },
])('dure.schedule takes an undefined kind of timing as omitted: %j', async (when) => {
  const { dure } = await start()
  let runs = 0
  dure.schedule('minutes', when as never, () => void runs++)
  await dure.advance(150_000)
  expect(runs).toBeGreaterThanOrEqual(2)
})
