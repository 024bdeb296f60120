import type { GroupId, LogIndex, NodeId } from '../../../foundation/ids.ts'
import type { HardState } from '../../../protocols/raft/effect.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Raft } from '../../../protocols/raft/raft.ts'
import { BrokenInvariant, type Invariant } from './invariant.ts'
import { PerReplica } from './per-replica.ts'

interface Durable {
  term: number
  lastIndex: number
  /**
   * The term of each synced entry, by log index. It covers only the entries that this check has seen the node write.
   */
  readonly terms: TermsByIndex
  /** Whether the node has restarted and has not been checked since. */
  isRestarted: boolean
}

/**
 * Checks that everything synced to disk survives a restart, and that Raft counts an entry as durable only if that very
 * entry (same index and term) was synced. Otherwise acknowledged writes could be lost.
 */
export class DurableLog implements Invariant {
  readonly name = 'synced state survives a restart'
  readonly #durable = new PerReplica<Durable>()

  persisted(node: NodeId, group: GroupId, hardState: HardState | undefined, entries: readonly Entry[]): void {
    const durable = this.#of(node, group)
    if (hardState !== undefined) durable.term = Math.max(durable.term, hardState.term)
    if (entries.length === 0) return
    for (const { index, term } of entries) durable.terms.set(index, term)
    durable.lastIndex = entries.at(-1)!.index
  }

  installed(node: NodeId, group: GroupId, index: LogIndex): void {
    const durable = this.#of(node, group)
    durable.terms.clear()
    durable.lastIndex = Math.max(durable.lastIndex, index)
  }

  restarted(node: NodeId): void {
    for (const durable of this.#durable.of(node)) durable.isRestarted = true
  }

  stepped(node: NodeId, group: GroupId, raft: Raft): void {
    const durable = this.#of(node, group)
    if (durable.isRestarted) this.#compare(node, durable, raft)
    // The node has truncated its log to replace conflicting entries. A crash may now leave either the old or the new
    // entries on disk, so stop requiring the old ones.
    if (raft.lastIndex < durable.lastIndex) durable.lastIndex = raft.lastIndex
    const { durableIndex } = raft
    if (durableIndex === raft.base.index) return
    const written = durable.terms.get(durableIndex)
    if (
      durableIndex > durable.lastIndex ||
      (written !== undefined && written !== raft.termAt(durableIndex))
    ) {
      const what = `node ${node} counts index ${durableIndex} of term ${raft.termAt(durableIndex)} as durable`
      const held =
        written === undefined ? `ends at ${durable.lastIndex}` : `holds one of term ${written} there`
      throw new BrokenInvariant('only synced entries count as durable', `${what}, but its synced log ${held}`)
    }
  }

  #compare(node: NodeId, durable: Durable, raft: Raft): void {
    durable.isRestarted = false
    if (raft.term < durable.term) {
      const message = `node ${node} had synced term ${durable.term} but restarted in term ${raft.term}`
      throw new BrokenInvariant(this.name, message)
    }
    // Exempt a replica that was removed from its Raft group, because it discards its log on purpose. That is safe: its
    // list of voters is empty, so it takes no part in elections.
    const isRemoved = raft.membership.voters.length === 0 && raft.base.index > 0
    if (raft.lastIndex < durable.lastIndex && !isRemoved) {
      const message = `node ${node} had synced entries up to ${durable.lastIndex} but restarted with ${raft.lastIndex}`
      throw new BrokenInvariant(this.name, message)
    }
    // Use the recovered log as the new baseline. It can be longer than the old baseline, if entries reached the disk
    // just before the crash but were never reported as synced.
    durable.lastIndex = raft.lastIndex
    durable.terms.clear()
  }

  #of(node: NodeId, group: GroupId): Durable {
    let durable = this.#durable.get(node, group)
    if (durable === undefined) {
      durable = { term: 0, lastIndex: 0, terms: new TermsByIndex(), isRestarted: false }
      this.#durable.set(node, group, durable)
    }
    return durable
  }
}

/** Maps log indexes to terms. Indexes are set mostly in order, so it uses an array that starts at the lowest one. */
class TermsByIndex {
  #first = 0
  #terms: (number | undefined)[] = []

  get(index: number): number | undefined {
    return index < this.#first ? undefined : this.#terms[index - this.#first]
  }

  set(index: number, term: number): void {
    if (this.#terms.length === 0) this.#first = index
    if (index < this.#first) {
      this.#terms = [...new Array<undefined>(this.#first - index).fill(undefined), ...this.#terms]
      this.#first = index
    }
    const place = index - this.#first
    while (this.#terms.length < place) this.#terms.push(undefined)
    this.#terms[place] = term
  }

  clear(): void {
    this.#terms = []
  }
}
