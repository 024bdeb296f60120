import { DureError, type ErrorCode } from '../../foundation/errors.ts'
import type { ErrorResponse } from '../wire/envelope/envelope.ts'

/** Builds an error response. By default its outcome is `failed` and it is not retryable. */
export function errorResponse(
  code: ErrorCode,
  message: string,
  options: Partial<Omit<ErrorResponse, 'status' | 'code' | 'message'>> = {},
): ErrorResponse {
  return {
    status: 'error',
    code,
    message,
    outcome: 'failed',
    retryable: false,
    retryAfterMs: 0,
    leader: 0,
    leaderAddress: '',
    ...options,
  }
}

/** Converts an error response to the error that the caller receives. */
export const errorOf = ({ code, message, outcome, retryable, retryAfterMs }: ErrorResponse): DureError =>
  new DureError(code, message, { outcome, retryable, ...(retryAfterMs > 0 && { retryAfterMs }) })
