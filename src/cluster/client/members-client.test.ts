import { expect, test } from 'vitest'
import { inVirtualTime } from '../../blocks/core/testing/in-virtual-time.ts'
import type { Runtime } from '../../runtime/runtime.ts'
import type { Response } from '../wire/envelope/envelope.ts'
import { STILL_HANDING_OVER } from '../wire/peer-errors.ts'
import { errorResponse } from './error-response.ts'
import { MembersClient } from './members-client.ts'
import type { Transport } from './transport.ts'

const later = (message: string): Response => errorResponse('unavailable', message, { retryable: true })
const noLeader = later('no leader is known. Nothing was changed')
const handingOver = later(`node 3 ${STILL_HANDING_OVER} carts`)

/** The error of a removal whose requests get these responses, and then the last one again. */
async function errorOfRemoval(...responses: Response[]): Promise<unknown> {
  let error: unknown
  await inVirtualTime(async ({ runtime }) => {
    const request: Transport['request'] = (_request, _timeoutMs, done) =>
      void runtime.timer(1, () => done(responses.length > 1 ? responses.shift()! : responses[0]!))
    const members = new MembersClient(runtime as unknown as Runtime, { request } as Transport)
    error = await members.remove(3, { timeoutMs: 2_000 }).catch((thrown: unknown) => thrown)
  })
  return error
}

test('a removal that has not begun says that nothing was changed', async () => {
  expect(await errorOfRemoval(noLeader)).toMatchObject({
    outcome: 'failed',
    message: expect.stringContaining('Nothing was changed'),
  })
})

test('a removal that loses the leader during its handover says that the handover continues', async () => {
  expect(await errorOfRemoval(handingOver, noLeader)).toMatchObject({
    outcome: 'unknown',
    message: expect.stringContaining(
      'no leader is known. Node 3 has begun to hand over its data, which continues',
    ),
  })
})

test('a removal whose report cannot be read says that the node is removed', async () => {
  expect(await errorOfRemoval({ status: 'done' }, noLeader)).toMatchObject({
    outcome: 'unknown',
    message: expect.stringMatching(/^node 3 is removed, but .*no leader is known\. Repeat/),
  })
})
