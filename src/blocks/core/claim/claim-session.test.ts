import { getMaxListeners } from 'node:events'
import { expect, test } from 'vitest'
import { ReferenceModel } from '../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../../runtime/node/node-time.ts'
import { ClaimSession } from './claim-session.ts'

test('any number of claims may listen to the signal of their process', async () => {
  const { clock, timer } = nodeTime
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  const session = new ClaimSession({ store, runtime: nodeTime })
  const { lease } = await session.open()
  expect(getMaxListeners(lease.signal)).toBe(0)
  await session.close()
})
