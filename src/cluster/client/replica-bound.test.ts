import { expect, test } from 'vitest'
import { nodeInState } from '../wire/testing/node-in-state.ts'
import { replicaBound } from './replica-bound.ts'

const statusOf = (nodes: number, replicas: number, others: object = {}) =>
  nodeInState({
    members: Array.from({ length: nodes }, (_, at) => ({ node_id: at + 1, role: 'voter' })),
    keyspaces: [{ name: 'likes', replicas }],
    ...others,
  })

test('a replica that is catching up counts, once', () => {
  const catching_up = [{ node: 2, keyspace: 'likes' }]
  expect(replicaBound(statusOf(5, 2, { catching_up }), 'likes')).toBe(3)
  expect(replicaBound(statusOf(5, 2, { catching_up, unreachable: [2] }), 'likes')).toBe(3)
  expect(replicaBound(statusOf(5, 3, { catching_up: [{ node: 2, keyspace: 'other' }] }), 'likes')).toBe(3)
})

test('a node that reports no replica of the keyspace gives the number of voters', () => {
  expect(replicaBound(statusOf(1, 0), 'likes')).toBe(1)
  expect(replicaBound(statusOf(3, 3), 'unknown')).toBe(3)
})
