import { describe, expect, test } from 'vitest'
import { logIndex, type NodeId, nodeId } from '../../../../foundation/ids.ts'
import {
  decodeMembershipChange,
  encodeMembershipChange,
} from '../../../../protocols/raft/confchange/membership-codec.ts'
import type { MemberRequest } from '../../../wire/envelope/envelope.ts'
import type { MemberRecord } from '../../state-machine/catalog/members.ts'
import { type Decision, decideMembership, type LeaderView } from './decide-membership.ts'

const ids = (...numbers: readonly number[]): NodeId[] => numbers.map(nodeId)
const at = (node: number, removedAt?: number): MemberRecord => ({
  node: nodeId(node),
  peer: `host${node}:7000`,
  http: '',
  removedAt: removedAt === undefined ? undefined : logIndex(removedAt),
})

/** Node 1 leads 2, 3 and the learner 4; 9 was removed. */
const view = (silent: readonly number[] = [], lagEntries = 0): LeaderView => ({
  self: nodeId(1),
  membership: {
    voters: ids(1, 2, 3),
    votersOutgoing: [],
    learners: ids(4),
    learnersNext: [],
    autoLeave: false,
  },
  records: [at(1), at(2), at(3), at(4), at(9, 77)],
  protocolVersion: 3,
  versions: { dure: '0.2.0', protocol: 3 },
  isReachable: (node) => !silent.includes(node),
  isDown: (node) => silent.includes(node),
  areReplicasMoving: false,
  matchOf: (node) => 100 + node,
  isFarBehind: () => false,
  lastTermLedBy: () => 0,
  lagOf: () => ({ entries: lagEntries, isCaughtUp: lagEntries < 10 }),
})

const whileCopiesMove = (silent: readonly number[] = []): LeaderView => ({
  ...view(silent),
  areReplicasMoving: true,
})

const ask = (change: MemberRequest['change'], node: number, more: Partial<MemberRequest> = {}) =>
  ({
    kind: 'member',
    change,
    node: nodeId(node),
    peerAddress: '',
    httpAddress: '',
    force: false,
    ...more,
  }) as const

const said = (decision: Decision): string =>
  decision.kind !== 'propose' && decision.response.status === 'error'
    ? decision.response.message
    : decision.kind
const steps = (decision: Decision) => (decision.kind === 'propose' ? decision.change.steps : said(decision))
const isDone = (decision: Decision): boolean =>
  decision.kind === 'respond' && decision.response.status === 'done'

describe('adding a node', () => {
  const peerAddress = 'host6:7000'

  test('makes it a learner, and records its address', () => {
    const decision = decideMembership(ask('add', 6, { peerAddress }), view())
    expect(steps(decision)).toEqual([{ kind: 'add-learner', node: 6 }])
    const change = decision.kind === 'propose' ? decision.change : undefined
    expect(decodeMembershipChange(encodeMembershipChange(change!))).toEqual(change)
  })

  test('is idempotent for the same address, and refused for another', () => {
    expect(isDone(decideMembership(ask('add', 4, { peerAddress: 'host4:7000' }), view()))).toBe(true)
    expect(said(decideMembership(ask('add', 4, { peerAddress }), view()))).toContain(
      'is a member at host4:7000',
    )
  })

  test('is refused for a removed or out-of-range id, and for an address that is taken or missing', () => {
    expect(said(decideMembership(ask('add', 9, { peerAddress }), view()))).toContain('dure member add 10')
    expect(said(decideMembership(ask('add', 6, { peerAddress: 'host3:7000' }), view()))).toContain(
      'of node 3',
    )
    expect(said(decideMembership(ask('add', 6), view()))).toContain('give the address')
    expect(said(decideMembership(ask('add', 70_000, { peerAddress }), view()))).toContain('from 1 to 65535')
  })
})

describe('promoting a learner', () => {
  test('succeeds once it has caught up, and is idempotent', () => {
    expect(steps(decideMembership(ask('promote', 4), view()))).toEqual([{ kind: 'add-voter', node: 4 }])
    expect(isDone(decideMembership(ask('promote', 3), view()))).toBe(true)
  })

  test('is refused while it lags, or while it or too many voters do not respond', () => {
    const behind = decideMembership(ask('promote', 4), view([], 5_000))
    expect(said(behind)).toContain('5000 entries behind')
    expect(behind).toMatchObject({ response: { code: 'unavailable', retryable: true } })
    expect(said(decideMembership(ask('promote', 4), view([4])))).toContain('does not respond')
    expect(said(decideMembership(ask('promote', 4), view([2, 3])))).toContain('3 are needed')
    expect(steps(decideMembership(ask('promote', 4, { force: true }), view([2, 3])))).toHaveLength(1)
  })

  test('is refused if it does not support the protocol version of the cluster, even if forced', () => {
    const older = { ...view(), versions: { dure: '0.1.0', protocol: 2 } }
    const decision = decideMembership(ask('promote', 4, { force: true }), older)
    expect(decision).toMatchObject({ response: { code: 'invalid', retryable: false } })
    expect(said(decision)).toContain(
      'runs Dure 0.1.0 and supports protocol version 2, while the cluster uses 3',
    )
    expect(steps(decideMembership(ask('promote', 4), { ...older, protocolVersion: 2 }))).toHaveLength(1)
    expect(said(decideMembership(ask('promote', 4), { ...view(), versions: undefined }))).toContain(
      'does not respond',
    )
  })

  test('is refused for an unknown or removed node', () => {
    expect(said(decideMembership(ask('promote', 5), view()))).toContain('dure member add 5')
    expect(said(decideMembership(ask('promote', 9), view()))).toContain('was removed at entry 77')
  })
})

test.for(['0.0.0.0:7000', '[::]:7000'])(
  'the wildcard address %s is refused as a peer address',
  (peerAddress) => {
    expect(said(decideMembership(ask('add', 6, { peerAddress }), view()))).toContain('a wildcard address')
  },
)

describe('removing a member', () => {
  test('succeeds for a voter and for a learner, and is idempotent', () => {
    expect(steps(decideMembership(ask('remove', 2), view()))).toEqual([{ kind: 'remove', node: 2 }])
    expect(steps(decideMembership(ask('remove', 4), view([2, 3])))).toEqual([{ kind: 'remove', node: 4 }])
    expect(isDone(decideMembership(ask('remove', 9), view()))).toBe(true)
  })

  test('is refused if the remaining voters would have no quorum, unless forced', () => {
    const refused = decideMembership(ask('remove', 2), view([3]))
    expect(said(refused)).toContain('would have 2 voters, of which 1 respond and 2 are needed')
    expect(said(refused)).toContain('start node 3 first')
    expect(steps(decideMembership(ask('remove', 2, { force: true }), view([3])))).toHaveLength(1)
    // The unreachable node itself may be removed.
    expect(steps(decideMembership(ask('remove', 3), view([3])))).toHaveLength(1)
  })

  test('is refused while replicas are moving, unless the member does not respond or the removal is forced', () => {
    const refused = decideMembership(ask('remove', 2), whileCopiesMove())
    expect(refused).toMatchObject({ response: { code: 'unavailable', retryable: true } })
    expect(steps(decideMembership(ask('remove', 2, { force: true }), whileCopiesMove()))).toHaveLength(1)
    expect(steps(decideMembership(ask('remove', 2), whileCopiesMove([2])))).toHaveLength(1)
  })

  test('that leads first transfers leadership to the most up-to-date voter that responds', () => {
    expect(decideMembership(ask('remove', 1), view())).toMatchObject({ kind: 'hand-over', to: 3 })
    expect(decideMembership(ask('remove', 1, { force: true }), view([3]))).toMatchObject({ to: 2 })
    expect(said(decideMembership(ask('remove', 1, { force: true }), view([2, 3])))).toContain(
      'start one first',
    )
  })

  test('that leads prefers a successor that has not led recently, unless that voter is far behind', () => {
    const former = { ...view(), lastTermLedBy: (node: NodeId) => (node === 3 ? 7 : 0) }
    expect(decideMembership(ask('remove', 1), former)).toMatchObject({ kind: 'hand-over', to: 2 })
    const behind = { ...former, isFarBehind: (node: NodeId) => node === 2 }
    expect(decideMembership(ask('remove', 1), behind)).toMatchObject({ kind: 'hand-over', to: 3 })
  })

  test('is refused for the last voter, and for a node that is not a member', () => {
    const alone = { ...view(), membership: { ...view().membership, voters: ids(1) } }
    expect(said(decideMembership(ask('remove', 1, { force: true }), alone))).toContain('the only voter')
    expect(said(decideMembership(ask('remove', 8), view()))).toContain('voters 1, 2, 3, learners 4')
  })
})

test('a member can announce a new address, and a removed node that tries gets the error removed', () => {
  const moved = decideMembership(ask('announce', 2, { peerAddress: 'elsewhere:7' }), view())
  expect(steps(moved)).toEqual([{ kind: 'add-voter', node: 2 }])
  expect(isDone(decideMembership(ask('announce', 2, { peerAddress: 'host2:7000' }), view()))).toBe(true)
  expect(decideMembership(ask('announce', 9, { peerAddress: 'a:1' }), view())).toMatchObject({
    response: { code: 'removed' },
  })
})

test('an added node is admitted with one directory only', () => {
  const admit = (node: number, directoryId?: string): Decision =>
    decideMembership(ask('admit', node, { directoryId: 'new' }), {
      ...view(),
      records: [{ ...at(node), ...(directoryId !== undefined && { directoryId }) }],
    })
  expect(steps(admit(4, ''))).toEqual([{ kind: 'add-learner', node: 4 }])
  expect(isDone(admit(4, 'new'))).toBe(true)
  for (const refused of [admit(4, 'first'), admit(4), admit(3, '')])
    expect(refused).toMatchObject({ response: { code: 'forgotten' } })
})

test('a removal waits for a voter that is slow, but not down', () => {
  expect(decideMembership(ask('remove', 3), { ...view([2]), isDown: () => false })).toMatchObject({
    response: { code: 'unavailable', retryable: true },
  })
})
