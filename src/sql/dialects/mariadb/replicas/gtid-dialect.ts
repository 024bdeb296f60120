import type { ResultSetHeader } from 'mysql2'
import type { ProbeQueries, Row } from '../../../replicas/probe.ts'

/** What differs between MariaDB and MySQL: each has its own kind of GTID. */
export interface GtidDialect extends ProbeQueries {
  /** The error message for a server that does not understand `report`. */
  readonly otherKind: string
  /** A statement that makes the server report the GTID of each write in its response. */
  readonly track: string
  /** A query for the primary's log position. */
  readonly primaryPosition: string
  readonly readPrimaryPosition: (row: Row) => bigint
  /**
   * The log position after this response: undefined if nothing was committed, `ask` if `primaryPosition` must be
   * queried.
   */
  readonly positionAfter: (header: ResultSetHeader) => bigint | 'ask' | undefined
}
