import type { ResultSetHeader } from 'mysql2'
import type { ProbeQuestions, Row } from '../../../replicas/probe.ts'

/** What differs between MariaDB and MySQL: each has its own kind of GTID. */
export interface Dialect extends ProbeQuestions {
  /** After this statement the answer to a write says which change of the log it became. */
  readonly track: string
  /** Where the primary is. */
  readonly written: string
  readonly readWritten: (row: Row) => bigint
  /** Where the log is after this answer: undefined if nothing was committed, `ask` if only `written` can tell. */
  readonly placeAfter: (header: ResultSetHeader) => bigint | 'ask' | undefined
}
