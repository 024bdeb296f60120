import { logIndex } from '../../foundation/ids.ts'
import type { ArchiveLimits } from './catch-up-protocol.ts'
import type { Core } from './core.ts'
import type { Progress } from './tracker/progress.ts'
import type { Tracker } from './tracker/tracker.ts'

/** Drops flushed entries from memory, and decides which of them the host keeps in its files for lagging followers. */
export class Compaction {
  readonly #core: Core
  readonly #tracker: Tracker
  #limits: ArchiveLimits | undefined
  /** The value in the latest `retain` effect. */
  #retainedAfter: number | undefined

  constructor(core: Core, tracker: Tracker) {
    this.#core = core
    this.#tracker = tracker
  }

  /** Without `limits`, the host has no archive, so the entries that follow a snapshot in transit stay in memory. */
  compact(index: number, keepBytes: number, limits: ArchiveLimits | undefined): void {
    const core = this.#core
    const { log, archive } = core
    const isArchiving = core.role === 'leader' && (limits !== undefined || !archive.isEmpty)
    this.#limits = limits ?? this.#limits
    let limit = Math.min(index, core.appliedIndex, core.persistence.durableIndex)
    if (core.role === 'leader' && !isArchiving)
      for (const { transfer } of this.#tracker.peers) limit = Math.min(limit, transfer?.meta?.index ?? limit)
    if (!log.compact(limit, keepBytes, isArchiving ? archive : undefined)) return
    this.trimArchive()
    core.emit({ type: 'compacted', index: logIndex(log.baseIndex), term: log.baseTerm })
  }

  /** Releases the archived entries that no follower needs. */
  trimArchive(): void {
    const { archive, role } = this.#core
    if (archive.isEmpty && this.#retainedAfter === undefined) return
    const followers = role === 'leader' ? this.#tracker.peers : []
    archive.keepAfter(Math.min(...followers.map((progress) => this.#neededAfter(progress))))
    const after = archive.isEmpty ? undefined : archive.baseIndex
    if (after === this.#retainedAfter) return
    this.#retainedAfter = after
    this.#core.emit({ type: 'retain', afterIndex: after === undefined ? undefined : logIndex(after) })
  }

  /** The index after which the archive is kept for this follower. Infinite if it is not kept for it. */
  #neededAfter(progress: Progress): number {
    const { archive, nowMs } = this.#core
    const { snapshotBytes, silentMsMax } = this.#limits!
    if (progress.transfer !== undefined) return progress.transfer.meta?.index ?? Number.POSITIVE_INFINITY
    const canResume = progress.next > archive.baseIndex && nowMs - progress.lastHeardMs <= silentMsMax
    const isCheaper = progress.isRebuilding || archive.bytesAfter(progress.match) <= snapshotBytes
    return canResume && isCheaper ? progress.match : Number.POSITIVE_INFINITY
  }
}
