import { expect, test } from 'vitest'
import { keyspaceInState } from '../../cluster/wire/testing/keyspace-in-state.ts'
import { nodeInState } from '../../cluster/wire/testing/node-in-state.ts'
import { type NodeOverview, overviewNotices, overviewSummary } from './overview.ts'
import { statusExitCode } from './status-command.ts'

/** Builds the overview of a running node, with only the status fields that `overviewNotices` reads. */
const running = (node: number, version: string, copiesDiffer?: boolean): NodeOverview => ({
  node,
  process: 'running',
  ending: null,
  reason: null,
  status: nodeInState({ node_id: node, version, copies_differ: copiesDiffer, members: [] }),
  lag: 0,
})
const dead = (node: number, reason: string | null): NodeOverview => ({
  node,
  process: 'dead',
  ending: 'exited with code 1',
  reason,
  status: null,
  lag: null,
})
const textsOf = (...nodes: readonly NodeOverview[]) => overviewNotices(nodes).map(({ text }) => text)

test('a cluster whose nodes are alike has no notices', () => {
  expect(textsOf(running(1, '0.2.0', false), running(2, '0.2.0', false), dead(3, null))).toEqual([])
})

test('the network is blamed only if an unreachable node is running', () => {
  const first = running(1, '0.4.0')
  const cutOff = { ...first, status: { ...first.status!, unreachable: [2] } }
  expect(textsOf(cutOff, running(2, '0.4.0'))).toEqual([expect.stringContaining('check the network')])
  expect(textsOf(cutOff, dead(2, null))).toEqual([])
})

test('a slow node is named once', () => {
  const nodes = [running(1, '0.4.0'), running(2, '0.4.0')]
  expect(textsOf(...nodes.map((node) => ({ ...node, status: { ...node.status!, slow: [2] } })))).toEqual([
    expect.stringContaining('node 2 has been much slower than its peers'),
  ])
})

test('nodes of different versions are named, the oldest first', () => {
  // The 0.1.0 nodes omit `copiesDiffer`, because that release does not report whether replicas differ.
  const nodes = [
    running(1, '0.10.0', false),
    running(2, '0.1.0'),
    running(3, '0.9.1', false),
    running(4, '0.1.0'),
  ]
  expect(textsOf(...nodes)).toEqual([
    'nodes 2, 4 run Dure 0.1.0; node 3 runs Dure 0.9.1; node 1 runs Dure 0.10.0: update the older ones',
  ])
})

test('diverged replicas are reported once, whichever nodes know of them', () => {
  expect(textsOf(running(1, '0.2.0', true), running(2, '0.2.0', true), running(3, '0.2.0', false))).toEqual([
    'replicas have diverged: compare a backup of each member before you remove one',
  ])
})

test('partitions are reported by leader, including those without one', () => {
  const keeps = (node: number, led: number[], withoutLeader: number[] = []): NodeOverview => {
    const partitions = { total: 4, kept: [1, 2, 3, 4], led, without_leader: withoutLeader }
    return {
      ...running(node, '0.2.0'),
      status: nodeInState({ version: '0.2.0', members: [], unreachable: [], partitions }),
    }
  }
  expect(textsOf(keeps(1, [1, 2]), keeps(2, [3], [4]), keeps(3, [], [3, 4]))).toEqual([
    '4 partitions: node 1 leads 2, node 2 leads 1, node 3 leads 0',
    'partition 4 has no leader: a majority of its nodes must be up',
  ])
})

test('a node on the minority side of a network partition is not shown as a leader', () => {
  const members = [1, 2, 3, 4, 5].map((node_id) => ({ node_id, role: 'voter' }))
  const keeps = (node: number, led: number[], unreachable: number[], state = 'follower'): NodeOverview => {
    const partitions = { total: 3, kept: [1, 2, 3], led, without_leader: [] }
    const status = { node_id: node, state, term: 1, cluster_size: 5, members, unreachable, partitions }
    return { ...running(node, '0.5.0'), status: nodeInState(status) }
  }
  const cutOff = keeps(1, [1, 2], [3, 4, 5], 'leader')
  expect(textsOf(cutOff)).toEqual(['3 partitions: node 1 cannot reach a majority'])
  expect(textsOf(cutOff, keeps(3, [3], [1, 2]))).toContain(
    '3 partitions: node 1 cannot reach a majority, node 3 leads 1',
  )
  expect(overviewSummary([cutOff])).toMatch(/^no leader/)
})

test('partitions whose nodes are all down are counted', () => {
  const partitions = { total: 3, kept: [1], led: [1], without_leader: [] }
  const status = nodeInState({ version: '0.2.0', members: [], unreachable: [], partitions })
  expect(textsOf({ ...running(1, '0.2.0'), status }, dead(2, null))).toEqual([
    '3 partitions: node 1 leads 1',
    '2 partitions are on no node that answers: dure keyspace distribution names their nodes',
  ])
})

test('a node that died says why', () => {
  expect(textsOf(running(1, '0.2.0'), dead(2, 'the disk is full'))).toEqual(['node 2 died: the disk is full'])
})

function leading(other: object): NodeOverview {
  const members = [{ node_id: 1, role: 'voter' }]
  const status = { state: 'leader', leader_id: 1, term: 2, unreachable: [], members, ...other }
  return { ...running(1, '0.4.0'), status: nodeInState(status) }
}

test.for([
  ['healthy', 0, 0],
  ['under-replicated', 0, 1],
  ['unavailable', 3, 3],
] as const)('a keyspace that is %s gives exit code %i, and %i with --strict', ([state, ...codes]) => {
  const cutOff = leading({
    state: 'candidate',
    leader_id: null,
    term: 3,
    keyspaces: [keyspaceInState('carts', 'unavailable')],
  })
  const nodes = [cutOff, leading({ keyspaces: [keyspaceInState('carts', state)] })]
  expect([false, true].map((strict) => statusExitCode(nodes, { strict }))).toEqual(codes)
})

test('dead nodes, maintenance, zones and keyspaces are reported, the worst last', () => {
  const leader = leading({
    members: [
      { node_id: 1, zone: 'a' },
      { node_id: 2, zone: null, down: true, dead: true },
    ],
    maintenance: true,
    system_group: keyspaceInState('+system', 'healthy', { survives_zone_loss: false }),
    keyspaces: [
      keyspaceInState('visits', 'unavailable'),
      keyspaceInState('carts', 'under-replicated', { survives_zone_loss: false }),
    ],
  })
  expect(textsOf(leader).map((text) => text.split(':')[0])).toEqual([
    'node 2 was declared dead',
    'maintenance is on, so no rebuild starts',
    'no --zone is set on node 2',
    'the cluster would not survive the loss of a zone',
    'keyspace carts would not survive the loss of a zone',
    'keyspace carts is under-replicated',
    'keyspace visits is unavailable',
  ])
})

test('no keyspace is called unavailable on the word of one side of a network partition', () => {
  const side = (node: number, leader_id: number | null): NodeOverview => {
    const keyspaces = [keyspaceInState('products', 'unavailable')]
    const { status, ...rest } = running(node, '0.6.0')
    return { ...rest, status: { ...status!, leader_id, unreachable: [3 - node], keyspaces } }
  }
  expect(textsOf(side(1, null), side(2, null))).toEqual([expect.stringContaining('check the network')])
  expect(textsOf(side(1, 1), side(2, null))).toContain('keyspace products is unavailable')
})

test('a learner does not count towards the majority', () => {
  const members = [1, 2, 3, 4].map((node_id) => ({ node_id, role: node_id < 4 ? 'voter' : 'learner' }))
  const status = nodeInState({ node_id: 1, state: 'follower', cluster_size: 4, members })
  const nodes = [{ ...running(1, '0.6.0'), status }, ...[2, 3, 4].map((node) => dead(node, null))]
  expect(overviewSummary(nodes)).toBe('no leader: 1 of 4 nodes answer, 2 voters are needed')
})

test('--strict fails while a node is catching up', () => {
  const common = { node_id: 1, commit_index: 5_000, applied_index: 5_000 }
  const codeWith = (third: object, leader: object = {}) => {
    const follower = leading({ ...common, node_id: 3, state: 'follower', ...third })
    return statusExitCode([leading({ ...common, ...leader }), follower], { strict: true })
  }
  const catching_up = [{ node: 3, keyspace: '+system', behind: 12, unit: 'entries', stalled_seconds: 0 }]
  expect(codeWith({ catching_up })).toBe(1)
  expect(codeWith({ catching_up }, { members: [{ node_id: 3, role: 'learner' }] })).toBe(0)
  // A node may be many entries behind under load.
  expect(codeWith({ applied_index: 9, catching_up: [] })).toBe(0)
})
