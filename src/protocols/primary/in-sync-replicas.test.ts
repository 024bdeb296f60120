import { expect, test } from 'vitest'
import { nodeId } from '../../foundation/ids.ts'
import { nextInSyncReplicas, nextReplicas, type ReplicaSetView } from './in-sync-replicas.ts'
import { quorumSizes } from './quorum-sizes.ts'

const nodes = (...ids: readonly number[]) => ids.map(nodeId)

function view(given: {
  readonly inStep: readonly number[]
  readonly acknowledge?: number | 'all'
  readonly leaving?: readonly number[]
  readonly behind?: readonly number[]
}): ReplicaSetView {
  const { acknowledge = 'all', leaving = [], behind = [] } = given
  return {
    self: nodeId(1),
    copies: nodes(1, 2, 3),
    inStep: nodes(...given.inStep),
    sizes: quorumSizes(acknowledge),
    mustLeave: (copy) => leaving.includes(copy),
    isCaughtUp: (copy) => !behind.includes(copy),
  }
}

test('one copy leaves at a time, and two stay', () => {
  expect(nextInSyncReplicas(view({ inStep: [1, 2, 3], leaving: [2, 3] }))).toEqual([1, 3])
  expect(nextInSyncReplicas(view({ inStep: [1, 3], leaving: [2, 3] }))).toBeUndefined()
})

test('of two copies one leaves when another one takes its place', () => {
  expect(nextInSyncReplicas(view({ inStep: [1, 2], leaving: [2] }))).toEqual([1, 3])
  expect(nextInSyncReplicas(view({ inStep: [1, 2], leaving: [2], behind: [3] }))).toBeUndefined()
})

test('who has all comes back', () => {
  expect(nextInSyncReplicas(view({ inStep: [1, 3] }))).toEqual([1, 2, 3])
  expect(nextInSyncReplicas(view({ inStep: [1, 3], behind: [2] }))).toBeUndefined()
})

test('no copy leaves while too few others have what was acknowledged', () => {
  const one = { inStep: [1, 2, 3], acknowledge: 2, leaving: [2] }
  expect(nextInSyncReplicas(view({ ...one, behind: [3] }))).toBeUndefined()
  expect(nextInSyncReplicas(view(one))).toEqual([1, 3])
})

test('another member takes the place of one that left the cluster', () => {
  expect(nextReplicas(nodes(1, 2, 3), { members: nodes(1, 3, 4, 5), count: 3 })).toEqual([1, 3, 4])
  expect(nextReplicas(nodes(1, 2, 3), { members: nodes(1, 3), count: 3 })).toEqual([1, 3])
})

test('any two sets that decide have a copy in common', () => {
  for (const acknowledge of [2, 3, 5, 'all'] as const) {
    const { toCommit, toElect } = quorumSizes(acknowledge)
    for (let copies = 1; copies <= 7; copies++) {
      expect(toCommit(copies) + toElect(copies), `${acknowledge} of ${copies}`).toBe(copies + 1)
    }
  }
})
