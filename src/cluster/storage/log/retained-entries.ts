import type { GroupId } from '../../../foundation/ids.ts'
import type { Run } from './live-records.ts'

interface Retention {
  readonly afterIndex: number
  /** Sorted by log index. */
  readonly runs: Run[]
}

/**
 * Tracks the compacted entries that lagging followers still need. Recovery does not need them, so they are never
 * rewritten: they only delay the removal of their segments.
 */
export class RetainedEntries {
  readonly #groups = new Map<GroupId, Retention>()
  /** A cache of `segments`. */
  #segments: ReadonlySet<number> | undefined

  /** The segments that hold retained entries. */
  get segments(): ReadonlySet<number> {
    this.#segments ??= new Set(
      [...this.#groups.values()].flatMap(({ runs }) => runs.map(({ extent }) => extent.segment)),
    )
    return this.#segments
  }

  retain(group: GroupId, afterIndex: number | undefined): void {
    const runs = this.#groups.get(group)?.runs ?? []
    if (afterIndex === undefined) this.#groups.delete(group)
    else this.#groups.set(group, { afterIndex, runs: runs.filter(({ last }) => last > afterIndex) })
    this.#segments = undefined
  }

  /** Keeps the run, if its group asked for that. */
  compacted(group: GroupId, run: Run): void {
    const retention = this.#groups.get(group)
    if (retention === undefined || run.last <= retention.afterIndex) return
    retention.runs.push(run)
    this.#segments = undefined
  }

  /** Call it before segments are released, because a run that was retained before it was written has a segment now. */
  refresh(): void {
    this.#segments = undefined
  }

  runOf(group: GroupId, index: number): Run | undefined {
    return this.#groups.get(group)?.runs.find(({ first, last }) => first <= index && index <= last)
  }

  /** Gives up the entries in this segment, and the earlier ones of their groups, which are useless without them. */
  giveUp(segment: number): void {
    for (const [group, { runs }] of this.#groups) {
      const lost = runs.findLast(({ extent }) => extent.segment === segment)
      if (lost !== undefined) this.retain(group, lost.last)
    }
  }
}
