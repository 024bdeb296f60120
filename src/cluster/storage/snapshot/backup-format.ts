import { utf8 } from '../../../foundation/bytes.ts'
import type { GroupId, LogIndex, NodeId, Term } from '../../../foundation/ids.ts'
import type { Membership } from '../../../protocols/raft/membership.ts'

/**
 * A backup: the rows of a cluster at one log position, in one file that is read sequentially.
 *
 * | what | bytes |
 * | --- | --- |
 * | magic | 12, `dure backup` and a line feed |
 * | format | 4, big endian: 4. Formats 1 to 3 have the same layout, and a header without `store` |
 * | records | a header, any number of chunks, a trailer; nothing after it |
 *
 * A record is its kind (1), the length of its payload (4), a CRC-32 (4), the payload. The CRC-32 covers kind, length
 * and payload, and is seeded with the record's number, so a missing, duplicated or moved record is detected.
 *
 * | kind | payload |
 * | --- | --- |
 * | 1, header | `BackupHeader` as JSON |
 * | 2, chunk | rows, as a snapshot sends them (`chunk-codec.ts`), in the order of their keys |
 * | 3, trailer | `BackupTrailer` as JSON: the counts, and a SHA-256 of every byte before this record |
 *
 * A backup holds every row of the table, from all its spaces; the restore selects among them.
 *
 * Rows of partitions follow those of the system group (`partition-rows.ts`), and the header records the position of each
 * partition. The groups of primary-replica keyspaces follow in the same way, and the merged replicas of all quorum keyspaces
 * come last, under the group id 0xffffffff.
 */
export const BACKUP_FORMAT = 4
/** The format of a backup whose header has no `store`. The release from which the store was upgraded can restore it. */
export const UNMIGRATED_BACKUP_FORMAT = 3

export const MAGIC: Uint8Array = utf8('dure backup\n')
export const PREAMBLE_BYTES = MAGIC.length + 4
export const RECORD_HEADER_BYTES = 9
/**
 * Maximum size of a backup record. It far exceeds any real chunk of rows, so a greater length means that the file is
 * damaged.
 */
export const RECORD_BYTES_MAX = 64 << 20

export const HEADER_RECORD = 1
export const CHUNK_RECORD = 2
export const TRAILER_RECORD = 3

export interface BackupHeader {
  readonly clusterId: string
  /** The node that wrote the backup. */
  readonly nodeId: NodeId
  /** The backup contains everything up to this log index, and nothing after it. */
  readonly index: LogIndex
  readonly term: Term
  readonly membership: Membership
  /** The cluster's replicated clock (log time) at the backup's log index. Leases and TTLs expire by this clock. */
  readonly logTimeMs: number
  /** The version of Dure that wrote the backup. */
  readonly version: string
  /** The creation time, by the node's wall clock. */
  readonly createdAtMs: number
  /** The format of the rows, which a restored store keeps. Absent means `UNNUMBERED_FORMAT`. */
  readonly store?: { readonly format: number; readonly isMigrating: boolean }
  /** The partitions of split keyspaces. */
  readonly partitions?: readonly PartitionHeader[]
  /** The quorum and primary-replica keyspaces. Present if there are any, or if data may be missing. */
  readonly keyspaces?: {
    readonly quorum: readonly KeyspaceHeader[]
    readonly primary: readonly (KeyspaceHeader & PartitionHeader)[]
  }
}

export interface KeyspaceHeader {
  readonly name: string
  /** The keyspace's configured number of replicas. */
  readonly copies: number
}

/** A keyspace whose acknowledged writes may not all be in a backup. */
export interface MissingData {
  readonly keyspace: string
  readonly reason: string
}

/** The log position at which a partition was backed up. Each partition has its own log and replicated clock. */
export interface PartitionHeader extends Pick<BackupHeader, 'index' | 'term' | 'logTimeMs'> {
  readonly id: GroupId
}

export interface BackupTrailer {
  readonly chunks: number
  readonly rows: number
  /** The total size of the keys and values. */
  readonly rowBytes: number
  readonly sha256: string
  /**
   * The keyspaces whose data may be incomplete in this backup; omitted if there are none. This is in the trailer
   * because a replica can fail while the backup is being read.
   */
  readonly missing?: readonly MissingData[]
}

/**
 * An incremental SHA-256, such as `createHash('sha256')`. It is injected, because this folder may not import
 * `node:crypto`.
 */
export interface Digest {
  update(bytes: Uint8Array): unknown
  digest(): Uint8Array
}

export const hex = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')
