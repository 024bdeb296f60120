import { type GroupId, type LogIndex, logIndex, type Term, term } from '../../../foundation/ids.ts'
import type { HardState } from '../../../protocols/raft/effect.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Batch } from './batch.ts'
import { type Extent, extentAt } from './extent.ts'
import type { RecoveredGroup } from './log.ts'
import { decodeBatch, type RecordVisitor } from './record-decoder.ts'

/**
 * Replays segments, oldest first. The oldest remaining segment may start in the middle of a group's history, because
 * later records made the earlier part obsolete. So holes are tolerated during replay and checked at the end.
 */
export class Replay implements RecordVisitor {
  readonly #groups = new Map<GroupId, ReplayedGroup>()
  #extent: Extent | undefined
  /**
   * The oldest segment that the log still needs, according to the replayed records. Earlier ones may have been deleted.
   */
  oldestNeeded = 1

  play({ segment, offsetBytes, endBytes, body }: Batch): void {
    this.#extent = extentAt(this.#extent, segment, offsetBytes)
    this.#extent.endBytes = endBytes
    decodeBatch(body, this)
  }

  hardState(group: GroupId, hardState: HardState): void {
    this.#of(group).hardState = hardState
  }

  reset(group: GroupId, index: LogIndex, inTerm: Term): void {
    const replayed = this.#of(group)
    replayed.base = { index, term: inTerm }
    replayed.last = index
    replayed.slots = []
  }

  compacted(group: GroupId, index: LogIndex, inTerm: Term): void {
    const replayed = this.#of(group)
    if (index > replayed.base.index) replayed.compact({ index, term: inTerm })
  }

  restated(group: GroupId, base: { readonly index: LogIndex; readonly term: Term }, last: LogIndex): void {
    const replayed = this.#of(group)
    replayed.compact(base)
    replayed.last = last
    replayed.truncate(last + 1)
  }

  entries(group: GroupId, entries: readonly Entry[]): void {
    const replayed = this.#of(group)
    replayed.truncate(entries[0]!.index)
    for (const entry of entries) replayed.put(entry, this.#extent!)
    replayed.last = entries.at(-1)!.index
  }

  rewritten(group: GroupId, entries: readonly Entry[]): void {
    const replayed = this.#of(group)
    for (const entry of entries) replayed.put(entry, this.#extent!)
  }

  released(segment: number): void {
    this.oldestNeeded = Math.max(this.oldestNeeded, segment)
  }

  /**
   * Discards everything replayed so far. Called at a gap in the segment numbers, which is valid only if all segments
   * before the gap are no longer needed.
   */
  restart(): void {
    this.#groups.clear()
  }

  /** The recovered groups, and a description of the first missing entry, if any. */
  finish(): { readonly groups: readonly ReplayedGroup[]; readonly missing: string | undefined } {
    const groups = [...this.#groups.values()].sort((a, b) => a.group - b.group)
    let missing: string | undefined
    for (const replayed of groups) missing ??= replayed.finish()
    return { groups, missing }
  }

  #of(group: GroupId): ReplayedGroup {
    return this.#groups.getOrInsertComputed(group, () => new ReplayedGroup(group))
  }
}

interface Slot {
  readonly entry: Entry
  readonly extent: Extent
}

export class ReplayedGroup implements RecoveredGroup {
  readonly group: GroupId
  hardState: HardState = { term: term(0), vote: undefined, commitIndex: logIndex(0) }
  base: { readonly index: LogIndex; readonly term: Term } = { index: logIndex(0), term: term(0) }
  last: LogIndex = logIndex(0)
  /** `slots[i]` has the entry at index `#first + i`. */
  slots: (Slot | undefined)[] = []
  entries: readonly Entry[] = []
  #first = 0

  constructor(group: GroupId) {
    this.group = group
  }

  /** Forgets compacted entries at once, because segments that were retained for a follower may exceed the memory. */
  compact(base: ReplayedGroup['base']): void {
    this.base = base
    this.#first += this.slots.splice(0, base.index + 1 - this.#first).length
  }

  truncate(from: number): void {
    if (from - this.#first < this.slots.length) this.slots.length = Math.max(0, from - this.#first)
  }

  put(entry: Entry, extent: Extent): void {
    if (this.slots.length === 0) this.#first = entry.index
    if (entry.index < this.#first) {
      this.slots = [...new Array<undefined>(this.#first - entry.index).fill(undefined), ...this.slots]
      this.#first = entry.index
    }
    const at = entry.index - this.#first
    while (this.slots.length < at) this.slots.push(undefined)
    this.slots[at] = { entry, extent }
  }

  at(index: number): Entry | undefined {
    return this.slots[index - this.#first]?.entry
  }

  extentOf(index: number): Extent {
    return this.slots[index - this.#first]!.extent
  }

  /**
   * Collects the group's entries after its compaction point. Returns a description of the first missing one, if any.
   */
  finish(): string | undefined {
    const entries: Entry[] = []
    for (let index = this.base.index + 1; index <= this.last; index++) {
      const entry = this.at(index)
      if (entry === undefined)
        return `entry ${index} of group ${this.group}, which ends at ${this.last}, is missing`
      entries.push(entry)
    }
    this.entries = entries
    return undefined
  }
}
