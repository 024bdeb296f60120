import { describe, expect, test } from 'vitest'
import { utf8 } from '../../src/foundation/bytes.ts'
import { ProcessesUnderTest } from '../../src/proof/clusters/engines/processes-under-test.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { waitFor } from '../../src/proof/clusters/wait-for.ts'
import { SeededRandom } from '../../src/runtime/seeded-random.ts'

const WAIT_MS_MAX = 60_000

/** `leader()` gives up before an election can end, and a busy machine can cause an election at any time. */
const leaderOf = (cluster: ProcessesUnderTest): Promise<string> =>
  waitFor('a leader', WAIT_MS_MAX, () => cluster.leader())

describe("fault injection in Dure's own processes", () => {
  test('a one-way partition deposes the leader, and healing it also reaches nodes that were paused or down', async () => {
    await using processes = await ProcessCluster.start({ nodeCount: 3 })
    const cluster = new ProcessesUnderTest(processes, new SeededRandom(1))
    // The term must be one in which this node led, or its successor may have been elected already.
    const { leader, term } = await waitFor('a leader and its term', WAIT_MS_MAX, async () => {
      const leader = await leaderOf(cluster)
      const { state, term } = await processes.status(Number(leader))
      return state === 'leader' ? { leader, term } : undefined
    })
    const others = cluster.nodes.filter((node) => node !== leader)
    // A one-way partition: the node's messages are dropped, but it receives those of the others.
    await cluster.cut(others.map((to) => ({ from: leader, to })))
    await processes.electedAfter(term, others.map(Number))
    const faultsOf = async (node: string) =>
      (await (await processes.fetch(Number(node), '/v1/faults')).json()) as Record<string, unknown>
    expect(await faultsOf(leader)).toMatchObject({ blocked: [], deaf_to: [], mute_to: others.map(Number) })
    expect(await faultsOf(others[0]!)).toMatchObject({ deaf_to: [Number(leader)], mute_to: [] })

    await cluster.pause(others[0]!)
    await cluster.kill(others[1]!)
    await cluster.cut([])
    await cluster.resume(others[0]!)
    await cluster.start(others[1]!)
    for (const node of cluster.nodes) expect(await faultsOf(node)).toMatchObject({ deaf_to: [], mute_to: [] })
    await using store = await processes.connect()
    await store.put(utf8('a'), utf8('1'), { timeoutMs: WAIT_MS_MAX })
  })

  test('the cluster survives lost, duplicated and reordered messages between nodes', async () => {
    await using processes = await ProcessCluster.start({ nodeCount: 3 })
    const cluster = new ProcessesUnderTest(processes, new SeededRandom(1))
    await using store = await processes.connect()
    await cluster.disturb({
      lossProbability: 0.1,
      duplicateProbability: 0.3,
      reorderProbability: 0.3,
      delayMs: 5,
    })
    for (let i = 0; i < 50; i++) await store.put(utf8('a'), utf8(String(i)), { timeoutMs: WAIT_MS_MAX })
    const { peers } = (await (await processes.fetch(1, '/v1/faults')).json()) as { peers: object }
    expect(peers).toMatchObject({ loss_probability: 0.1, delay_ms: 5 })
    await cluster.disturb({ delayMs: 5, nodes: ['2'] })
    const delayOf = async (node: number) =>
      ((await (await processes.fetch(node, '/v1/faults')).json()) as { peers: { delay_ms: number } }).peers
        .delay_ms
    expect(await Promise.all([1, 2, 3].map(delayOf))).toEqual([0, 5, 0])
    await cluster.disturb(undefined)
    await processes.agreed()
  })

  test('a member leaves and another joins, and faults on the removed member have no effect', async () => {
    await using processes = await ProcessCluster.start({ nodeCount: 3 })
    const cluster = new ProcessesUnderTest(processes, new SeededRandom(1))
    const removed = await cluster.removeMember()
    expect(cluster.nodes).toHaveLength(2)
    expect(cluster.nodes).not.toContain(removed)
    for (const act of ['kill', 'start', 'pause', 'resume'] as const) await cluster[act](removed)
    // The new node waits while no other node runs, and receives no faults until it is a voter.
    const left = cluster.nodes
    await Promise.all(left.map((node) => cluster.kill(node)))
    const added = cluster.addMember()
    await Promise.all(left.map((node) => cluster.start(node)))
    expect(await added).toBe('4')
    expect(cluster.nodes).toEqual([...left, '4'])
    expect(await cluster.addMember()).toBe('nobody')
    const voters = await waitFor('three voters', WAIT_MS_MAX, async () => {
      const { members } = await processes.status(Number(await leaderOf(cluster)))
      const found = members.filter(({ role }) => role === 'voter').map(({ node_id }) => String(node_id))
      return found.length === 3 ? found : undefined
    })
    expect([...voters].sort()).toEqual([...cluster.nodes].sort())
    // Like any other node, it keeps its data across a kill.
    await cluster.kill('4')
    await cluster.start('4')
    await processes.agreed()
  })
})
