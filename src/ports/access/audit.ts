import { text, utf8 } from '../../foundation/bytes.ts'

/** An audit log entry for a request that was served or denied. */
export interface AuditRecord {
  readonly atMs: number
  /** ID of the node that received the request. */
  readonly node: number
  /** The user name, or "an administrator" for a caller with unrestricted access. */
  readonly who: string
  readonly what: string
  readonly served: boolean
  /** Number of identical requests that were coalesced into this record. */
  readonly count: number
}

/** Name of the audit log's sequence. Each of its rows holds an array of records. */
export const AUDIT = '+audit\0'

export const encodeAuditRecords = (records: readonly AuditRecord[]): Uint8Array =>
  utf8(JSON.stringify(records))

export const decodeAuditRecords = (bytes: Uint8Array): readonly AuditRecord[] =>
  JSON.parse(text(bytes)) as AuditRecord[]
