import type { LogIndex, NodeId, Term } from '../../foundation/ids.ts'
import type { Entry } from './entry.ts'
import type { Membership } from './membership.ts'
import type { Message, SnapshotMeta } from './message.ts'

/** What a node persists besides its log. Term and vote are written atomically. */
export interface HardState {
  readonly term: Term
  readonly vote: NodeId | undefined
  readonly commitIndex: LogIndex
}

export type Role = 'follower' | 'pre-candidate' | 'candidate' | 'leader'

/**
 * An action that the host must perform, in order. The core holds back messages that depend on the disk until the
 * matching `persisted` event, so a host cannot send one too early.
 */
export type Effect =
  /** Send this message to a peer. The host need not wait for any disk write first. */
  | { readonly type: 'send'; readonly message: Message }
  /**
   * Write this data to disk and sync it, in `sequence` order, then send a `persisted` event. Several writes may share
   * one sync. Before appending `entries`, truncate the stored log at the first one's index.
   */
  | {
      readonly type: 'persist'
      readonly sequence: number
      /**
       * The term and vote to persist; undefined if unchanged. A change of only the commit index does not cause a
       * `persist` effect.
       */
      readonly hardState: HardState | undefined
      readonly entries: readonly Entry[]
      /**
       * Discard the log and restart it after this position, because a snapshot was installed. Do this before writing
       * the entries.
       */
      readonly reset: { readonly index: LogIndex; readonly term: Term } | undefined
    }
  /** Apply these entries to the state machine, in order. They are committed, and durable on this node. */
  | { readonly type: 'apply'; readonly entries: readonly Entry[] }
  /**
   * The commands of a `propose` event were appended to the log in `term`, starting at `firstIndex`. They are not
   * committed yet.
   */
  | { readonly type: 'proposed'; readonly token: number; readonly firstIndex: LogIndex; readonly term: Term }
  /** A `propose`, `change-membership` or `read` was rejected, and will never take effect. */
  | {
      readonly type: 'refused'
      readonly token: number
      readonly reason: RefusalReason
      readonly leader: NodeId | undefined
    }
  /**
   * The `read` request with this token may be served, linearizably, once the state machine has applied the log up to
   * `index`.
   */
  | { readonly type: 'read'; readonly token: number; readonly index: LogIndex }
  /** Role, term or leader changed. */
  | { readonly type: 'role'; readonly role: Role; readonly term: Term; readonly leader: NodeId | undefined }
  /**
   * A new membership takes effect at log `index`. This is emitted right before the `apply` effect that starts with the
   * membership entry, or after a snapshot was installed at `index`. The host stores the latest membership with each
   * batch that it applies.
   */
  | { readonly type: 'membership'; readonly membership: Membership; readonly index: LogIndex }
  /** Send a `tick` no later than this time. Replaces the previous deadline. */
  | { readonly type: 'deadline'; readonly atMs: number }
  /** The core has dropped the entries up to and including `index`; the host may drop them from its log. */
  | { readonly type: 'compacted'; readonly index: LogIndex; readonly term: Term }
  /**
   * Read a snapshot chunk to send to a follower. If `index` is undefined, take a new snapshot and read chunk 0.
   * Otherwise read `chunk` of the snapshot at `index`. If the state machine has never been flushed to disk, flush it
   * first, or the snapshot would be empty.
   */
  | {
      readonly type: 'read-snapshot'
      readonly to: NodeId
      readonly index: LogIndex | undefined
      readonly chunk: number
    }
  /** The transfer to this follower has finished or was aborted: release its resources. */
  | { readonly type: 'snapshot-done'; readonly to: NodeId }
  /** Store a chunk of an incoming snapshot. Chunk 0 discards an unfinished snapshot. */
  | {
      readonly type: 'write-snapshot'
      readonly meta: SnapshotMeta
      readonly chunk: number
      readonly last: boolean
      readonly bytes: Uint8Array
    }
  /** Replace the state machine's data with the received snapshot, in one durable step. */
  | { readonly type: 'install-snapshot'; readonly meta: SnapshotMeta }

/**
 * - `not-leader`: retry at `leader`, if one is known.
 * - `leader-changing`: a leadership transfer is in progress.
 * - `overloaded`: too many bytes are uncommitted.
 * - `leadership-lost`: the node stepped down before it could confirm the read.
 * - `membership-busy`: another membership change is in progress.
 * - `membership-invalid`: the change is invalid, for example because it leaves no voter, or leaves a configuration that
 *   is not joint.
 */
export type RefusalReason =
  | 'not-leader'
  | 'leader-changing'
  | 'overloaded'
  | 'leadership-lost'
  | 'membership-busy'
  | 'membership-invalid'
