import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { testDure } from '../../entries/testing.ts'
import { internal } from '../../foundation/internal.ts'
import { Attempt } from './attempt.ts'
import type { Tx } from './tx.ts'

const writes: Record<string, (dure: Dure, tx: Tx, key: string) => unknown> = {
  put: (dure, tx, key) => tx.put(dure.keyspace('rows'), key, 1),
  delete: (dure, tx, key) => tx.delete(dure.keyspace('rows'), key),
  add: (dure, tx) => tx.add(dure.queue('mails'), 1),
  'add with a key': (dure, tx, idempotencyKey) => tx.add(dure.queue('mails'), 1, { idempotencyKey }),
  'add for its id': (dure, tx) => dure.queue('mails').add(1, { tx, returnId: true }),
  'publish with a key': (dure, tx, idempotencyKey) => tx.publish(dure.topic('orders'), 1, { idempotencyKey }),
  start: (dure, tx, id) =>
    tx.start(
      dure.saga('trip', () => 1),
      undefined,
      { id },
    ),
}

test.for(Object.keys(writes))(
  '%s is refused at the call that passes the limit, even if that is caught',
  async (name) => {
    await using dure = await testDure()
    let accepted = 0
    const transaction = dure.transact(async (tx) => {
      try {
        for (; accepted < 1_000_000; accepted++) await writes[name]!(dure, tx, `key-${accepted}`)
      } catch {
        // The commit must still fail.
      }
    })
    await expect(transaction).rejects.toThrow('write them in several transactions')
    expect(accepted).toBe(128)
  },
)

test('publish is refused at the call that passes the size of a commit', async () => {
  await using dure = await testDure()
  let accepted = 0
  const publish = (count: number): Promise<void> =>
    dure.transact((tx) => {
      for (accepted = 0; accepted < count; accepted++) tx.publish(dure.topic('orders'), 'a'.repeat(100_000))
    })
  await publish(20)
  await expect(publish(100)).rejects.toThrow('write them in several transactions')
  expect(accepted).toBe(20)
})

test('adds that could be staged have no limit, until the attempt writes a key', async () => {
  await using dure = await testDure()
  const attempt = new Attempt({ store: dure[internal].context.store, options: () => ({}) } as never, true)
  for (let at = 0; at < 200; at++) writes.add!(dure, attempt, '')
  expect(() => writes.put!(dure, attempt, 'a')).toThrow('write them in several transactions')
})

test('repeats of one key count once', async () => {
  await using dure = await testDure()
  await dure.transact((tx) => {
    for (let at = 0; at < 200; at++)
      for (const name of ['put', 'add with a key']) writes[name]!(dure, tx, 'same')
  })
  expect((await dure.queue('mails').count()).waiting).toBe(1)
})
