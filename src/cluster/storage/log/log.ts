import type { GroupId, LogIndex, Term } from '../../../foundation/ids.ts'
import type { HardState } from '../../../protocols/raft/effect.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'

/**
 * A change to one Raft group's part of the shared log. The fields mirror the Raft core's `persist` and `compacted`
 * effects.
 */
export interface LogRecord {
  readonly group: GroupId
  readonly hardState?: HardState | undefined
  /** Drops the group's whole log, which restarts after this position. Applied before `entries`. */
  readonly reset?: { readonly index: LogIndex; readonly term: Term } | undefined
  /** Entries up to and including this position are no longer needed. Applied before `entries`. */
  readonly compacted?: { readonly index: LogIndex; readonly term: Term } | undefined
  /** Entries to append, with consecutive indexes. They replace all existing entries from the first one's index on. */
  readonly entries?: readonly Entry[] | undefined
}

/** The recovered state of one group. */
export interface RecoveredGroup {
  readonly group: GroupId
  readonly hardState: HardState
  /** The position before the first entry: (0, 0), or where the log was compacted or reset. */
  readonly base: { readonly index: LogIndex; readonly term: Term }
  readonly entries: readonly Entry[]
}

/**
 * One segmented write-ahead log per node, shared by all of its Raft groups.
 *
 * Appends take effect in order. Records that arrive during a sync are batched into the next one (group commit). `done`
 * is called once the record is durable. A failed write or sync is fatal: it goes to `Runtime.abort`, never to `done`.
 */
export interface Log {
  append(record: LogRecord, done: () => void): void
  /**
   * Keeps a group's entries after `afterIndex` readable once they are compacted, until the next call or a restart. With
   * undefined, keeps none.
   */
  retain(group: GroupId, afterIndex: LogIndex | undefined): void
  /** Gives up the oldest retained entries, until the segments that are kept only for such entries fit in this size. */
  limitRetained(bytesMax: number): void
  /**
   * Reads retained entries from `fromIndex` on: one, and further ones that fit in `bytesMax`. Calls back without entries
   * if that index is not retained, and not at all once the log is closing.
   */
  read(group: GroupId, fromIndex: LogIndex, bytesMax: number, done: (entries: readonly Entry[]) => void): void
  /** The size of the segments that are kept only for retained entries. */
  readonly retainedBytes: number
  /** The total size of the segments. */
  readonly sizeBytes: number
  /** When the write in flight began, or else when the oldest unsynced record was appended; undefined if there is none. */
  readonly waitingSinceMs: number | undefined
  /** How long the last batch took to write and sync. */
  readonly lastSyncMs: number
  /** Completes the pending appends and closes the files. */
  close(done: () => void): void
}
