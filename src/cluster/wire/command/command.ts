import type { LeaseId, SessionId } from '../../../foundation/ids.ts'
import type { Selected, Selection } from '../../../ports/key-value/claim.ts'
import type { FencingToken } from '../../../ports/key-value/lease.ts'
import type { StoredFormat } from '../../../ports/key-value/store-format.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { CLAIMS_VERSION, LINK_STAMPS_VERSION, STORE_FORMAT_VERSION } from '../protocol-version.ts'

/** The payload of a Raft entry of kind `command`: the input of the replicated state machine. */
export type Command =
  | OpenSessionCommand
  | CommitCommand
  | ClaimCommand
  | GrantLeaseCommand
  | KeepLeasesCommand
  | EndLeaseCommand
  | AdvanceTimeCommand
  | RaiseProtocolCommand
  | CompareReplicasCommand
  | EndSessionCommand
  | SetWallClockCommand
  | FoundClusterCommand
  | SetFormatCommand

/** The protocol version that a cluster must use before its log may hold a command of this kind. */
export function versionOf(kind: Command['kind'] | 'commit with ranges' | 'append'): number {
  if (kind === 'set-format') return STORE_FORMAT_VERSION
  if (kind === 'claim') return CLAIMS_VERSION
  if (kind === 'set-wall-clock') return LINK_STAMPS_VERSION
  if (kind === 'append') return 4
  return kind === 'compare-copies' || kind === 'end-session' || kind === 'commit with ranges' ? 3 : 2
}

/**
 * The timestamp that every command carries, in log time. Log time is the cluster's replicated clock, not wall-clock
 * time: it advances only while there is a leader, at the rate of the leader's monotonic clock.
 */
interface Timed {
  /**
   * The log time (the replicated clock) at which the leader proposed this command. `stampLogTime` writes it into the
   * encoded command in place. The state machine keeps the largest value it has seen, so log time never goes back.
   */
  readonly logTimeMs: number
}

/**
 * Opens a client session, which deduplicates retried writes. The result is `session-opened`, and the session ID is the
 * log index of this command.
 */
export interface OpenSessionCommand extends Timed {
  readonly kind: 'open-session'
}

/** A write: comparisons and then operations, applied atomically. */
export interface CommitCommand extends Timed {
  readonly kind: 'commit'
  /** The client session that deduplicates retries. 0 means no session, in which case the response is not stored. */
  readonly session: SessionId
  /** Grows by one for each new request of the session; 0 without a session. */
  readonly sequence: number
  /**
   * The lowest sequence number whose response the client may still need. Stored responses below it can be discarded.
   */
  readonly lowWater: number
  /** Deduplicates the commit without a session (HTTP's `Idempotency-Key`). Empty for none. */
  readonly idempotencyKey: string
  readonly comparisons: readonly { readonly key: Uint8Array; readonly version: Version }[]
  /** The key ranges that the commit depends on. If present, the list is not empty. */
  readonly ranges?: readonly CommandRange[]
  readonly operations: readonly CommandOperation[]
}

/**
 * A commit's precondition that a key range is unchanged since it was read: it still has `rowCount` rows, and the
 * highest version among them is still `newest`. Any put would raise that version, and deletes alone would lower the
 * count.
 */
export interface CommandRange {
  readonly from: Uint8Array
  readonly to: Uint8Array | undefined
  readonly rowCount: number
  readonly newest: Version
}

/**
 * The command for `KeyValueStore.claim`, which atomically selects rows and moves them to new keys. Retries are
 * deduplicated by session and sequence number, as for a commit.
 */
export interface ClaimCommand extends Timed {
  readonly kind: 'claim'
  readonly session: SessionId
  readonly sequence: number
  readonly lowWater: number
  readonly comparisons: CommitCommand['comparisons']
  readonly selections: readonly Selection[]
  readonly label: Uint8Array
  readonly skipMarker: Uint8Array | undefined
}

/** How many rows a claim command took from one selection (a set of key ranges), and whether more may remain. */
export interface SelectedCount {
  readonly rowCount: number
  readonly mayHaveMore: boolean
}

/**
 * Grants a lease, whose ID is the log index of this command. Retries are deduplicated by session and sequence number.
 */
export interface GrantLeaseCommand extends Timed {
  readonly kind: 'grant-lease'
  readonly session: SessionId
  readonly sequence: number
  readonly lowWater: number
  readonly ttlMs: number
}

/** Renews leases. The command is idempotent. */
export interface KeepLeasesCommand extends Timed {
  readonly kind: 'keep-leases'
  readonly leases: readonly LeaseId[]
}

/** Removes the lease and its keys. Safe to repeat. */
export interface EndLeaseCommand extends Timed {
  readonly kind: 'end-lease'
  readonly lease: LeaseId
}

/** Advances log time, so that expiry happens without other traffic. Only the leader proposes it. */
export interface AdvanceTimeCommand extends Timed {
  readonly kind: 'advance-time'
}

/**
 * The cluster uses this protocol version from this entry on. The leader proposes it once every member has
 * reported support for it.
 */
export interface RaiseProtocolCommand extends Timed {
  readonly kind: 'raise-protocol'
  readonly version: number
}

/**
 * Makes every node compute a checksum of its rows at this entry, without changing them. Only the leader
 * proposes it.
 */
export interface CompareReplicasCommand extends Timed {
  readonly kind: 'compare-copies'
  /** The table key at which the checksum starts. It covers about `bytesMax` bytes of rows from there. */
  readonly from: Uint8Array
  readonly bytesMax: number
}

/** Ends the session of a client that has closed and will send no more retries. Safe to repeat. */
export interface EndSessionCommand extends Timed {
  readonly kind: 'end-session'
  readonly session: SessionId
}

/**
 * States the leader's wall-clock time at this command's log time. The timestamps of linked keyspaces are derived from
 * it. Only the leader proposes it.
 */
export interface SetWallClockCommand extends Timed {
  readonly kind: 'set-wall-clock'
  readonly wallMs: number
}

/**
 * The first command in the log of a new cluster. It sets the protocol version and the format of the store in one entry,
 * without asking the members. Only the leader proposes it.
 */
export interface FoundClusterCommand extends Timed {
  readonly kind: 'found-cluster'
  readonly version: number
  readonly format: number
}

/** Begins or finishes a migration. It never takes the format back, so it is safe to repeat. Only an administrator may send it. */
export interface SetFormatCommand extends Timed, StoredFormat {
  readonly kind: 'set-format'
}

export type CommandOperation = RowOperation | AppendOperation

/** A put or delete. Unlike an append, it carries its complete key. */
export type RowOperation =
  ({ readonly kind: 'put' } & CommandValue) | { readonly kind: 'delete'; readonly key: Uint8Array }

/**
 * A put under an auto-incremented key. Applying it reserves `count` sequence numbers, and stores the value under `key`
 * plus the last reserved number.
 */
export interface AppendOperation extends CommandValue {
  readonly kind: 'append'
  readonly count: number
}

interface CommandValue {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly ttlMs?: number
  /** Mutually exclusive with `ttlMs`. */
  readonly lease?: LeaseId
}

/**
 * The result of applying a command. Client sessions store results in order to answer retries, so results omit row
 * values. Only `claimed` has row values, and it is stored as `claim-applied` instead.
 */
export type CommandResult =
  | { readonly kind: 'session-opened'; readonly session: SessionId }
  | {
      readonly kind: 'committed'
      readonly version: Version
      /** One entry per operation. A change of a CRDT has a second, true one if nodes of several zones stored it. */
      readonly existed: readonly boolean[]
      /**
       * One entry per operation: the last sequence number assigned to it if it is an append, else 0. Omitted if nothing
       * was appended.
       */
      readonly numbers?: readonly number[]
    }
  | { readonly kind: 'claimed'; readonly version: Version; readonly selected: readonly Selected[] }
  /**
   * A claim's result as the client session stores it, without the claimed rows. A retry normally gets `claimed`,
   * rebuilt from the change feed. It gets `claim-applied` only if the feed no longer has those rows.
   */
  | { readonly kind: 'claim-applied'; readonly version: Version; readonly counts: readonly SelectedCount[] }
  | { readonly kind: 'comparison-failed'; readonly found: readonly Version[] }
  /** The session is unknown or expired, or the response was already acknowledged. The outcome is unknown. */
  | { readonly kind: 'session-expired' }
  /** The idempotency key was already used for a different request. */
  | { readonly kind: 'token-reused' }
  /** The limit of idempotency records or sessions is reached. Nothing was changed. */
  | { readonly kind: 'overloaded' }
  | { readonly kind: 'lease-granted'; readonly lease: LeaseId; readonly token: FencingToken }
  /** For each lease in the command, whether it existed and was renewed. */
  | { readonly kind: 'leases-kept'; readonly kept: readonly boolean[] }
  | { readonly kind: 'lease-ended'; readonly existed: boolean }
  /** A put named a lease that no longer exists. Nothing was changed. */
  | { readonly kind: 'lease-gone'; readonly lease: LeaseId }
  /** A put would have exceeded the limit of keys per lease. Nothing was changed. */
  | { readonly kind: 'lease-full'; readonly lease: LeaseId }
  /** The limit of leases is reached, so none was granted. */
  | { readonly kind: 'too-many-leases' }
  | { readonly kind: 'session-ended'; readonly existed: boolean }
  /** A cross-partition transaction holds the key. Nothing was changed. Only partitions return this. */
  | { readonly kind: 'key-held'; readonly key: Uint8Array }
  /**
   * The command was sent to the wrong Raft group for its key; the keyspace's partition map has the right one. Nothing
   * was changed. This result also tells a client to emulate a claim command with a range read and a commit.
   */
  | { readonly kind: 'elsewhere'; readonly message: string }
  /**
   * The result of a housekeeping command, such as those that only the leader proposes. Its only effect for users is to advance log
   * time (the replicated clock).
   */
  | { readonly kind: 'time-advanced' }
  /** Malformed bytes of a known kind of command. Nothing was done. */
  | { readonly kind: 'invalid'; readonly message: string }
