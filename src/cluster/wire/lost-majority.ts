import type { ErrorResponse } from './envelope/envelope.ts'

/** A node names a lost majority in the first clause of an error message, so that clients of every release show it. */
const FIRST_CLAUSE = /^[^;]* lost its (?:majority|quorum)[^;]*/

/** Whether a lost majority can be the cause of this error. */
export const isOutage = ({ code, retryable }: ErrorResponse): boolean =>
  retryable && (code === 'not-leader' || code === 'unavailable' || code === 'timeout')

export const namesLostMajority = (message: string): boolean => FIRST_CLAUSE.test(message)

/** Prefixes `message` with the lost majority that `source` names, unless `message` names one itself. */
export function withLostMajority(message: string, source: string | undefined): string {
  const cause = source?.match(FIRST_CLAUSE)?.[0]
  return cause === undefined || namesLostMajority(message) ? message : `${cause}; ${message}`
}
