import type { ResultSetHeader } from 'mysql2'
import type { ProbeQueries, Row } from '../../../replicas/probe.ts'

/** What differs between MariaDB and MySQL: each has its own kind of GTID. */
export interface GtidDialect extends ProbeQueries {
  /** After this statement the answer to a write says which change of the log it became. */
  readonly track: string
  /** Where the primary is. */
  readonly primaryPosition: string
  readonly readPrimaryPosition: (row: Row) => bigint
  /** Where the log is after this answer: undefined if nothing was committed, `ask` if only `written` can tell. */
  readonly positionAfter: (header: ResultSetHeader) => bigint | 'ask' | undefined
}
