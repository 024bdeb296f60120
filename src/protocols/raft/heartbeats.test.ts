import { expect, test } from 'vitest'
import { Solo, sent } from './testing/solo.ts'

const INTERVAL_MS = 50

function idleLeader() {
  const solo = new Solo({ config: { slowsIdleHeartbeats: true, heartbeatIntervalMs: INTERVAL_MS } })
  solo.lead()
  solo.persisted()
  for (const id of [2, 3]) solo.acknowledge(id, 1)
  solo.tick(INTERVAL_MS)
  const heartbeatsIn = (durationMs: number) =>
    sent(solo.tick(durationMs), 'heartbeat').filter(({ to }) => to === 2)
  return { solo, heartbeatsIn }
}

test('an idle leader skips every other heartbeat', () => {
  expect(idleLeader().heartbeatsIn(4 * INTERVAL_MS)).toHaveLength(2)
})

test('the first commit after an idle period reaches the followers within one interval', () => {
  const { solo, heartbeatsIn } = idleLeader()
  solo.propose(new Uint8Array([1]))
  solo.persisted()
  for (const id of [2, 3]) solo.acknowledge(id, 2)
  expect(heartbeatsIn(INTERVAL_MS)).toMatchObject([{ commitIndex: 2 }])
})

test('a leader with a lagging follower sends every heartbeat', () => {
  const { solo, heartbeatsIn } = idleLeader()
  solo.propose(new Uint8Array([1]))
  solo.persisted()
  solo.acknowledge(2, 2)
  expect(heartbeatsIn(4 * INTERVAL_MS)).toHaveLength(4)
})
