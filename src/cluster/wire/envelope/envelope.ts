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
 * The unit of communication between endpoints. One network message carries all the envelopes that an
 * event-loop iteration produced for one endpoint.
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
  /** The time left until the caller's deadline, at which the receiver abandons the request. */
  readonly timeoutMs: number
  /** How often the request has been forwarded: 0, or 1 if a follower forwarded it. It is forwarded at most once. */
  readonly hops: number
  /** In a forwarded request, the store format that the client requires. Since protocol version 14. */
  readonly clientFormat?: number | undefined
  readonly request: Request
  /** The user on whose behalf a node forwards the request. Trusted only from members. */
  readonly caller?: ForwardedCaller
}

export interface ResponseEnvelope {
  readonly type: 'response'
  readonly id: number
  readonly response: Response
}

/** Flow control from a watcher to the node that serves it. There is no response. */
export interface WatchEnvelope {
  readonly type: 'watch'
  readonly group: GroupId
  /** The id of the request that opened the watch. */
  readonly id: number
  /**
   * The total bytes of changes (`changeSizeBytes`) that the node may send since the watch opened; 0 ends the
   * watch. A running total tolerates lost, duplicate and delayed envelopes.
   */
  readonly allowedBytes: number
}

/** A read's consistency level. `own` means the level configured for the keyspace. */
export type Consistency = 'strong' | 'eventual' | 'own'

/** The requirements of a read in addition to its consistency level. */
export interface ReadRequirements {
  readonly isCausal: boolean
  /**
   * For read-your-writes: a version at least as high as this client session's last write to the key, or 0 if the
   * session has not written the key.
   */
  readonly after: number
  /** The number of replicas that must respond; 0 for the level's default. */
  readonly read: number
}

/** The requirements of a write to a leaderless keyspace. */
export interface WriteRequirements {
  /** The write must get a higher version than this, so that it is ordered after the session's last write to the key. */
  readonly after: number
  /**
   * The causal context, which identifies the concurrent values (siblings) that the write replaces. If it is undefined,
   * the write replaces all siblings that the node knows.
   */
  readonly replaces: string | undefined
}

export type Request =
  /**
   * An encoded `Command`, appended to the log unchanged except for its log time. `acknowledge` is the number of nodes
   * that must have it on disk before the response, in a primary-replica or leaderless keyspace (since protocol version
   * 7).
   */
  | {
      readonly kind: 'command'
      readonly command: Uint8Array
      readonly acknowledge?: number
      readonly requirements?: WriteRequirements
    }
  /**
   * Reads one key, and is normally answered by `value`. A keyspace that keeps concurrent values (siblings) answers with
   * `rows` instead, and puts their causal context in that response's `next` field.
   */
  | {
      readonly kind: 'get'
      readonly key: Uint8Array
      readonly consistency: Consistency
      readonly requirements?: ReadRequirements
    }
  | {
      readonly kind: 'range'
      readonly from: Uint8Array
      /** Exclusive; undefined for no upper bound. */
      readonly to: Uint8Array | undefined
      readonly limit: number
      readonly consistency: Consistency
      /** The ID of the read snapshot that the first page's response returned; 0 on the first page, to open one. */
      readonly snapshot: number
      /**
       * Reads in descending key order. The response's `next` is then the upper bound of the next page.
       */
      readonly reverse?: true
      /** The node may truncate each value to this size. */
      readonly valueBytesMax?: number
      /** The client needs no row beyond `limit`, so the node holds no snapshot after a full page. */
      readonly isLastPage?: true
      /** Each value of the response begins with its expiry; see `prependExpiry`. */
      readonly withExpiry?: true
      /**
       * The ranges of `KeyValueStore.count`; see `count-codec.ts`. The node may replace the rows that are not listed
       * with their subtotals, and `limit` then bounds the rows that it reads.
       */
      readonly count?: string
      /**
       * A `RowSearch`; see `search-codec.ts`. The node may leave out the rows that it does not need, and `limit` then
       * bounds the rows that it reads.
       */
      readonly search?: string
    }
  /**
   * Reads several keys. The `rows` response has the keys that exist, in request order. If not all keys were read, its
   * `next` field is the first unread key.
   */
  | {
      readonly kind: 'get-many'
      readonly keys: readonly Uint8Array[]
      readonly consistency: Consistency
      /** The ID of the read snapshot that the first response returned; 0 in the first request, to open one. */
      readonly snapshot: number
    }
  | GetEachRequest
  | { readonly kind: 'end-range'; readonly snapshot: number }
  /** A strong read of the current feed position. Answered by `cursor`. */
  | { readonly kind: 'cursor' }
  /**
   * Opens a watch on a key range. The node sends an empty `ChangesEnvelope` immediately, then more as keys change, and
   * ends the watch with an error response. The request is never forwarded: even a follower serves it from its own
   * applied state.
   */
  | {
      readonly kind: 'watch'
      readonly from: Uint8Array
      /** Exclusive; undefined for no upper bound. */
      readonly to: Uint8Array | undefined
      readonly after: CursorPosition
      /**
       * The initial flow-control window: how many bytes of changes the node may send before a `WatchEnvelope` grants
       * more. A change that does not fit is still sent if at least half of the window is free.
       */
      readonly windowBytes: number
    }
  /** Answers with the node's status as JSON. */
  | { readonly kind: 'status' }
  /** Answers with a `ProbeReport` as JSON. */
  | { readonly kind: 'probe' }
  | MemberRequest
  /** Reports a member's checksum at a `compare-copies` entry to the leader. Answered by a verdict in JSON. */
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
 * Stands for one `get` of each key, so the keys share no snapshot. Answered by `each`, or by the first error.
 */
export interface GetEachRequest {
  readonly kind: 'get-each'
  readonly keys: readonly Uint8Array[]
  readonly consistency: Consistency
  /** One for each key. */
  readonly requirements?: readonly ReadRequirements[]
}

/** A successful response to a `get`. */
export type GetResponse = Extract<Response, { status: 'value' | 'rows' }>

/**
 * A request about a keyspace that was created with settings, mostly for operators. Answered by `json`.
 *
 * - `repair`: compares all replicas and reports the differences.
 * - `where`: the nodes that store a key, and the version on each.
 * - `distribution`: how much data each node stores.
 * - `update`: changes a mergeable value. Answered like a commit.
 * - `resolve`: sent by a client that found a cross-partition transaction or ends its own (`ResolveRequest`).
 *   It names no keyspace.
 * - `snapshot`: a step of a snapshot read across partitions (`SnapshotReadRequest`). It names no keyspace.
 *
 * With a reserved name, such as `+removal`, the request carries a `ReservedOperation` instead, and its fields mean
 * something else. Build and read those only through `reserved-operation.ts`.
 */
export interface KeyspaceRequest {
  readonly kind: 'keyspace'
  readonly action: 'repair' | 'where' | 'distribution' | 'update' | 'resolve' | 'snapshot'
  readonly name: string
  /** '' if the action takes no key. */
  readonly key: string
  /** JSON, for `update`, `resolve` and `snapshot`; else ''. */
  readonly changes: string
}

/**
 * Sent by the node that streams a backup to a node that holds a partition.
 *
 * - `open`: opens a snapshot with all acknowledged writes. Answered by `json` with its id and header.
 * - `next`: reads the next chunk. Answered by `value`, which is absent after the last chunk.
 * - `keep`: keeps the snapshot open. Answered by `done`.
 * - `close`: releases the snapshot. Answered by `done`.
 */
export interface BackupRequest {
  readonly kind: 'backup'
  readonly action: 'open' | 'next' | 'keep' | 'close'
  /**
   * The snapshot ID. With `open` it selects the mode instead: 0 for a snapshot with all acknowledged writes, or 1 for
   * whatever this replica of a primary-replica keyspace has applied, without confirmation from the leader.
   */
  readonly snapshot: number
}

/**
 * A node-to-node request about the rows of leaderless keyspaces. Each `action` uses only some of the fields.
 * Answered by `rows`.
 */
export interface ReplicaRequest {
  readonly kind: 'replica'
  readonly action: ReplicaAction
  /** Each value is an encoded replica value, and each version is the timestamp of its write. */
  readonly rows: readonly StoredRow[]
  readonly from: Uint8Array
  /** Exclusive; undefined for no upper bound. */
  readonly to: Uint8Array | undefined
  /** Whether to scan in descending key order. */
  readonly isReverse: boolean
  readonly limit: number
}

/**
 * - `write`: merges values into the node's replicas, and returns the merged values.
 * - `read`: reads values by key.
 * - `scan`: reads a range, including tombstones.
 * - `sums`: returns the ring slots in which the node differs from the sender.
 * - `exchange`: returns the values in some slots that are newer than the sender's, and which of the sender's
 *   are newer.
 * - `standing`: returns the node's progress after a membership change, as JSON in a row's value.
 * - `forget`: removes tombstones. Each row identifies a deletion; a node with a different value keeps it.
 * - `gossip`: carries a SWIM message, as JSON in a row's value.
 * - `time`: returns the node's wall-clock time in a row's version.
 */
export type ReplicaAction =
  'write' | 'read' | 'scan' | 'time' | 'sums' | 'exchange' | 'standing' | 'forget' | 'gossip'

/**
 * A membership change, answered by `done` once it is in effect. Each change is idempotent.
 *
 * - `add`: adds a learner, which replicates all data but does not vote.
 * - `announce`: a member reports its own current addresses.
 * - `admit`: a new learner names its data directory, which is accepted once.
 * - `promote`: a learner that has caught up becomes a voter.
 * - `remove`: removes a member permanently; its id is never reused.
 */
export interface MemberRequest {
  readonly kind: 'member'
  readonly change: 'add' | 'admit' | 'announce' | 'promote' | 'remove'
  readonly node: NodeId
  /** The node's listening address; '' if the change does not need it. */
  readonly peerAddress: string
  readonly httpAddress: string
  /** Makes the change even if the remaining voters cannot form a quorum, or data could be lost. */
  readonly force: boolean
  /** Only with `admit`. */
  readonly directoryId?: string
}

export type Response =
  | { readonly status: 'command'; readonly result: CommandResult }
  /** The response to a read of one key. For a missing key, `value` is undefined and `version` is 0. */
  | { readonly status: 'value'; readonly value: Uint8Array | undefined; readonly version: Version }
  | {
      readonly status: 'rows'
      readonly rows: readonly StoredRow[]
      /** Where the next page begins; undefined when this was the last one. */
      readonly next: Uint8Array | undefined
      /**
       * The snapshot that the responding node, or the node it forwarded to, holds for further pages; 0 if
       * none is needed.
       */
      readonly snapshot: number
    }
  /** The responses for the leading keys of a `get-each` request: all of them, unless they are large or slow to read. */
  | { readonly status: 'each'; readonly responses: readonly GetResponse[] }
  | { readonly status: 'cursor'; readonly position: CursorPosition }
  | { readonly status: 'done' }
  | { readonly status: 'json'; readonly json: string }
  | ErrorResponse

export interface ErrorResponse {
  readonly status: 'error'
  readonly code: ErrorCode
  readonly outcome: Outcome
  readonly retryable: boolean
  /** How long the client should wait before it retries; 0 if unspecified. */
  readonly retryAfterMs: number
  readonly message: string
  /** The presumed leader's node id and client address; 0 and '' if unknown. */
  readonly leader: number
  readonly leaderAddress: string
}
