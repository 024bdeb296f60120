import type { GroupId, NodeId } from '../../../foundation/ids.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import { BrokenInvariant, type Invariant } from './invariant.ts'
import { PerReplica } from './per-replica.ts'

/**
 * A leader advances its commit index only to entries of its own term, which commits earlier entries with them (Raft
 * paper, 5.4.2). The rule is checked directly, because the data loss that it prevents (figure 8) needs four elections
 * in a specific order, and would rarely show up.
 */
export class OwnTermCommit implements Invariant {
  readonly name = 'a leader commits entries of its own term'
  readonly #led = new PerReplica<{ readonly term: number; commitIndex: number }>()

  stepped(node: NodeId, group: GroupId, raft: Raft): void {
    const { role, term, commitIndex } = raft
    const before = this.#led.get(node, group)
    if (role !== 'leader') {
      if (before !== undefined) this.#led.delete(node, group)
      return
    }
    if (before?.term !== term) {
      this.#led.set(node, group, { term, commitIndex })
      return
    }
    if (commitIndex === before.commitIndex) return
    before.commitIndex = commitIndex
    const of = raft.termAt(commitIndex)
    if (of === term) return
    throw new BrokenInvariant(
      this.name,
      `leader ${node} of term ${term} committed index ${commitIndex} of term ${of} by counting its replicas`,
    )
  }

  restarted(node: NodeId): void {
    this.#led.forget(node)
  }
}
