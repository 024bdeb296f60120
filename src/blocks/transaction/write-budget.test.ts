import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { testDure } from '../../entries/testing.ts'
import type { Tx } from './tx.ts'

const writes: Record<string, (dure: Dure, tx: Tx, key: string) => unknown> = {
  put: (dure, tx, key) => tx.put(dure.keyspace('rows'), key, 1),
  delete: (dure, tx, key) => tx.delete(dure.keyspace('rows'), key),
  add: (dure, tx) => tx.add(dure.queue('mails'), 1),
  'add with a key': (dure, tx, idempotencyKey) => tx.add(dure.queue('mails'), 1, { idempotencyKey }),
  'add for its id': (dure, tx) => dure.queue('mails').add(1, { tx, returnId: true }),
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

test('repeats of one key count once', async () => {
  await using dure = await testDure()
  await dure.transact((tx) => {
    for (let at = 0; at < 200; at++)
      for (const name of ['put', 'add with a key']) writes[name]!(dure, tx, 'same')
  })
  expect((await dure.queue('mails').count()).waiting).toBe(1)
})
