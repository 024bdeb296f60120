import type { LogIndex, NodeId } from '../../foundation/ids.ts'
import type { RaftConfig } from './config.ts'
import type { Entry } from './entry.ts'

/**
 * The events of a host that reads compacted entries back from its log files, and paces the catch-up of all its groups.
 * They are not part of `dure/raft`, because hosts switch over its events and effects exhaustively.
 */
export type CatchUpEvent =
  /** Like `compact`, but entries that a follower still needs leave the memory too, and stay in the log files. */
  | {
      readonly type: 'archive'
      readonly nowMs: number
      readonly index: LogIndex
      readonly keepBytes: number
      readonly limits: ArchiveLimits
    }
  /** Answers `read-archive`. Without entries, the host no longer has the one at `fromIndex`. */
  | {
      readonly type: 'archive-read'
      readonly nowMs: number
      readonly to: NodeId
      readonly fromIndex: LogIndex
      readonly entries: readonly Entry[]
    }
  /** Answers `await-window`. */
  | { readonly type: 'window-open'; readonly nowMs: number; readonly to: NodeId }

/** Only a host that sends `archive` events, or sets `sharesPaths`, gets these effects. */
export type CatchUpEffect =
  /** Keep the entries after this index readable when they are compacted. If it is undefined, keep none. */
  | { readonly type: 'retain'; readonly afterIndex: LogIndex | undefined }
  /** Read consecutive entries from `fromIndex` on: at least one, and further ones that fit in `bytesMax`. */
  | {
      readonly type: 'read-archive'
      readonly to: NodeId
      readonly fromIndex: LogIndex
      readonly bytesMax: number
    }
  /** Answer once the path to this follower has room for one message of entries that it has missed. */
  | { readonly type: 'await-window'; readonly to: NodeId }

/** When a leader stops keeping compacted entries for a follower, which then needs a snapshot. */
export interface ArchiveLimits {
  /**
   * The size of a snapshot, beyond which a backlog costs more than it saves. It does not apply to a follower that is
   * catching up from a snapshot, which would only get another one.
   */
  readonly snapshotBytes: number
  readonly silentMsMax: number
}

export interface CatchUpConfig extends RaftConfig {
  /** Several groups send to the same peers, so the host decides when missed entries may be sent. */
  readonly sharesPaths?: boolean
}

/** What a leader knows of the path to a follower. */
export interface PathState {
  /** What was sent without an acknowledgement. */
  readonly inflightBytes: number
  readonly lastHeardMs: number
}
