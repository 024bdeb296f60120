import type { GroupId, NodeId } from '../../../foundation/ids.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import { BrokenInvariant, type Invariant } from './invariant.ts'
import { PerReplica } from './per-replica.ts'

/**
 * Extra bytes allowed above `uncommittedBytesMax`. Entries that the leader creates itself, such as a no-op or a
 * membership change, are exempt from that limit.
 */
const OWN_ENTRIES_BYTES = 256

/**
 * Checks that a leader's uncommitted proposals never exceed `uncommittedBytesMax`. At that limit it must reject new
 * proposals (backpressure).
 */
export class BoundedPipeline implements Invariant {
  readonly name = 'bounded pipeline'
  readonly #boundBytes: number
  readonly #before = new PerReplica<{ readonly term: number; bytes: number }>()

  constructor(raft: { readonly uncommittedBytesMax: number }) {
    this.#boundBytes = raft.uncommittedBytesMax + OWN_ENTRIES_BYTES
  }

  stepped(node: NodeId, group: GroupId, raft: Raft): void {
    const bytes = raft.uncommittedBytes
    if (raft.role !== 'leader' || bytes === 0) {
      this.#before.delete(node, group)
      return
    }
    const { term } = raft
    const seen = this.#before.get(node, group)
    if (seen?.term !== term) {
      this.#before.set(node, group, { term, bytes })
      return
    }
    const before = seen.bytes
    seen.bytes = bytes
    if (bytes <= before || bytes <= this.#boundBytes || bytes - before <= OWN_ENTRIES_BYTES / 4) return
    throw new BrokenInvariant(
      this.name,
      `leader ${node} accepted ${bytes - before} more bytes with ${before} uncommitted: ${bytes} exceeds the limit of ${this.#boundBytes}`,
    )
  }

  restarted(node: NodeId): void {
    this.#before.forget(node)
  }
}
