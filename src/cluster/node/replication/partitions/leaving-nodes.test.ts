import { expect, test, vi } from 'vitest'
import { nodeId } from '../../../../foundation/ids.ts'
import { STILL_HANDING_OVER } from '../../../../ports/cluster/node-removal.ts'
import { endpoint } from '../../../../runtime/network.ts'
import { LeavingNodes } from './leaving-nodes.ts'

/** What blocks the removal of node 3, while partition 7 moves from `voters` to nodes 1, 2 and 4. */
function problemOf({ voters = [1, 2, 3], role = 'leader', down = 9 }) {
  const raft = { id: 1, role, membership: { voters, votersOutgoing: [] }, progress: [] }
  const network = { isReachable: (to: unknown) => to !== endpoint(down) }
  const reply = vi.fn()
  new LeavingNodes({
    self: 1,
    runtime: { clock: { monotonicMs: () => 0 }, network },
    groups: new Map([[7, { raft }]]),
    all: () => [{ map: {}, partition: { id: 7, members: [1, 2, 4] } }],
    nodesOf: () => [],
    wake: () => {},
  } as never).ask(nodeId(3), reply)
  return reply.mock.calls[0]![0]
}

test('a moving partition is reported as a handover, for which the command line waits', () => {
  expect(problemOf({})).toContain(`${STILL_HANDING_OVER} (partitions 7)`)
  expect(problemOf({ down: 3 })).toContain(STILL_HANDING_OVER)
  expect(problemOf({ voters: [1, 2, 4] })).toBeUndefined()
})

test.for([{ role: 'follower' }, { down: 4 }])(
  'a partition that may never move is not awaited: %o',
  (fault) => {
    expect(problemOf(fault)).toContain('still holds partitions 7')
    expect(problemOf(fault)).not.toContain(STILL_HANDING_OVER)
  },
)
