import { text, utf8 } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'

/** The owner of a data directory. */
export interface Identity {
  readonly clusterId: string
  readonly nodeId: NodeId
  /**
   * The earlier cluster IDs of this directory, oldest first. A cluster gets a new ID when it is recovered after losing
   * its majority.
   */
  readonly formerClusterIds?: readonly string[] | undefined
  /** Absent if the directory needs none: it was restored, recovered, or created by an older release. */
  readonly admission?: Admission | undefined
}

/** Whether the cluster has recorded this directory as that of its node; see `node/membership/admission/DESIGN.md`. */
export interface Admission {
  /** Random, and chosen when the directory is created. */
  readonly directoryId: string
  /** The directory id of each founder, by node id. */
  readonly founders?: Readonly<Record<number, string>> | undefined
  readonly isAdmitted: boolean
}

/**
 * The format of the directory, including its log and tables. It is checked before they are opened, and a release that
 * finds a higher format than it knows does not start.
 *
 * | format | introduced |
 * | --- | --- |
 * | 1 | sessions, commits, snapshots |
 * | 2 | leases, times to live, the change feed, members: commands and rows that format 1 does not know |
 * | 3 | rows of the change feed that refer to the log |
 * | 4 | protocol version 3 is in use (`cluster/wire/protocol-version.ts`) |
 * | 5 | protocol version 4 is in use |
 * | 6 | protocol version 5 is in use; the log and the tables may hold replicas of leaderless keyspaces |
 * | 7 | protocol version 6 is in use; the log and the tables may hold partitions |
 * | 8 | protocol version 7 is in use; there may be logs and tables of primary-replica keyspaces |
 * | 9 | protocol version 8 is in use; a key may have several siblings from one node |
 * | 10 | protocol version 9 is in use; partitions may hold keys of leases |
 * | 11 | protocol version 10 is in use; the log and the change feed may hold claims |
 * | 12 | protocol version 11 is in use; the change feed may hold change marks |
 * | 13 | protocol version 12 is in use; the placement of replicas depends on dead members and zones; leaderless values may expire |
 * | 14 | protocol version 13 is in use; the change feed may hold the tags of linked keys |
 * | 15 | protocol version 14 is in use; the store may have a format number |
 *
 * A directory gets format 3 from its first start on, and a later one only when its cluster raises its protocol version:
 * until then the previous release can still start on it.
 */
export const IDENTITY_FORMAT = 3
export const IDENTITY_FORMAT_MAX = 15

/** The format of a directory whose cluster uses this protocol version. */
export const formatForProtocol = (protocolVersion: number): number => protocolVersion + 1

/** The result of parsing the file `identity`. */
export type FoundIdentity =
  | { readonly kind: 'none' }
  | { readonly kind: 'valid'; readonly identity: Identity; readonly format: number }
  | { readonly kind: 'newer'; readonly format: number }
  | { readonly kind: 'damaged' }

/**
 * Three human-readable lines: the format, the identity, and a checksum of those two.
 *
 * ```
 * dure data directory, format 3
 * {"clusterId":"b5e9…","nodeId":3}
 * 9a3c01f7
 * ```
 */
export function encodeIdentity(
  { clusterId, nodeId, formerClusterIds, admission }: Identity,
  format = IDENTITY_FORMAT,
): Uint8Array {
  const identity = { clusterId, nodeId, formerClusterIds, admission }
  const covered = `dure data directory, format ${format}\n${JSON.stringify(identity)}\n`
  return utf8(`${covered}${hex(checksum(utf8(covered)))}\n`)
}

export function decodeIdentity(bytes: Uint8Array | undefined): FoundIdentity {
  if (bytes === undefined) return { kind: 'none' }
  const [first = '', second = '', third = ''] = text(bytes).split('\n')
  const format = Number(/^dure data directory, format (\d{1,9})$/.exec(first)?.[1])
  if (Number.isNaN(format)) return { kind: 'damaged' }
  if (format > IDENTITY_FORMAT_MAX) return { kind: 'newer', format }
  if (hex(checksum(utf8(`${first}\n${second}\n`))) !== third) return { kind: 'damaged' }
  const { nodeId: id, ...names } = JSON.parse(second) as Identity
  return { kind: 'valid', identity: { ...names, nodeId: nodeId(id) }, format }
}

const hex = (value: number): string => value.toString(16).padStart(8, '0')
