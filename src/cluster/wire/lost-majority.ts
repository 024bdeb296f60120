import type { ErrorResponse } from './envelope/envelope.ts'
import { lostMajorityClause } from './peer-errors.ts'

/** Whether a lost majority can be the cause of this error. */
export const isOutage = ({ code, retryable }: ErrorResponse): boolean =>
  retryable && (code === 'not-leader' || code === 'unavailable' || code === 'timeout')

/** Prefixes `message` with the lost majority that `source` names, unless `message` names one itself. */
export function withLostMajority(message: string, source: string | undefined): string {
  const cause = lostMajorityClause(source ?? '')
  return cause === undefined || lostMajorityClause(message) !== undefined ? message : `${cause}; ${message}`
}
