import type { LogIndex, NodeId, Term } from '../../foundation/ids.ts'
import type { Membership, MembershipChange } from './membership.ts'
import type { Message, SnapshotMeta } from './message.ts'

/** An input to the core. `nowMs` is the host's monotonic clock; the core has no clock of its own. */
export type RaftEvent =
  /**
   * Tells the core that time has passed. The host must send it by the time given in the latest `deadline` effect, and
   * may send it at any other time too.
   */
  | { readonly type: 'tick'; readonly nowMs: number }
  | (Appointment & { readonly nowMs: number })
  /**
   * The host knows that there is no leader, so campaign now. With `again`, resend the pre-vote request to voters that
   * have not responded, because they may not have started this Raft group when it was first sent.
   */
  | { readonly type: 'campaign'; readonly nowMs: number; readonly again?: boolean }
  | { readonly type: 'message'; readonly nowMs: number; readonly message: Message }
  /**
   * The host reports that it heard from a member at `atMs`, which substitutes for a Raft heartbeat or heartbeat
   * response. This only postpones timeouts, and never confirms leadership for a read.
   */
  | { readonly type: 'heard'; readonly nowMs: number; readonly from: NodeId; readonly atMs: number }
  /**
   * Member `from` closed or reset its last connection to this node. If that member is the leader, this follower
   * campaigns without waiting for its election timeout.
   *
   * Followers campaign one after another, in an order set by `rotation`. It must be the same on all nodes of a Raft
   * group, and should differ between groups, so that one node does not win every group's election.
   */
  | {
      readonly type: 'disconnected'
      readonly nowMs: number
      readonly from: NodeId
      readonly rotation?: number
    }
  /** Member `from` is connected again, which cancels `disconnected`. */
  | { readonly type: 'reconnected'; readonly nowMs: number; readonly from: NodeId }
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
  /**
   * The state machine has durably stored its state up to `index`. Log entries up to it may be dropped, except the
   * newest `keepBytes` of them.
   */
  | { readonly type: 'compact'; readonly nowMs: number; readonly index: LogIndex; readonly keepBytes: number }
  /**
   * This node was removed from the group, so discard its state machine's data. The data is replaced by installing
   * `bytes`, an empty snapshot. See `Core.isEmptied`.
   */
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
  /** Answers `read-snapshot` if reading failed. The transfer restarts later. */
  | { readonly type: 'snapshot-read-failed'; readonly nowMs: number; readonly to: NodeId }
  /** Answers `write-snapshot`. */
  | {
      readonly type: 'snapshot-written'
      readonly nowMs: number
      readonly index: LogIndex
      readonly chunk: number
    }
  /** Answers the `install-snapshot` effect, once the state machine has durably stored the snapshot. */
  | { readonly type: 'snapshot-installed'; readonly nowMs: number; readonly index: LogIndex }

/**
 * Commands from the external authority that assigns a group's terms and membership in primary-replica mode; see
 * `RaftConfig.appointed`.
 */
export type Appointment =
  /** Assigns this node a term in which no other node campaigns. The host sends it when `Raft.wantsTerm` is true. */
  | { readonly type: 'appointed'; readonly term: Term; readonly membership: Membership }
  /** Replaces the membership. */
  | { readonly type: 'members'; readonly membership: Membership }
  /** The leader steps down, in favour of another node or until it is healthy again. */
  | { readonly type: 'resign' }
