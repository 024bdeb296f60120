import { expect, test, vi } from 'vitest'
import { nodeId } from '../../../../foundation/ids.ts'
import { endpoint } from '../../../../runtime/network.ts'
import { STILL_HANDING_OVER } from '../../../wire/peer-errors.ts'
import { LeavingNodes } from './leaving-nodes.ts'

/** Partition 7 moves from `voters` to nodes 1, 2 and 4. `ask` returns what blocks the removal of a node. */
function setUp({ voters = [1, 2, 3], role = 'leader', down = 9, paused = 9 }) {
  const progress = [2, 3, 4].map((id) => ({ id, lastHeardMs: id === paused ? -5_000 : 0 }))
  const raft = { id: 1, role, membership: { voters, votersOutgoing: [] }, progress }
  const network = { isReachable: (to: unknown) => to !== endpoint(down) }
  const leaving = new LeavingNodes({
    self: 1,
    runtime: { clock: { monotonicMs: () => 0 }, network },
    system: { raft: { id: 1, membership: { voters: [1, 2, 3, 4] }, progress } },
    groups: new Map([[7, { raft }]]),
    all: () => [{ map: {}, partition: { id: 7, members: [1, 2, 4] } }],
    nodesOf: () => [],
    wake: () => {},
  } as never)
  const ask = (node: number) => {
    const reply = vi.fn()
    leaving.ask(nodeId(node), reply)
    return reply.mock.calls[0]![0]
  }
  return { leaving, ask }
}

test('a moving partition is reported as a handover, for which the command line waits', () => {
  for (const fault of [{}, { down: 3 }, { down: 2 }])
    expect(setUp(fault).ask(3)).toContain(`${STILL_HANDING_OVER} (partitions 7)`)
  expect(setUp({ voters: [1, 2, 4] }).ask(3)).toBeUndefined()
})

test.for([{ role: 'follower' }, { down: 4 }, { paused: 4 }])(
  'a partition that may never move is not awaited: %o',
  (fault) => {
    const problem = setUp(fault).ask(3)
    expect(problem).toContain('still holds partitions 7')
    expect(problem).not.toContain(STILL_HANDING_OVER)
  },
)

test('the last voter cannot leave until another removal is cancelled', () => {
  const { leaving, ask } = setUp({})
  for (const node of [1, 2, 3]) ask(node)
  expect(ask(4)).toContain('is the last voter')
  leaving.cancel(nodeId(1))
  expect(ask(4)).toContain(STILL_HANDING_OVER)
})
