import { expect, onTestFinished, test } from 'vitest'
import { type KeyUser, notingKeysIn, SavedKeys } from '../../src/blocks/core/saved-keys.ts'
import { utf8 } from '../../src/foundation/bytes.ts'
import { nodeTime } from '../../src/runtime/node/node-time.ts'
import { startSecuredNode } from '../support/servers/secured-node.ts'

test('the role of a worker is enough to save and renew the idempotency key of a transaction', async () => {
  const node = await startSecuredNode()
  onTestFinished(() => node.stop())
  const { dure } = await node.user(['worker:mail'])
  const run = (result: number) => dure.transact(() => result, { idempotencyKey: 'k' })
  const user: KeyUser = { keyRows: undefined }
  await notingKeysIn({ user, owner: 'queue mails' }, () => run(1))
  const saved = new SavedKeys({ store: dure.store, runtime: nodeTime }, 'queue mail', {
    id: () => 'a',
    sinceMs: 0,
  })
  await saved.save(user)
  await dure.store.delete(utf8('+once\0k'))
  await saved.renew()
  expect(await run(2)).toBe(1)
})
