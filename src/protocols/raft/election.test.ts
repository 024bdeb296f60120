import { describe, expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { nodeId, term } from '../../foundation/ids.ts'
import { Cluster } from './testing/cluster.ts'
import { testConfig } from './testing/test-config.ts'

const { heartbeatIntervalMs } = testConfig
const LEADER = nodeId(1)

function ledByOne(voters = 3): Cluster {
  const cluster = new Cluster({ voters })
  cluster.elect(1)
  cluster.run(1_000)
  return cluster
}

function report(cluster: Cluster, type: 'disconnected' | 'reconnected', ...ids: readonly number[]): void {
  for (const id of ids) cluster.step(id, { type, nowMs: cluster.nowMs, from: LEADER })
}

describe("when the leader's connection closes", () => {
  test.for([3, 5])('one of %i nodes takes over after a heartbeat interval, in the next term', (voters) => {
    const cluster = ledByOne(voters)
    cluster.crash(1)
    report(cluster, 'disconnected', ...cluster.nodes.keys())
    cluster.run(heartbeatIntervalMs)
    expect(cluster.leader).toMatchObject({ id: 2, raft: { term: 2 } })
  })

  test('the next follower takes over if the first lacks an entry', () => {
    const cluster = ledByOne()
    cluster.propose(1, utf8('x'))
    cluster.settle(({ to }) => to === 2)
    cluster.crash(1)
    report(cluster, 'disconnected', 2, 3)
    cluster.run(3 * heartbeatIntervalMs)
    expect(cluster.leader).toMatchObject({ id: 3, raft: { term: 2 } })
  })

  test('one broken link does not depose a leader that another follower hears', () => {
    const cluster = ledByOne()
    report(cluster, 'disconnected', 2)
    cluster.run(2_000, ({ from, to }) => from + to === 3)
    expect(cluster.leader).toMatchObject({ id: 1, raft: { term: 1 } })
  })

  test('a reconnect cancels the suspicion, even before the next heartbeat', () => {
    const cluster = ledByOne()
    report(cluster, 'disconnected', 2, 3)
    report(cluster, 'reconnected', 2, 3)
    cluster.run(4 * heartbeatIntervalMs, ({ from }) => from === 1)
    expect(cluster.roles()).toEqual(['leader', 'follower', 'follower'])
  })

  test('a heartbeat from before the close does not cancel the suspicion', () => {
    const cluster = ledByOne()
    cluster.crash(1)
    cluster.advance(10)
    report(cluster, 'disconnected', 2, 3)
    cluster.step(2, { type: 'heard', nowMs: cluster.nowMs, from: LEADER, atMs: cluster.nowMs - 5 })
    cluster.run(heartbeatIntervalMs)
    expect(cluster.leader?.id).toBe(2)
  })

  test('a group with appointed terms waits for the timeout, because one replica may elect itself', () => {
    const cluster = new Cluster({ config: { appointed: { toCommit: (voters) => voters, toElect: () => 1 } } })
    const { raft } = cluster.node(1)
    cluster.step(1, { type: 'appointed', nowMs: 0, term: term(1), membership: raft.membership })
    cluster.settle()
    expect(cluster.node(2).raft.leader).toBe(1)
    report(cluster, 'disconnected', 2)
    cluster.run(4 * heartbeatIntervalMs, ({ to }) => to === 2)
    expect(cluster.node(2).raft).toMatchObject({ role: 'follower', wantsTerm: false })
  })
})
