import { DureError } from '../../../../foundation/errors.ts'
import { codeOf } from '../server-errors.ts'
import type { GtidDialect } from './gtid-dialect.ts'

/** The error codes with which MariaDB and MySQL reject each other's report query. */
const OTHER_KIND_CODES = /^ER_(PARSE_ERROR|UNKNOWN_SYSTEM_VARIABLE|UNKNOWN_TABLE)$/

/** Turns the error of a report query into `unsupported` if it shows that the server is of another kind. */
export function explainReportError({ otherKind }: GtidDialect, cause: unknown): unknown {
  if (!OTHER_KIND_CODES.test(codeOf(cause))) return cause
  return new DureError('unsupported', `${otherKind} (the server responded with ${codeOf(cause)})`, { cause })
}
