import * as z from 'zod'
import { DureError, type ErrorCode } from '../../foundation/errors.ts'

/** The body of every error response. */
export type Problem = Readonly<z.output<typeof problemSchema>>

/** Every `code` that an error response can have. A test checks that none is missing. */
export const PROBLEM_CODES = [
  ...(['aborted', 'closed', 'compacted', 'comparison-failed', 'corrupt', 'data-directory'] as const),
  ...(['deadlock', 'disk', 'ended', 'forbidden', 'forgotten', 'internal', 'invalid'] as const),
  ...(['job-cancelled', 'job-expired', 'job-failed', 'lease-lost', 'not-acquired', 'not-found'] as const),
  'not-unique' as const,
  ...(['not-leader', 'overloaded', 'protocol', 'removed', 'session-expired', 'snapshot-expired'] as const),
  ...(['step-failed', 'timeout', 'too-large', 'unavailable', 'undone', 'unknown-event'] as const),
  ...(['stopped', 'unsupported', 'wrong-cluster'] as const),
]

export const problemSchema = z.object({
  code: z.enum(PROBLEM_CODES).meta({ description: 'Stable: programs may branch on it.' }),
  outcome: z.enum(['failed', 'unknown']).meta({
    description:
      'failed: the request was not applied and will not be. unknown: it may have been applied, or may still be.',
  }),
  message: z.string().meta({ description: 'A human-readable explanation. Its wording may change.' }),
  retryable: z.boolean().meta({ description: 'The same request may succeed later.' }),
})

/** The meaning of each error status. */
export const problemDescriptions = {
  400: 'The request is invalid or has an unknown parameter. Nothing was changed.',
  403: 'The request is forbidden, or came from another site. Nothing was changed.',
  404: 'Not found.',
  409: 'A snapshot or lease that the request depends on has expired, a lock is held, or a saga run has ended. Nothing was changed.',
  410: 'The position has been compacted: read the current state and start again.',
  412: 'The expected version is not the current one. Nothing was changed.',
  413: 'The body is too large. Nothing was changed.',
  416: 'The range begins after the last byte. `Content-Range` has the size.',
  431: 'The URL and the headers are larger than 16 KiB. Nothing was changed.',
  500: 'A disk error, corrupt data or a bug. `outcome` says whether the request may have been applied.',
  503: 'There is no leader or majority, or the node is overloaded. Nothing was changed: retry.',
  504: 'Not confirmed in time: the request may have been applied, or may still be.',
} as const

export type ProblemStatus = keyof typeof problemDescriptions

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
    case 'not-found':
      return 404
    case 'comparison-failed':
      return 412
    case 'compacted':
      return 410
    case 'snapshot-expired':
    case 'session-expired':
    case 'lease-lost':
    case 'deadlock':
    case 'ended':
    case 'not-acquired':
    case 'not-unique':
    case 'job-cancelled':
    case 'job-expired':
    case 'job-failed':
    case 'step-failed':
    case 'stopped':
    case 'undone':
      return 409
    case 'aborted':
    case 'closed':
    case 'data-directory':
    case 'not-leader':
    case 'overloaded':
    case 'timeout':
    case 'unavailable':
      return 503
    case 'corrupt':
    case 'disk':
    case 'forgotten':
    case 'unknown-event':
    case 'protocol':
    case 'removed':
    case 'wrong-cluster':
      return 500
  }
}
