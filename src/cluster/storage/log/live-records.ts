import { assert } from '../../../foundation/assert.ts'
import { type GroupId, type LogIndex, logIndex, type Term, term } from '../../../foundation/ids.ts'
import type { HardState } from '../../../protocols/raft/effect.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Extent } from './extent.ts'
import type { LogRecord, RecoveredGroup } from './log.ts'

/**
 * Consecutive log entries of one group that are still needed and are stored in one extent. It is `GATHERING` while they
 * are in the batch that has not been written yet.
 */
export interface Run {
  extent: Extent
  first: number
  last: number
  bytes: number
}

const GATHERING: Extent = { segment: 0, startBytes: 0, endBytes: 0 }
/** The approximate overhead of an entry: its header, and its share of record headers and padding. */
const ENTRY_BYTES = 16

/** What the log must keep of one group, and where it is stored. The entries themselves are not held in memory. */
class GroupRecords {
  readonly group: GroupId
  hardState: HardState = { term: term(0), vote: undefined, commitIndex: logIndex(0) }
  base: { readonly index: LogIndex; readonly term: Term } = { index: logIndex(0), term: term(0) }
  last: LogIndex = logIndex(0)
  /** The runs of entries, sorted by log index and not overlapping. */
  readonly runs: Run[] = []

  constructor(group: GroupId) {
    this.group = group
  }
}

/** Tracks which segments still hold live entries, across all groups. */
export class LiveRecords {
  readonly groups = new Map<GroupId, GroupRecords>()
  readonly #runsOf = new Map<number, number>()
  #gathering: { readonly records: GroupRecords; readonly run: Run }[] = []
  #compactedGathering: Run[] = []
  #liveBytes = 0
  readonly #compacted: (group: GroupId, run: Run) => void

  /** `compacted` receives the entries that a compaction drops. If they are not written yet, their run is placed later. */
  constructor(compacted: (group: GroupId, run: Run) => void) {
    this.#compacted = compacted
  }

  /** The approximate size of the live entries. When part of a run is dropped, its proportional share is subtracted. */
  get liveBytes(): number {
    return this.#liveBytes
  }

  isNeeded(segment: number): boolean {
    return this.#runsOf.has(segment)
  }

  restore(recovered: RecoveredGroup, extentOf: (index: number) => Extent): void {
    const records = this.#of(recovered.group)
    records.hardState = recovered.hardState
    records.base = recovered.base
    records.last = recovered.entries.at(-1)?.index ?? recovered.base.index
    for (const entry of recovered.entries) {
      const extent = extentOf(entry.index)
      const bytes = entry.data.length + ENTRY_BYTES
      const run = records.runs.at(-1)
      if (run?.extent === extent) {
        run.last = entry.index
        run.bytes += bytes
      } else {
        records.runs.push({ extent, first: entry.index, last: entry.index, bytes })
        this.#hold(extent)
      }
      this.#liveBytes += bytes
    }
  }

  append(record: LogRecord): void {
    const records = this.#of(record.group)
    const { hardState, reset, compacted, entries } = record
    if (hardState !== undefined) records.hardState = hardState
    if (reset !== undefined) {
      this.#cutFrom(records, 0)
      records.base = reset
      records.last = reset.index
    }
    if (compacted !== undefined && compacted.index > records.base.index) {
      assert(compacted.index <= records.last, 'only entries that exist are compacted')
      this.#cutThrough(records, compacted.index)
      records.base = compacted
    }
    if (entries === undefined || entries.length === 0) return
    const first = entries[0]!.index
    const last = entries[entries.length - 1]!.index
    assert(last - first === entries.length - 1, 'the entries of a record are consecutive')
    assert(first > records.base.index, 'entries come after the base of the log')
    assert(first <= records.last + 1, 'entries leave no hole in the log')
    if (first <= records.last) this.#cutFrom(records, first)
    this.#add(records, { extent: GATHERING, first, last, bytes: bytesOf(entries) }, records.runs.length)
    records.last = last
  }

  /** Records that these still-needed entries are being rewritten from the old `segment` into the next batch. */
  move(group: GroupId, segment: number, entries: readonly Entry[]): void {
    const records = this.#of(group)
    const first = entries[0]!.index
    const last = entries.at(-1)!.index
    const at = records.runs.findIndex(
      (run) => run.extent.segment === segment && run.first <= first && last <= run.last,
    )
    const run = records.runs[at]
    assert(run !== undefined, 'what is rewritten is needed')
    const parts: Run[] = []
    if (run.first < first) parts.push(share(run, run.first, first - 1))
    if (last < run.last) parts.push(share(run, last + 1, run.last))
    this.#drop(run)
    records.runs.splice(at, 1)
    for (const part of parts) {
      const place = records.runs.findIndex((other) => other.first > part.first)
      this.#add(records, part, place === -1 ? records.runs.length : place)
    }
    const place = records.runs.findIndex((other) => other.first > first)
    const moved = { extent: GATHERING, first, last, bytes: bytesOf(entries) }
    this.#add(records, moved, place === -1 ? records.runs.length : place)
  }

  /** The runs of a group's live entries in `segment`. */
  runsIn(group: GroupId, segment: number): readonly Run[] {
    return this.groups.get(group)?.runs.filter((run) => run.extent.segment === segment) ?? []
  }

  /** Records that the entries of the pending batch are being written to `extent`. */
  place(extent: Extent): void {
    for (const run of this.#compactedGathering.splice(0)) run.extent = extent
    for (const { records, run } of this.#gathering) {
      if (run.extent !== GATHERING || run.last < run.first) continue
      this.#release(GATHERING)
      run.extent = extent
      this.#hold(extent)
      this.#join(records, run)
    }
    this.#gathering = []
  }

  #of(group: GroupId): GroupRecords {
    return this.groups.getOrInsertComputed(group, () => new GroupRecords(group))
  }

  #add(records: GroupRecords, run: Run, at: number): void {
    const before = records.runs[at - 1]
    if (run.extent === GATHERING && at === records.runs.length && before?.extent === GATHERING) {
      before.last = run.last
      before.bytes += run.bytes
    } else {
      records.runs.splice(at, 0, run)
      this.#hold(run.extent)
      if (run.extent === GATHERING) this.#gathering.push({ records, run })
    }
    this.#liveBytes += run.bytes
  }

  /**
   * Merges a run of consecutive entries into the previous run if both are in the same extent, so that there are few
   * runs to track.
   */
  #join(records: GroupRecords, run: Run): void {
    const at = records.runs.lastIndexOf(run)
    const before = records.runs[at - 1]
    if (before === undefined || before.extent !== run.extent || before.last + 1 !== run.first) return
    before.last = run.last
    before.bytes += run.bytes
    records.runs.splice(at, 1)
    this.#release(run.extent)
  }

  #cutFrom(records: GroupRecords, index: number): void {
    for (let run = records.runs.at(-1); run !== undefined && run.last >= index; run = records.runs.at(-1)) {
      if (run.first < index) {
        this.#resize(run, run.first, index - 1)
        return
      }
      records.runs.pop()
      this.#drop(run)
    }
  }

  #cutThrough(records: GroupRecords, index: number): void {
    for (let run = records.runs[0]; run !== undefined && run.first <= index; run = records.runs[0]) {
      const dropped = share(run, run.first, Math.min(run.last, index))
      if (dropped.extent === GATHERING) this.#compactedGathering.push(dropped)
      this.#compacted(records.group, dropped)
      if (run.last > index) {
        this.#resize(run, index + 1, run.last)
        return
      }
      records.runs.shift()
      this.#drop(run)
    }
  }

  #resize(run: Run, first: number, last: number): void {
    const { bytes } = share(run, first, last)
    this.#liveBytes += bytes - run.bytes
    run.first = first
    run.last = last
    run.bytes = bytes
  }

  #drop(run: Run): void {
    this.#liveBytes -= run.bytes
    this.#release(run.extent)
    run.last = run.first - 1
  }

  #hold({ segment }: Extent): void {
    this.#runsOf.set(segment, (this.#runsOf.get(segment) ?? 0) + 1)
  }

  #release({ segment }: Extent): void {
    const runs = this.#runsOf.get(segment)
    assert(runs !== undefined, 'only what is held is released')
    if (runs === 1) this.#runsOf.delete(segment)
    else this.#runsOf.set(segment, runs - 1)
  }
}

function share(run: Run, first: number, last: number): Run {
  const bytes = Math.round((run.bytes * (last - first + 1)) / (run.last - run.first + 1))
  return { extent: run.extent, first, last, bytes }
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0
  for (let i = 0; i < entries.length; i++) bytes += entries[i]!.data.length + ENTRY_BYTES
  return bytes
}
