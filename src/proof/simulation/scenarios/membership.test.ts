import { beforeAll, expect, test } from 'vitest'
import { overSeeds } from './testing/over-seeds.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED)
beforeAll(() => console.log(describeSeeds(seeds)))

test('AddMembership: new nodes catch up, and then count toward the majority', () => {
  overSeeds(seeds, { nodes: 3 }, (cluster) => {
    for (let i = 0; i < 10; i++) cluster.agree()
    const joined = [cluster.join(), cluster.join()]
    cluster.changeMembers(...joined.map((node) => ({ kind: 'add-learner', node }) as const))
    cluster.agree({ on: 5 })
    cluster.changeMembers(...joined.map((node) => ({ kind: 'add-voter', node }) as const))
    expect(cluster.raft(cluster.leader()).membership.voters).toEqual(cluster.ids)

    // Replicate a write to all five nodes, so that each learns that joint consensus has ended. Until then, a node may
    // still require a majority of the old members as well as of the new.
    cluster.agree({ on: 5 })
    // Any three of the five are now a majority, even if they include both new members.
    const founders = cluster.others(...joined)
    cluster.cutOff(founders[0]!, founders[1]!)
    cluster.agree({ on: 3 })
    cluster.reconnect(founders[0]!, founders[1]!)
    cluster.agree({ on: 5 })
  })
})

test('AddMembership: a node that joins after log compaction gets a snapshot that includes the membership', () => {
  overSeeds(seeds, { nodes: 3, storage: { logKeepBytes: 0 } }, (cluster) => {
    for (let i = 0; i < 10; i++) cluster.agree()
    cluster.compact(...cluster.ids)
    const node = cluster.join()
    cluster.changeMembers({ kind: 'add-voter', node })
    cluster.agree({ on: 4 })
    expect(cluster.messages.count('snapshot-chunk')).toBeGreaterThan(0)
    expect(cluster.raft(node).membership.voters).toEqual(cluster.ids)
  })
})

test('AddRemoveNodesNotLeader: the leader stays the same while two nodes join and two others leave', () => {
  overSeeds(seeds, { nodes: 3 }, (cluster) => {
    cluster.agree()
    const leader = cluster.leader()
    const { term } = cluster
    cluster.startClients(2)
    for (const node of [cluster.join(), cluster.join()]) cluster.changeMembers({ kind: 'add-voter', node })
    cluster.agree({ on: 5 })
    const leaving = cluster.others(leader).slice(0, 2)
    for (const node of leaving) cluster.changeMembers({ kind: 'remove', node })
    cluster.run(5 * cluster.electionTimeoutMs)
    expect(cluster.leader(), 'who was removed disturbs nobody').toBe(leader)
    expect(cluster.term).toBe(term)
    for (const node of leaving) cluster.retire(node)
    expect(cluster.raft(leader).membership.voters).toEqual(cluster.present)
    cluster.agree({ on: 3 })
    expect(cluster.answered).toBeGreaterThan(20)
  })
})

test('RemoveLeader: a leader that removes itself leads until the removal is committed, and is then replaced', () => {
  overSeeds(seeds, { nodes: 3 }, (cluster) => {
    cluster.agree()
    const first = cluster.leader()
    cluster.startClients(2)
    cluster.run(200)
    cluster.changeMembers({ kind: 'remove', node: first })
    cluster.until('it has stepped down', () => cluster.raft(first).role !== 'leader')
    const second = cluster.leader()
    expect(second).not.toBe(first)
    const { term } = cluster
    cluster.run(5 * cluster.electionTimeoutMs)
    expect(cluster.term).toBe(term)
    expect(cluster.raft(second).membership.voters).toEqual(cluster.others(first))
    cluster.retire(first)
    cluster.agree({ on: 2 })
  })
})

test('RemovePartitionedNode: a node that was removed while disconnected does not disrupt the cluster when it returns', () => {
  overSeeds(seeds, { nodes: 3 }, (cluster) => {
    cluster.agree()
    const leader = cluster.leader()
    const [away] = cluster.others(leader)
    cluster.cutOff(away!)
    cluster.run(2 * cluster.electionTimeoutMs)
    cluster.changeMembers({ kind: 'remove', node: away! })
    cluster.agree({ on: 2 })
    const { term } = cluster
    cluster.reconnect(away!)
    cluster.run(10 * cluster.electionTimeoutMs)
    expect(cluster.leader()).toBe(leader)
    expect(cluster.raft(leader).term).toBe(term)
    expect(cluster.raft(away!).role).not.toBe('leader')
    cluster.retire(away!)
    cluster.agree({ on: 2 })
  })
})
