import { expect, test } from 'vitest'
import { nodeId } from '../../../../foundation/ids.ts'
import { versionFromNumber } from '../../../../ports/key-value/version.ts'
import { HybridClock } from '../../../../protocols/clocks/hybrid-clock.ts'
import { ClusterClock } from './cluster-clock.ts'
import type { Peers } from './peers.ts'
import { absentReplicaRow } from './replica-codec.ts'

test('writes at once that must be newer than one from the future have different stamps', () => {
  const self = nodeId(1)
  const clock = new ClusterClock({
    clock: { monotonicMs: () => 5_000, wallMs: () => 1_800_000_000_000 },
    self,
    members: () => [self],
    peers: {} as Peers,
  })
  const now = clock.stamp()
  const future = 2 * now
  const stamps = [clock.stamp(future), clock.stamp(future), clock.stamp(future + 1), clock.stamp()]
  expect(new Set([now, ...stamps]).size).toBe(5)
  expect(Math.min(...stamps.slice(0, 3))).toBeGreaterThan(future)
  expect(stamps[3], 'the clock was not taken along').toBeLessThan(future)
})

test('a node whose clock is hours ahead stamps by the others, and never as they do', () => {
  const trueMs = 1_800_000_000_000
  const members = [1, 2, 3].map(nodeId)
  const wallMsOf = (node: number): number => (node === 1 ? trueMs + 5 * 3_600_000 : trueMs)
  const peers: Pick<Peers, 'ask' | 'onceOrSoon'> = {
    ask: (node, _, onResponse) =>
      onResponse({
        rows: [{ ...absentReplicaRow(new Uint8Array(0)), version: versionFromNumber(wallMsOf(node)) }],
        next: undefined,
      }),
    onceOrSoon: (go) => go,
  }
  const stamps: number[] = []
  for (const self of members) {
    const own = { monotonicMs: () => 5_000, wallMs: () => wallMsOf(self) }
    const clock = new ClusterClock({ clock: own, self, members: () => members, peers: peers as Peers })
    clock.whenCompared(() => stamps.push(clock.stamp()))
  }
  expect(stamps.map(HybridClock.wallMs)).toEqual([trueMs, trueMs, trueMs])
  expect(new Set(stamps).size).toBe(3)
})

test.for([
  { wrongMs: 5 * 3_600_000, reached: [] },
  { wrongMs: -5 * 3_600_000, reached: [2] },
])('a node with a wrong clock keeps the time of the cluster during a cut: %j', ({ wrongMs, reached }) => {
  let nowMs = 1_800_000_000_000
  let answering = [2, 3, 4, 5]
  const peers: Pick<Peers, 'ask' | 'onceOrSoon'> = {
    ask: (node, _, onResponse) =>
      onResponse(
        answering.includes(node)
          ? {
              rows: [{ ...absentReplicaRow(new Uint8Array(0)), version: versionFromNumber(nowMs) }],
              next: undefined,
            }
          : { rows: undefined, isSent: false, problem: 'cut off' },
      ),
    onceOrSoon: (go) => go,
  }
  const clock = new ClusterClock({
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs + wrongMs },
    self: nodeId(1),
    members: () => [1, 2, 3, 4, 5].map(nodeId),
    peers: peers as Peers,
  })
  clock.whenCompared(() => {})
  answering = reached
  nowMs += 60_000
  clock.whenCompared(() => {})
  expect(HybridClock.wallMs(clock.stamp())).toBe(nowMs)
})
