import { expect, test } from 'vitest'
import { nodeId } from '../../foundation/ids.ts'
import type { ZabMessage } from './message.ts'
import { Zab } from './zab.ts'

/**
 * Creates node 3, which has promised epoch `accepted` but still follows node 1, the leader of epoch 1. Returns a
 * function that delivers a message to node 3.
 */
function followerThatPromised(accepted: number) {
  const options = { self: nodeId(3), nodes: [1, 2, 3].map(nodeId), heartbeatMs: 100, searchMs: () => 200 }
  const zab = new Zab(options, { accepted, current: 1, history: [] })
  const hear = (from: number, message: ZabMessage) =>
    zab.step({ type: 'received', from: nodeId(from), message })
  zab.step({ type: 'started' })
  const vote = { candidate: nodeId(1), current: 1, lastEpoch: 0, length: 0 }
  for (const from of [1, 2]) hear(from, { type: 'vote', round: 1, vote, isSettled: true })
  return hear
}

test('a node that has promised a later epoch acknowledges nothing more to its old leader', () => {
  const proposal = { type: 'propose', epoch: 1, place: 0, value: 'A' } as const
  expect(followerThatPromised(1)(1, proposal)).toMatchObject([{ type: 'save' }, { message: { type: 'has' } }])
  expect(followerThatPromised(2)(1, proposal)).toEqual([])
})
