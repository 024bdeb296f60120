import { text, utf8 } from '../../foundation/bytes.ts'

/** What somebody did, or was refused. */
export interface AuditRecord {
  readonly atMs: number
  /** The node that was asked. */
  readonly node: number
  /** A user, or "an administrator" for whoever may do everything. */
  readonly who: string
  readonly what: string
  readonly served: boolean
  /** How often, where it was the same within a moment. */
  readonly count: number
}

/** A sequence of rows, each with a list of notes. */
export const AUDIT = '+audit\0'

export const encodeAuditRecords = (notes: readonly AuditRecord[]): Uint8Array => utf8(JSON.stringify(notes))

export const decodeAuditRecords = (bytes: Uint8Array): readonly AuditRecord[] =>
  JSON.parse(text(bytes)) as AuditRecord[]
