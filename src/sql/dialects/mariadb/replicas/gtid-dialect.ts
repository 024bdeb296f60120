import type { ResultSetHeader } from 'mysql2'
import type { ProbeQueries, Row } from '../../../replicas/probe.ts'

/**
 * The queries and parsers that differ between MariaDB and MySQL, whose global transaction IDs (GTIDs) have different
 * formats.
 */
export interface GtidDialect extends ProbeQueries {
  /**
   * The error message for a server that does not understand this dialect's status query, such as MySQL instead of
   * MariaDB.
   */
  readonly otherKind: string
  /** The global privileges that let a user write despite `read_only`, and how to make a switchover safe. */
  readonly readOnlyBypass: { readonly privileges: readonly string[]; readonly remedy: string }
  /** Lists the server's replication sources, if the user has this global privilege. */
  readonly sources: { readonly sql: string; readonly privilege: string }
  /** Returns a row only if the server replicates, without privileges. Unneeded if `report` shows that. */
  readonly applier?: string
  /** A statement that makes the server report the GTID of each write in its response. */
  readonly track: string
  /** A query for the primary's position in the binary log. */
  readonly primaryPosition: string
  /** Whether that query clears the warnings of the previous statement. */
  readonly clearsWarnings: boolean
  readonly readPrimaryPosition: (row: Row) => bigint
  /**
   * Extracts the binary log position of a commit from a statement's response. Returns undefined if nothing was
   * committed, and `ask` if the position must be fetched with the `primaryPosition` query.
   */
  readonly positionAfter: (header: ResultSetHeader) => bigint | 'ask' | undefined
}
