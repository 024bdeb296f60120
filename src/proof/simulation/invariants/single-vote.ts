import type { GroupId, NodeId } from '../../../foundation/ids.ts'
import type { HardState } from '../../../protocols/raft/effect.ts'
import type { Message } from '../../../protocols/raft/message.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import { BrokenInvariant, type Invariant } from './invariant.ts'
import { PerReplica } from './per-replica.ts'

/**
 * Checks that a node votes for at most one candidate per term, and that its persisted term never decreases (Raft paper,
 * 5.2). A node has voted once it sends a response that grants the vote; a candidate has voted for itself once it sends
 * vote requests. A node that restarts in the same term must remember its vote, or it could grant a second one.
 */
export class SingleVote implements Invariant {
  readonly name = 'single vote'
  /** Each replica's vote, by term. */
  readonly #votes = new PerReplica<Map<number, NodeId>>()
  readonly #terms = new PerReplica<number>()
  /** Whether the vote was checked since the node started. */
  readonly #checked = new PerReplica<true>()

  sent(node: NodeId, group: GroupId, message: Message): void {
    if (message.type === 'vote-response') {
      if (message.granted && !message.preVote) this.#voted(node, group, message.term, message.to)
    } else if (message.type === 'vote-request' && !message.preVote) {
      this.#voted(node, group, message.term, node)
    }
  }

  persisted(node: NodeId, group: GroupId, hardState: HardState | undefined): void {
    if (hardState === undefined) return
    const { term, vote } = hardState
    const before = this.#terms.get(node, group) ?? 0
    if (term < before)
      throw new BrokenInvariant(this.name, `node ${node} went from term ${before} back to ${term}`)
    this.#terms.set(node, group, term)
    if (vote !== undefined) this.#voted(node, group, term, vote)
  }

  restarted(node: NodeId): void {
    this.#checked.forget(node)
  }

  stepped(node: NodeId, group: GroupId, raft: Raft): void {
    if (this.#checked.get(node, group)) return
    this.#checked.set(node, group, true)
    const given = this.#votes.get(node, group)?.get(raft.term)
    if (given === undefined || given === raft.vote) return
    const now = raft.vote === undefined ? 'none' : `one for ${raft.vote}`
    throw new BrokenInvariant(
      'a vote is not forgotten',
      `node ${node} voted for ${given} in term ${raft.term} but restarted with ${now}`,
    )
  }

  #voted(node: NodeId, group: GroupId, term: number, vote: NodeId): void {
    let votes = this.#votes.get(node, group)
    if (votes === undefined) this.#votes.set(node, group, (votes = new Map()))
    const given = votes.get(term)
    if (given === undefined) votes.set(term, vote)
    else if (given !== vote) {
      throw new BrokenInvariant(this.name, `node ${node} voted for ${given} and for ${vote} in term ${term}`)
    }
  }
}
