import { type NodeId, term } from '../../../foundation/ids.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import { endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'

const POLL_MS = 5
/** From then on a timeout decides, as ever. */
const GIVE_UP_MS = 5_000

/**
 * Nobody can have voted in a new group, so nobody has to be waited for: its `first` member stands as soon as it reaches a
 * majority, instead of after an election timeout. It asks first (pre-vote), and stands down where somebody else was quicker. Where `first` has no vote yet
 * another one stands. With `begunIn` the group came from another one: the nodes begin when they have copied its rows, so they are asked until they answer.
 */
export function hastenFirstElection(
  runtime: Runtime,
  group: { readonly raft: Raft; campaign(again: boolean): void },
  first?: NodeId,
  begunIn = term(0),
): void {
  const { clock, network } = runtime
  const { raft } = group
  const { voters } = raft.membership
  const standing = voters.find((node) => node === first) ?? voters.toSorted((a, b) => a - b)[0]
  if (raft.id !== standing || raft.term > begunIn) return
  const giveUpMs = clock.monotonicMs() + GIVE_UP_MS
  const isReachable = (node: NodeId): boolean => node === raft.id || network.isReachable(endpoint(node))
  const poll = (): void => {
    if (raft.term > begunIn || raft.leader !== undefined || clock.monotonicMs() > giveUpMs) return
    if (voters.filter(isReachable).length > voters.length / 2) group.campaign(begunIn > 0)
    runtime.timer(POLL_MS, poll)
  }
  runtime.timer(0, poll)
}
