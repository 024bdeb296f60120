import { AssertionError } from '../foundation/assert.ts'
import { DureError, type ErrorCode } from '../foundation/errors.ts'

/** Exit codes. They are stable, so scripts may depend on them. */
export const exitCodes = {
  fine: 0,
  /** A negative result: a missing key, a failed comparison, a lost lease or an invalid history. */
  no: 1,
  /** A checker reached its limits before it could decide. */
  undecided: 2,
  /**
   * The store did not respond in time or cannot serve the request. For a write, `outcome` says whether it may have
   * been applied.
   */
  unavailable: 3,
  usage: 64,
  bug: 70,
  interrupted: 130,
} as const

export function exitCodeOf(error: unknown): number {
  if (error instanceof AssertionError || !(error instanceof DureError)) return exitCodes.bug
  return byCode[error.code]
}

const byCode: Readonly<Record<ErrorCode, number>> = {
  aborted: exitCodes.interrupted,
  closed: exitCodes.unavailable,
  compacted: exitCodes.unavailable,
  'comparison-failed': exitCodes.no,
  corrupt: exitCodes.unavailable,
  'data-directory': exitCodes.unavailable,
  deadlock: exitCodes.no,
  disk: exitCodes.unavailable,
  ended: exitCodes.no,
  forbidden: exitCodes.no,
  forgotten: exitCodes.unavailable,
  invalid: exitCodes.usage,
  'job-cancelled': exitCodes.no,
  'job-expired': exitCodes.no,
  'not-unique': exitCodes.no,
  'job-failed': exitCodes.no,
  'step-failed': exitCodes.no,
  stopped: exitCodes.no,
  undone: exitCodes.no,
  'unknown-event': exitCodes.unavailable,
  'lease-lost': exitCodes.no,
  'not-acquired': exitCodes.no,
  'not-found': exitCodes.no,
  'not-leader': exitCodes.unavailable,
  overloaded: exitCodes.unavailable,
  protocol: exitCodes.unavailable,
  removed: exitCodes.unavailable,
  'session-expired': exitCodes.unavailable,
  'snapshot-expired': exitCodes.unavailable,
  timeout: exitCodes.unavailable,
  unavailable: exitCodes.unavailable,
  unsupported: exitCodes.usage,
  'wrong-cluster': exitCodes.unavailable,
}
