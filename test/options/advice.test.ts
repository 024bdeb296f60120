import { expect, test } from 'vitest'
import type { Dure } from '../../src/entries/index.ts'
import { start } from '../support/virtual-dure.ts'

const ignore = (): void => {}

const calls = {
  'dure.queue': (dure, options) => dure.queue('mails', options),
  'dure.saga': (dure, options) => dure.saga('order', ignore, options),
  'saga.work': (dure, options) => dure.saga('order', ignore).work(options),
  'queue.add': (dure, options) => dure.queue('mails').add(1, options),
  'queue.work': (dure, options) => dure.queue('mails').work(ignore, options),
  'queue.pause': (dure, options) => dure.queue('mails').pause(options),
  'schedules.put': (dure, when) => dure.queue('mails').schedules.put('a', { everyMs: 60_000, ...when }, 1),
  'topic.publish': (dure, options) => dure.topic('orders').publish(1, options),
  'keyspace.put': (dure, options) => dure.keyspace('rows').put('a', 1, options),
} satisfies Record<string, (dure: Dure, options: object) => unknown>

test.for([
  ['queue.add', { jobId: 'a' }, 'use "uniqueKey"'],
  ['queue.add', { startAfter: 5 }, 'use "runAt" or "delayMs"'],
  ['queue.add', { maxAttempts: 1 }, 'pass "attempts" to queue.add'],
  ['queue.add', { attempts: '1' }, 'attempts is'],
  ['queue.work', { attempts: '1' }, 'attempts is'],
  ['queue.pause', { kye: 'acme' }, 'queue.pause applies to the whole queue'],
  ['dure.queue', { attempts: 1 }, 'pass "attempts" to queue.work'],
  ['dure.saga', { timeoutMs: 5 }, '"timeoutMs"'],
  ['saga.work', { retryForMs: 5 }, '"retryForMs"'],
  ['schedules.put', { attempts: 1 }, 'pass it in the fourth argument'],
  ['topic.publish', { key: 'a' }, '"key"'],
  ['keyspace.put', { tllMs: 5_000 }, 'did you mean "ttlMs"?'],
  ['keyspace.put', { nx: true }, '"nx"'],
] as const)('%s refuses %j', async ([call, options, advice]) => {
  const { dure } = await start()
  await expect(Promise.try((): unknown => calls[call](dure, options))).rejects.toMatchObject({
    code: 'invalid',
    message: expect.stringContaining(advice),
  })
})

test('a job does not outlive a rollback because its transaction was passed under another name', async () => {
  const { dure } = await start()
  const shipments = dure.queue('shipments')
  const ordering = dure.transact(async (transaction) => {
    await shipments.add('order 7', { transaction } as object)
    throw new Error('rolled back')
  })
  await expect(ordering).rejects.toThrow('use "tx"')
  expect(await shipments.count()).toMatchObject({ waiting: 0 })
})

test('a filter that is undefined does not select the data of every tenant', async () => {
  const { dure } = await start()
  const [files, mails, trips] = [dure.blobs('files'), dure.queue('mails'), dure.saga('trip', ignore)]
  await files.put('globex/contract', Buffer.from('signed'))
  await mails.add('hello', { key: 'globex' })
  await expect(files.prune({ prefix: undefined, keepLast: 0 })).rejects.toThrow('prefix is undefined')
  await expect(mails.clear({ key: undefined } as object)).rejects.toThrow('applies to the whole queue')
  await expect(mails.pause({ key: undefined } as object)).rejects.toThrow('applies to the whole queue')
  await expect(Array.fromAsync(trips.list({ key: undefined }))).rejects.toThrow('key is undefined')
  expect(await Array.fromAsync(files.list())).toHaveLength(1)
  expect(await mails.count()).toMatchObject({ waiting: 1 })
})
