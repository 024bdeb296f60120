import { expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import type { Dure } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'
import { utf8 } from '../../../src/foundation/bytes.ts'

/** The types reject the option, so only JavaScript or a spread can pass it. */
const dry = (options: object = {}): never => ({ ...options, dryRun: true }) as never
const sagaOf = (dure: Dure) => dure.saga('s', async () => {})

const calls: Record<string, (dure: Dure) => unknown> = {
  clearKeyspace: (dure) => dure.clearKeyspace('k', dry()),
  deleteKeyspace: (dure) => dure.deleteKeyspace('k', dry()),
  reconcile: (dure) => dure.reconcile('r', { everyMs: 60_000 }, dry()),
  'store.delete': (dure) => dure.store.delete(utf8('a'), dry()),
  'keyspace.delete': (dure) => dure.keyspace('k').delete('a', dry()),
  'keyspace.commit': (dure) =>
    dure.keyspace('k').commit({ operations: [{ kind: 'delete', key: 'a' }] }, dry()),
  transact: (dure) => dure.transact((tx) => tx.delete(dure.keyspace('k'), 'a'), dry()),
  'keyspace.dropIndex': (dure) => dure.keyspace('k').dropIndex('i', dry()),
  'queue.clear': (dure) => dure.queue('q').clear(dry()),
  'queue.remove': (dure) => dure.queue('q').remove(dry()),
  'queue.purge': (dure) => dure.queue('q').purge(dry({ key: 'a' })),
  'queue.discardDeadLetters': (dure) => dure.queue('q').discardDeadLetters(dry()),
  'queue.replayDeadLetters': (dure) => dure.queue('q').replayDeadLetters(dry()),
  'job.cancel': (dure) => dure.queue('q').get('a').cancel('why', dry()),
  erase: (dure) => dure.erase(dry({ key: 'a' })),
  'saga.purge': (dure) => sagaOf(dure).purge(dry({ key: 'a' })),
  'saga.retryMany': (dure) => sagaOf(dure).retryMany(dry({ state: 'stuck' })),
  'run.cancel': (dure) => sagaOf(dure).get('a').cancel('why', dry()),
  'run.stop': (dure) => sagaOf(dure).get('a').stop('why', dry()),
  'run.restart': (dure) => sagaOf(dure).get('a').restart(dry()),
  'topic.forget': (dure) => dure.topic('t').forget('g', dry()),
  'topic.trim': (dure) => dure.topic('t').trim(dry({ olderThanMs: 0 })),
  'topic.remove': (dure) => dure.topic('t').remove(dry()),
  'limiter.reset': (dure) => dure.limiter('l', { count: 1, perMs: 1_000 }).reset('a', dry()),
  'schedule.remove': (dure) => dure.schedule('s', { everyMs: 60_000 }, () => {}).remove(dry()),
  'blobs.delete': (dure) => dure.blobs('b').delete('a', dry()),
  'blobs.collect': (dure) => dure.blobs('b').collect(dry()),
  'cache.delete': (dure) => dure.cache('c', { ttlMs: 1_000 }).delete('a', dry()),
  'cache.clear': (dure) => dure.cache('c', { ttlMs: 1_000 }).clear(dry()),
}

test.for(Object.entries(calls))('%s has no dry run, and refuses the option', async ([, call]) => {
  await using dure = await testDure({ logger: recordingLogger() })
  const message = expect.stringContaining('"dryRun"')
  await expect(async () => call(dure)).rejects.toMatchObject({ code: 'invalid', message })
})
