import { expect, test } from 'vitest'
import { DureError } from '../../../foundation/errors.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { IndexCall } from './index-call.ts'

test('a read that times out names the timeout of the whole call once', async () => {
  let nowMs = 0
  const context = { runtime: { clock: { monotonicMs: () => nowMs } } } as BlockContext
  const call = new IndexCall(context, 'keyspace users', { timeoutMs: 100 })
  const slowStore = () => Promise.reject(new DureError('timeout', 'no response'))
  await expect(call.reading(() => call.reading(slowStore))).rejects.toMatchObject({
    code: 'timeout',
    message:
      'keyspace users: an index read did not finish within its timeout of 100 ms; its last request failed with: no response',
  })

  nowMs = 100
  await expect(call.reading(async () => call.options())).rejects.toMatchObject({
    code: 'timeout',
    message: 'keyspace users: the call timed out: the store was too slow',
  })
})
