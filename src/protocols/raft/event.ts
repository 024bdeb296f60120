import type { LogIndex, NodeId, Term } from '../../foundation/ids.ts'
import type { Membership, MembershipChange } from './membership.ts'
import type { Message, SnapshotMeta } from './message.ts'

/**
 * What happens to a core. `nowMs` is the host's monotonic clock; the core has none of its own and never sees it go
 * back.
 */
export type RaftEvent =
  /** Time passed: the deadline of the last `deadline` effect, or any other moment. */
  | { readonly type: 'tick'; readonly nowMs: number }
  | (Appointment & { readonly nowMs: number })
  /**
   * The host knows that nobody leads: stand now, as after an election timeout. `again`: ask once more who has not answered, who may not have had
   * the group yet.
   */
  | { readonly type: 'campaign'; readonly nowMs: number; readonly again?: boolean }
  | { readonly type: 'message'; readonly nowMs: number; readonly message: Message }
  /** The host heard a member at `atMs`, in place of a heartbeat or its answer. This only puts off timeouts, and confirms no read. */
  | { readonly type: 'heard'; readonly nowMs: number; readonly from: NodeId; readonly atMs: number }
  /** Commands to append, in order; answered by one `proposed` or `refused` effect with the same `token`. */
  | {
      readonly type: 'propose'
      readonly nowMs: number
      readonly token: number
      readonly commands: readonly Uint8Array[]
    }
  | {
      readonly type: 'change-membership'
      readonly nowMs: number
      readonly token: number
      readonly change: MembershipChange
    }
  /** Asks for a linearizable read point; answered by one `read` or `refused` effect with the same `token`. */
  | { readonly type: 'read'; readonly nowMs: number; readonly token: number }
  /** Every `persist` effect up to `sequence` is synced. */
  | { readonly type: 'persisted'; readonly nowMs: number; readonly sequence: number }
  | { readonly type: 'transfer-leadership'; readonly nowMs: number; readonly to: NodeId }
  /** The state up to `index` is durable elsewhere; entries up to it may be dropped, but for the newest `keepBytes`. */
  | { readonly type: 'compact'; readonly nowMs: number; readonly index: LogIndex; readonly keepBytes: number }
  /** This node was removed, and its table may be emptied. `bytes` are a snapshot chunk without rows. See `Core.isEmptied`. */
  | { readonly type: 'empty'; readonly nowMs: number; readonly bytes: Uint8Array }
  /** Answers `read-snapshot`. */
  | {
      readonly type: 'snapshot-read'
      readonly nowMs: number
      readonly to: NodeId
      readonly meta: SnapshotMeta
      readonly chunk: number
      readonly last: boolean
      readonly bytes: Uint8Array
    }
  /** Answers `read-snapshot` when it could not be read. The transfer starts again later. */
  | { readonly type: 'snapshot-read-failed'; readonly nowMs: number; readonly to: NodeId }
  /** Answers `write-snapshot`. */
  | {
      readonly type: 'snapshot-written'
      readonly nowMs: number
      readonly index: LogIndex
      readonly chunk: number
    }
  /** Answers `install-snapshot`: the table holds it, durably. */
  | { readonly type: 'snapshot-installed'; readonly nowMs: number; readonly index: LogIndex }

/** What is decided outside of the log, where terms and members are given: see `RaftConfig.appointed`. */
export type Appointment =
  /** Answers `wantsTerm`: no other node stands in this term. */
  | { readonly type: 'appointed'; readonly term: Term; readonly membership: Membership }
  /** The members are others from now on. */
  | { readonly type: 'members'; readonly membership: Membership }
  /** Who leads stops, for another one or until it is well again. */
  | { readonly type: 'resign' }
