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

/** The key prefix under which the audit log's rows are appended. Each row holds an array of audit records. */
export const AUDIT = '+audit\0'

export const encodeAuditRecords = (records: readonly AuditRecord[]): Uint8Array =>
  utf8(JSON.stringify(records))

export const decodeAuditRecords = (bytes: Uint8Array): readonly AuditRecord[] =>
  JSON.parse(text(bytes)) as AuditRecord[]
