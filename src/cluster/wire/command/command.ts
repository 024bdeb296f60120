import type { LeaseId, SessionId } from '../../../foundation/ids.ts'
import type { Selected, Selection } from '../../../ports/key-value/claim.ts'
import type { FencingToken } from '../../../ports/key-value/lease.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { CLAIMS_VERSION } from '../protocol-version.ts'

/** What a Raft entry of kind `command` holds: the input of the replicated state machine. */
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

/** The protocol version that a cluster must use before its log may hold a command of this kind. */
export function versionOf(kind: Command['kind'] | 'commit with ranges' | 'append'): number {
  if (kind === 'claim') return CLAIMS_VERSION
  if (kind === 'append') return 4
  return kind === 'compare-copies' || kind === 'end-session' || kind === 'commit with ranges' ? 3 : 2
}

/** Log time is no wall time: it advances only while somebody leads, at the rate of the leader's monotonic clock. */
interface Timed {
  /**
   * The leader's log clock when it proposed, written into the encoded command in place by `stampLogTime`. The state
   * machine takes the largest it has seen, so log time never goes back.
   */
  readonly logTimeMs: number
}

/** Answered by `session-opened`. Its session id is the index of its entry. */
export interface OpenSessionCommand extends Timed {
  readonly kind: 'open-session'
}

/** Every write: comparisons, then operations, as one. */
export interface CommitCommand extends Timed {
  readonly kind: 'commit'
  /** 0 for none: then nothing is remembered. */
  readonly session: SessionId
  /** Grows by one for each new request of the session; 0 without a session. */
  readonly sequence: number
  /** All sequences below this were answered to the client: their responses may be forgotten. */
  readonly lowWater: number
  /** Remembered by itself, without a session (HTTP's `Idempotency-Key`); empty for none. */
  readonly idempotencyKey: string
  readonly comparisons: readonly { readonly key: Uint8Array; readonly version: Version }[]
  /** Never empty. */
  readonly ranges?: readonly CommandRange[]
  readonly operations: readonly CommandOperation[]
}

/**
 * Holds when the range has so many rows and this is the newest version among them. As versions only grow, that is so only while
 * it has exactly the rows that were counted.
 */
export interface CommandRange {
  readonly from: Uint8Array
  readonly to: Uint8Array | undefined
  readonly rowCount: number
  readonly newest: Version
}

/** `KeyValueStore.claim`. It is deduplicated by session and sequence, like a commit. */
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

/** The result of one selection of a claim, without its rows. */
export interface SelectedCount {
  readonly rowCount: number
  readonly mayHaveMore: boolean
}

/** Told apart from a retry by session and sequence, as a commit. The lease's id is the index of its entry. */
export interface GrantLeaseCommand extends Timed {
  readonly kind: 'grant-lease'
  readonly session: SessionId
  readonly sequence: number
  readonly lowWater: number
  readonly ttlMs: number
}

/** Safe to repeat. */
export interface KeepLeasesCommand extends Timed {
  readonly kind: 'keep-leases'
  readonly leases: readonly LeaseId[]
}

/** Removes the lease and its keys. Safe to repeat. */
export interface EndLeaseCommand extends Timed {
  readonly kind: 'end-lease'
  readonly lease: LeaseId
}

/** Only log time passes, so that what is due expires without other traffic. Proposed by the leader itself. */
export interface AdvanceTimeCommand extends Timed {
  readonly kind: 'advance-time'
}

/** From this entry on the cluster uses the protocol version. Proposed by the leader once every member has said that it knows it. */
export interface RaiseProtocolCommand extends Timed {
  readonly kind: 'raise-protocol'
  readonly version: number
}

/** Changes nothing. Every node takes a checksum of its rows as they are here. Proposed by the leader itself. */
export interface CompareReplicasCommand extends Timed {
  readonly kind: 'compare-copies'
  /** A key of the table: the rows from it on, until they have so many bytes. */
  readonly from: Uint8Array
  readonly bytesMax: number
}

/** Its client has closed: nothing of it will be asked again. Safe to repeat. */
export interface EndSessionCommand extends Timed {
  readonly kind: 'end-session'
  readonly session: SessionId
}

export type CommandOperation = RowOperation | AppendOperation

/** Says which row it changes. */
export type RowOperation =
  | ({ readonly kind: 'put' } & CommandValue)
  | { readonly kind: 'delete'; readonly key: Uint8Array }

/** A put whose key is found when it is applied: `key` and the last of the next `count` numbers. */
export interface AppendOperation extends CommandValue {
  readonly kind: 'append'
  readonly count: number
}

interface CommandValue {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly ttlMs?: number
  /** Not together with a `ttlMs`. */
  readonly lease?: LeaseId
}

/** The result of applying a command. Sessions store it for retries, so only `claimed`, which is never stored, holds values. */
export type CommandResult =
  | { readonly kind: 'session-opened'; readonly session: SessionId }
  | {
      readonly kind: 'committed'
      readonly version: Version
      readonly existed: readonly boolean[]
      /** For each operation, the last number of an append, else 0. Left out when nothing was appended. */
      readonly numbers?: readonly number[]
    }
  | { readonly kind: 'claimed'; readonly version: Version; readonly selected: readonly Selected[] }
  /** The stored form of `claimed`. A retry receives it only if the change feed has dropped the rows. */
  | { readonly kind: 'claim-applied'; readonly version: Version; readonly counts: readonly SelectedCount[] }
  | { readonly kind: 'comparison-failed'; readonly found: readonly Version[] }
  /** The session is unknown or expired, or the response was already acknowledged: what happened cannot be told. */
  | { readonly kind: 'session-expired' }
  /** A retry carried the same token with another request. */
  | { readonly kind: 'token-reused' }
  /** Too many idempotency records or sessions are kept: nothing was done. */
  | { readonly kind: 'overloaded' }
  | { readonly kind: 'lease-granted'; readonly lease: LeaseId; readonly token: FencingToken }
  /** For each lease of the command, whether it was there and lives on. */
  | { readonly kind: 'leases-kept'; readonly kept: readonly boolean[] }
  | { readonly kind: 'lease-ended'; readonly existed: boolean }
  /** A put named a lease that is gone: nothing was done. */
  | { readonly kind: 'lease-gone'; readonly lease: LeaseId }
  /** A put would have given a lease more keys than it may hold: nothing was done. */
  | { readonly kind: 'lease-full'; readonly lease: LeaseId }
  /** As many leases are held as may be: none was granted. */
  | { readonly kind: 'too-many-leases' }
  | { readonly kind: 'session-ended'; readonly existed: boolean }
  /** A transaction over several partitions holds the key: nothing was done. Only partitions answer so. */
  | { readonly kind: 'key-held'; readonly key: Uint8Array }
  /** The key lies in another group: nothing was done. The map of its keyspace says where. Also the refusal of a claim that must be emulated. */
  | { readonly kind: 'elsewhere'; readonly message: string }
  /** A command of the leader's own. Nothing but the log time is changed for users. */
  | { readonly kind: 'time-advanced' }
  /** Malformed bytes of a known kind of command. Nothing was done. */
  | { readonly kind: 'invalid'; readonly message: string }
