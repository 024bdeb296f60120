import { DureError, type ErrorCode } from '../../foundation/errors.ts'
import type { ErrorResponse } from '../wire/envelope/envelope.ts'

/** An error as it travels: `failed` and final unless said otherwise. */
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

/** What a caller is told of it. */
export const errorOf = ({ code, message, outcome, retryable, retryAfterMs }: ErrorResponse): DureError =>
  new DureError(code, message, { outcome, retryable, ...(retryAfterMs > 0 && { retryAfterMs }) })
