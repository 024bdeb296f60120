import { expect, test } from 'vitest'
import { logIndex } from '../../foundation/ids.ts'
import { ofType, Solo, sent } from './testing/solo.ts'

const INTERVAL_MS = 5
const command = new Uint8Array([1])

/**
 * Creates a leader that counts as busy because it has just handled a proposal. All followers have acknowledged its
 * whole log.
 */
function busyLeader(voters = 3) {
  const solo = new Solo({ voters, config: { hedgeIntervalMs: INTERVAL_MS } })
  solo.lead()
  for (let id = 2; id <= voters; id++) solo.acknowledge(id, 1)
  solo.propose(command)
  solo.persisted()
  for (let id = 2; id <= voters; id++) solo.acknowledge(id, 2)
  const during = (act: () => void) => {
    const before = solo.effects.length
    act()
    return solo.effects.slice(before)
  }
  const appends = (act: () => void) =>
    sent(during(act), 'append-request').map(({ to, entries }) => [to, entries.length])
  const heartbeats = (act: () => void) => sent(during(act), 'heartbeat').map(({ to }) => to)
  return { solo, appends, heartbeats }
}

test('a busy leader sends at once to a quorum, and to the other follower in one batch', () => {
  const { solo, appends } = busyLeader()
  for (const index of [3, 4, 5]) {
    expect(appends(() => solo.propose(command))).toEqual([[2, 1]])
    solo.persisted()
    expect(solo.raft.commitIndex).toBe(index - 1)
    solo.acknowledge(2, index)
    expect(solo.raft.commitIndex).toBe(index)
  }
  expect(appends(() => solo.tick(INTERVAL_MS))).toEqual([[3, 3]])
})

test('after a pause, a write goes to all followers', () => {
  const { solo, appends } = busyLeader()
  solo.tick(INTERVAL_MS)
  expect(appends(() => solo.propose(command))).toEqual([
    [2, 1],
    [3, 1],
  ])
})

test('a silent follower delays a write by one interval, and is then replaced', () => {
  const { solo, appends } = busyLeader(5)
  expect(appends(() => solo.propose(command)).map(([to]) => to)).toEqual([2, 3])
  solo.persisted()
  solo.acknowledge(3, 3)
  expect(appends(() => solo.tick(INTERVAL_MS)).map(([to]) => to)).toEqual([4, 5])
  solo.acknowledge(5, 3)
  expect(solo.raft.commitIndex).toBe(3)
  solo.propose(command)
  expect(appends(() => solo.propose(command)).map(([to]) => to)).toEqual([3, 5])
})

test('a read that the preferred follower does not confirm is confirmed by the other', () => {
  const { solo, heartbeats } = busyLeader()
  expect(heartbeats(() => solo.read())).toEqual([2])
  const hedged = sent(solo.tick(INTERVAL_MS), 'heartbeat').find(({ to }) => to === 3)!
  expect(ofType(solo.effects, 'read')).toEqual([])
  expect(ofType(solo.heartbeatResponse(3, hedged.readContext), 'read')).toHaveLength(1)
  solo.read()
  solo.heartbeatResponse(3, hedged.readContext + 1)
  expect(heartbeats(() => solo.read())).toEqual([3])
})

test('deferred entries are sent before they are compacted, so the follower needs no snapshot', () => {
  const { solo, appends } = busyLeader()
  solo.propose(command)
  solo.persisted()
  solo.acknowledge(2, 3)
  expect(appends(() => solo.step({ type: 'compact', index: logIndex(3), keepBytes: 0 }))).toEqual([[3, 1]])
  solo.tick(INTERVAL_MS)
  expect(ofType(solo.effects, 'read-snapshot')).toEqual([])
})
