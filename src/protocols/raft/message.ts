import type { LogIndex, NodeId, Term } from '../../foundation/ids.ts'
import type { Entry } from './entry.ts'
import type { Membership } from './membership.ts'

interface Envelope {
  readonly from: NodeId
  readonly to: NodeId
  /** The sender's term; for pre-votes the term it would campaign in. */
  readonly term: Term
}

export interface VoteRequest extends Envelope {
  readonly type: 'vote-request'
  readonly preVote: boolean
  readonly lastLogIndex: LogIndex
  readonly lastLogTerm: Term
  /** Set by a leadership transfer: voters respond even though they hear a leader. */
  readonly transfer: boolean
}

export interface VoteResponse extends Envelope {
  readonly type: 'vote-response'
  readonly preVote: boolean
  readonly granted: boolean
  /**
   * The voter's commit index, from which a candidate learns that entries in its own log are committed.
   *
   * This prevents a deadlock after a committed entry removes the voter from the group. A candidate that is unaware of
   * the commit still needs that node's vote. The removed node refuses if its own log is longer, yet cannot lead either.
   * Once the candidate learns of the commit, it no longer needs that vote.
   */
  readonly commitIndex: LogIndex
  readonly commitTerm: Term
}

export interface AppendRequest extends Envelope {
  readonly type: 'append-request'
  readonly previousLogIndex: LogIndex
  readonly previousLogTerm: Term
  readonly commitIndex: LogIndex
  readonly entries: readonly Entry[]
}

/**
 * A follower's response to an append request. An accepting response is sent only after the entries are synced to disk.
 */
export interface AppendResponse extends Envelope {
  readonly type: 'append-response'
  readonly accepted: boolean
  /**
   * If `accepted` is true, the last index known to match the leader's log. Otherwise, the rejected request's
   * `previousLogIndex`.
   */
  readonly matchIndex: LogIndex
  /** On rejection: the index at which the leader should probe next, and the follower's term there. */
  readonly hintIndex: LogIndex
  readonly hintTerm: Term
}

/**
 * The leader's heartbeat. It shows that the leader is alive, and its responses confirm leadership for reads. It is sent
 * without waiting for any disk write.
 */
export interface Heartbeat extends Envelope {
  readonly type: 'heartbeat'
  /** The leader's commit index, capped at the last index known to match on this follower. */
  readonly commitIndex: LogIndex
  /**
   * The ID of the newest batch of pending reads, or 0 if there is none. The follower echoes it, which confirms the
   * sender's leadership for those reads. IDs increase within a term and are never reused.
   */
  readonly readContext: number
}

export interface HeartbeatResponse extends Envelope {
  readonly type: 'heartbeat-response'
  readonly readContext: number
}

/** The last entry that a snapshot covers, and the membership at that entry. */
export interface SnapshotMeta {
  readonly index: LogIndex
  readonly term: Term
  readonly membership: Membership
}

export interface SnapshotChunk extends Envelope {
  readonly type: 'snapshot-chunk'
  readonly meta: SnapshotMeta
  /** Position of this chunk: 0, 1, 2 … */
  readonly chunk: number
  readonly last: boolean
  readonly bytes: Uint8Array
}

/**
 * Acknowledges all snapshot chunks before `nextChunk`. If `installed` is true, the follower has installed the whole
 * snapshot.
 */
export interface SnapshotResponse extends Envelope {
  readonly type: 'snapshot-response'
  readonly index: LogIndex
  /** The next chunk that the follower needs. A transfer resumes there. */
  readonly nextChunk: number
  readonly installed: boolean
}

/** The leader asks a caught-up follower to campaign at once (dissertation, section 3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: 'timeout-now'
}

export type Message =
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | Heartbeat
  | HeartbeatResponse
  | SnapshotChunk
  | SnapshotResponse
  | TimeoutNow
