import type { ErrorResponse } from './envelope/envelope.ts'

/** A node names a lost majority in the first clause of an error message, so that clients of every release show it. */
const FIRST_CLAUSE = /^[^;]* lost its (?:majority|quorum)[^;]*/

/** How a node reports that it cannot reach a majority of the voters, as opposed to an election in progress. */
export const CLUSTER_LOST_MAJORITY = 'the cluster has lost its majority'

/** Whether a lost majority can be the cause of this error. */
export const isOutage = ({ code, retryable }: ErrorResponse): boolean =>
  retryable && (code === 'not-leader' || code === 'unavailable' || code === 'timeout')

/** Prefixes `message` with the lost majority that `source` names, unless `message` names one itself. */
export function withLostMajority(message: string, source: string | undefined): string {
  const cause = source?.match(FIRST_CLAUSE)?.[0]
  return cause === undefined || FIRST_CLAUSE.test(message) ? message : `${cause}; ${message}`
}
