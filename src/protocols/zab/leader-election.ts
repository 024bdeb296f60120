import type { NodeId } from '../../foundation/ids.ts'
import type { Vote } from './message.ts'

/**
 * Zab's leader election (phase 0): the nodes vote for the node with the most recent log. Electing another node is still
 * safe, because the later phases do not rely on this choice.
 */
export class LeaderElection {
  readonly round: number
  readonly #majority: number
  readonly #votes = new Map<NodeId, Vote>()
  readonly #settled = new Map<NodeId, NodeId>()
  vote: Vote

  constructor(round: number, majority: number, own: Vote) {
    this.round = round
    this.#majority = majority
    this.vote = own
    this.#votes.set(own.candidate, own)
  }

  /** Records another node's vote. Returns whether this node changed its own vote as a result. */
  onVote(from: NodeId, self: NodeId, vote: Vote): boolean {
    this.#votes.set(from, vote)
    if (!isBetter(vote, this.vote)) return false
    this.vote = vote
    this.#votes.set(self, vote)
    return true
  }

  /** Records the leader that another node follows. Returns that leader if a majority follows it. */
  onLeaderReport(from: NodeId, leader: NodeId): NodeId | undefined {
    this.#settled.set(from, leader)
    const followers = [...this.#settled.values()].filter((other) => other === leader).length
    // Add one for this node, which would follow that leader too.
    return followers + 1 >= this.#majority && this.#settled.has(leader) ? leader : undefined
  }

  get isAgreed(): boolean {
    const same = [...this.#votes.values()].filter(({ candidate }) => candidate === this.vote.candidate)
    return same.length >= this.#majority
  }
}

function isBetter(left: Vote, right: Vote): boolean {
  const pairs = [
    [left.current, right.current],
    [left.lastEpoch, right.lastEpoch],
    [left.length, right.length],
    [left.candidate, right.candidate],
  ] as const
  const [a, b] = pairs.find(([one, other]) => one !== other) ?? [0, 0]
  return a > b
}
