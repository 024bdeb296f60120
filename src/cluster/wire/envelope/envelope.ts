import type { ForwardedCaller } from '../../../foundation/caller.ts'
import type { ErrorCode, Outcome } from '../../../foundation/errors.ts'
import type { GroupId, LogIndex, NodeId } from '../../../foundation/ids.ts'
import type { StoredRow } from '../../../ports/key-value/key-value-store.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type { Message } from '../../../protocols/raft/message.ts'
import type { CommandResult } from '../command/command.ts'
import type { ChangesEnvelope } from './change-batch.ts'
import type { CoalescedHeartbeatEnvelope } from './coalesced-heartbeat.ts'
import type { CursorPosition } from './feed-position.ts'

/**
 * What travels between endpoints. One message of the network carries many envelopes: all that a turn of the event loop
 * had for one endpoint.
 */
export type Envelope =
  | { readonly type: 'raft'; readonly group: GroupId; readonly message: Message }
  | RequestEnvelope
  | ResponseEnvelope
  | ChangesEnvelope
  | WatchEnvelope
  | CoalescedHeartbeatEnvelope

export interface RequestEnvelope {
  readonly type: 'request'
  /** Chosen by the sender, unique among its open requests. */
  readonly id: number
  readonly group: GroupId
  /** What is left of the caller's deadline. The receiver gives up then. */
  readonly timeoutMs: number
  /** 1 when a follower passed it on: it is not passed on again. */
  readonly hops: number
  readonly request: Request
  /** The user that a node passes it on for. Only members are believed. From protocol version 9 on. */
  readonly caller?: ForwardedCaller
}

export interface ResponseEnvelope {
  readonly type: 'response'
  readonly id: number
  readonly response: Response
}

/** From a watcher to the node that serves it. No answer. */
export interface WatchEnvelope {
  readonly type: 'watch'
  readonly group: GroupId
  /** The id of the request that opened the watch. */
  readonly id: number
  /**
   * Bytes of changes (`changeSizeBytes`) that the node may send in all, since it was opened; 0 ends the watch. A total,
   * so that it does no harm when one is lost, comes twice or late.
   */
  readonly allowedBytes: number
}

/** `own`: the level of the keyspace that is read; from protocol version 5 on, older nodes hang up. */
export type Consistency = 'strong' | 'eventual' | 'own'

/** What a read asks for beyond its level. From protocol version 8 on. */
export interface ReadRequirements {
  readonly isCausal: boolean
  /** The reader's session wrote the key at this version, or at a lower one; 0 if it did not. */
  readonly after: number
  /** Copies that must answer; 0 for as many as the level needs. */
  readonly read: number
}

/** For a write to a keyspace without a leader. From protocol version 8 on. */
export interface WriteRequirements {
  /** As for a read. The write gets a higher version. */
  readonly after: number
  /** The dots of the siblings that it replaces; undefined for all that the node knows. */
  readonly replaces: string | undefined
}

export type Request =
  /**
   * An encoded `Command`, passed into the log as it is but for its log time. `acknowledge`: answered once so many nodes have it on their
   * disks, in a keyspace with a primary or without a leader; from protocol version 7 on.
   */
  | {
      readonly kind: 'command'
      readonly command: Uint8Array
      readonly acknowledge?: number
      readonly requirements?: WriteRequirements
    }
  /** Answered by `value`. A keyspace with siblings answers by `rows`, with their dots in `next`. */
  | {
      readonly kind: 'get'
      readonly key: Uint8Array
      readonly consistency: Consistency
      readonly requirements?: ReadRequirements
    }
  | {
      readonly kind: 'range'
      readonly from: Uint8Array
      /** Not included; undefined for the end. */
      readonly to: Uint8Array | undefined
      readonly limit: number
      readonly consistency: Consistency
      /** The snapshot of the first page, 0 to open one. */
      readonly snapshot: number
      /** From the last row to the first; then `next` of the answer is the end of the next page. From protocol version 4 on. */
      readonly reverse?: true
      /** The node may truncate each value to this size. From protocol version 10 on. */
      readonly valueBytesMax?: number
      /** The client needs no row beyond `limit`, so the node holds no snapshot after a full page. From protocol version 10 on. */
      readonly isLastPage?: true
    }
  /**
   * Answered by `rows`: those that are there, in the order of the keys. `next` is the first key that was not looked at. From protocol
   * version 4 on; older nodes hang up.
   */
  | {
      readonly kind: 'get-many'
      readonly keys: readonly Uint8Array[]
      readonly consistency: Consistency
      /** The snapshot of the first answer, 0 to open one. */
      readonly snapshot: number
    }
  | { readonly kind: 'end-range'; readonly snapshot: number }
  /** The place of now, a strong read. Answered by `cursor`. */
  | { readonly kind: 'cursor' }
  /**
   * Followed by any number of `ChangesEnvelope`, the first at once and without a change, and answered by an error at last;
   * by the very node that was asked, a follower too, from what it has applied. Not passed on.
   */
  | {
      readonly kind: 'watch'
      readonly from: Uint8Array
      /** Not included; undefined for the end. */
      readonly to: Uint8Array | undefined
      readonly after: CursorPosition
      /**
       * Bytes of changes that may be sent until a `WatchEnvelope` allows more. While half of this or more is open, one
       * change of any size may be sent.
       */
      readonly windowBytes: number
    }
  /** Answers with the node's status as JSON. */
  | { readonly kind: 'status' }
  | MemberRequest
  /** From a member to the leader: the checksum of its rows at an entry that compares copies. Answered by a verdict, as JSON. */
  | {
      readonly kind: 'checksum-report'
      readonly node: NodeId
      readonly index: LogIndex
      readonly sum: number
    }
  | ReplicaRequest
  | KeyspaceRequest
  | BackupRequest

/**
 * From people who look after a keyspace without a leader; answered by `json`. From protocol version 5 on.
 *
 * - `repair`: compares all copies, and tells what differed.
 * - `where`: which nodes keep a key, and the version on each. Under the name `+partitions` the key is the number of a partition.
 * - `distribution`: how much each node has.
 * - `update`: changes a value that merges; answered as a commit.
 * - `resolve`: from a client that has met a transaction over several partitions, or ends its own (`ResolveRequest`). It names no keyspace.
 */
export interface KeyspaceRequest {
  readonly kind: 'keyspace'
  readonly action: 'repair' | 'where' | 'distribution' | 'update' | 'resolve' | 'snapshot'
  readonly name: string
  /** '' where none is meant. */
  readonly key: string
  /** JSON, for `update`, `resolve` and `snapshot`; else ''. */
  readonly changes: string
}

/**
 * From the node that gives out a backup to one that has a partition. From protocol version 7 on.
 *
 * - `open`: a snapshot of the partition, with all that was acknowledged before. Answered by `json`: its id and its header.
 * - `next`: its next chunk. Answered by `value`, without a value after the last.
 * - `keep`: it is still wanted. Answered by `done`.
 * - `close`: it is not. Answered by `done`.
 */
export interface BackupRequest {
  readonly kind: 'backup'
  readonly action: 'open' | 'next' | 'keep' | 'close'
  /** 0 to open one; 1 to open one of a primary keyspace without a read point. */
  readonly snapshot: number
}

/**
 * From one node to another, about rows of keyspaces without a leader: what to do is said by `action` and the fields that it needs. Answered
 * by `rows`. From protocol version 5 on.
 */
export interface ReplicaRequest {
  readonly kind: 'replica'
  readonly action: ReplicaAction
  /** A value is an encoded copy, and a version the time of its write. */
  readonly rows: readonly StoredRow[]
  readonly from: Uint8Array
  /** Not included; undefined for the end. */
  readonly to: Uint8Array | undefined
  /** From the last row to the first, as in `range`. */
  readonly isReverse: boolean
  readonly limit: number
}

/**
 * - `write`: merges copies into those of the node. The answer has what it holds then.
 * - `read`: copies by their keys.
 * - `scan`: copies of a range, deleted ones included.
 * - `sums`: the slots of the ring in which a node has something else than the sender.
 * - `exchange`: copies in some slots that are newer than those of the sender, and which of the sender's are newer.
 * - `standing`: how far a node is after the members changed, as JSON in place of a copy.
 * - `forget`: that keys were deleted. Each row says which deletion; a node that has something else keeps it.
 * - `gossip`: a message of SWIM, as JSON in place of a copy. From protocol version 8 on.
 * - `time`: what the clock on the wall of the node says. The answer has it in place of the version of a row.
 */
export type ReplicaAction =
  | 'write'
  | 'read'
  | 'scan'
  | 'time'
  | 'sums'
  | 'exchange'
  | 'standing'
  | 'forget'
  | 'gossip'

/**
 * A change of the membership, answered by `done` once it is in force. Each is safe to repeat.
 *
 * - `add`: a learner, that copies everything and decides nothing.
 * - `announce`: a member says itself where it listens now.
 * - `promote`: a learner that has caught up becomes a voter.
 * - `remove`: for good; its id is never used again.
 */
export interface MemberRequest {
  readonly kind: 'member'
  readonly change: 'add' | 'announce' | 'promote' | 'remove'
  readonly node: NodeId
  /** Where it listens; '' when that is not asked. */
  readonly peerAddress: string
  readonly httpAddress: string
  /** Even when those that are left cannot decide anything. */
  readonly force: boolean
}

export type Response =
  | { readonly status: 'command'; readonly result: CommandResult }
  /** `value` undefined and version 0 when absent. */
  | { readonly status: 'value'; readonly value: Uint8Array | undefined; readonly version: Version }
  | {
      readonly status: 'rows'
      readonly rows: readonly StoredRow[]
      /** Where the next page begins; undefined when this was the last one. */
      readonly next: Uint8Array | undefined
      /** Held for the pages to come by the node that answered, or that it asked; 0 when none is needed. */
      readonly snapshot: number
    }
  | { readonly status: 'cursor'; readonly position: CursorPosition }
  | { readonly status: 'done' }
  | { readonly status: 'json'; readonly json: string }
  | ErrorResponse

export interface ErrorResponse {
  readonly status: 'error'
  readonly code: ErrorCode
  readonly outcome: Outcome
  readonly retryable: boolean
  /** 0 for none. */
  readonly retryAfterMs: number
  readonly message: string
  /** Where the leader is thought to be: node id and client address; 0 and '' when unknown. */
  readonly leader: number
  readonly leaderAddress: string
}
