import { checksum } from '../../../foundation/checksum.ts'
import type { GroupId, NodeId } from '../../../foundation/ids.ts'
import type { HardState } from '../../../protocols/raft/effect.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import { BrokenInvariant, type Invariant } from './invariant.ts'

/**
 * The term and checksum of a persisted log entry. If entries of several terms were persisted at the same index, which
 * is rare, `next` links them into a list.
 */
interface Known {
  readonly term: number
  readonly sum: number
  readonly next: Known | undefined
}

/**
 * Checks log matching: entries with the same index and term are identical on all nodes (Raft paper, figure 3). It
 * remembers a checksum of every persisted entry by index and term, so it never has to compare whole logs.
 */
export class LogMatching implements Invariant {
  readonly name = 'log matching'
  /** The known entries, by group and log index. */
  readonly #entries = new Map<GroupId, (Known | undefined)[]>()

  persisted(
    node: NodeId,
    group: GroupId,
    _hardState: HardState | undefined,
    entries: readonly Entry[],
  ): void {
    if (entries.length === 0) return
    let all = this.#entries.get(group)
    if (all === undefined) this.#entries.set(group, (all = []))
    for (const entry of entries) {
      const { index, term } = entry
      const sum = checksum(entry.data, entry.kind.length)
      const newest = all[index]
      let known = newest
      while (known !== undefined && known.term !== term) known = known.next
      if (known === undefined) all[index] = { term, sum, next: newest }
      else if (known.sum !== sum) {
        const place = `index ${entry.index}, term ${entry.term}`
        throw new BrokenInvariant(
          this.name,
          `node ${node} holds a different entry than its peers at ${place}`,
        )
      }
    }
  }
}
