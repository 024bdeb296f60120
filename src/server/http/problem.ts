import { DureError, type ErrorCode, type Outcome } from '../../foundation/errors.ts'

/** The body of every error response. */
export interface Problem {
  readonly code: ErrorCode | 'internal' | 'not-found' | 'too-large'
  readonly outcome: Outcome
  readonly message: string
  readonly retryable: boolean
}

export interface ProblemResponse {
  readonly status: number
  readonly problem: Problem
  readonly headers: Readonly<Record<string, string>>
}

/**
 * Maps an error to an HTTP response. A retryable error whose request was certainly not applied is 503 with
 * `Retry-After`. If it is unknown whether the request was applied, the status is 504, whatever the error code.
 */
export function toProblem(error: unknown): ProblemResponse {
  if (!(error instanceof DureError)) {
    const message = 'this is a bug in Dure: see the log of the node'
    return {
      status: 500,
      problem: { code: 'internal', outcome: 'unknown', message, retryable: false },
      headers: {},
    }
  }
  const { code, outcome, message, retryable, retryAfterMs } = error
  const status = outcome === 'unknown' ? 504 : httpStatus(code)
  const retryAfter = Math.max(1, Math.ceil((retryAfterMs ?? 0) / 1_000))
  return {
    status,
    problem: { code, outcome, message, retryable },
    headers: status === 503 ? { 'retry-after': String(retryAfter) } : {},
  }
}

function httpStatus(code: ErrorCode): number {
  switch (code) {
    case 'invalid':
    case 'unsupported':
      return 400
    case 'forbidden':
      return 403
    case 'comparison-failed':
      return 412
    case 'compacted':
      return 410
    case 'snapshot-expired':
    case 'session-expired':
    case 'lease-lost':
    case 'deadlock':
    case 'not-acquired':
    case 'not-unique':
    case 'job-cancelled':
    case 'job-expired':
    case 'job-failed':
    case 'step-failed':
    case 'undone':
      return 409
    case 'aborted':
    case 'closed':
    case 'not-leader':
    case 'overloaded':
    case 'timeout':
    case 'unavailable':
      return 503
    case 'corrupt':
    case 'data-directory':
    case 'disk':
    case 'forgotten':
    case 'unknown-event':
    case 'protocol':
    case 'removed':
    case 'wrong-cluster':
      return 500
  }
}
