import { errorDetails } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'

/** The error codes of Node.js and its `fetch` for a connection that was never established. */
const NO_CONNECTION: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EADDRNOTAVAIL',
  'UND_ERR_CONNECT_TIMEOUT',
  'CERT_HAS_EXPIRED',
  'CERT_NOT_YET_VALID',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'ERR_TLS_CERT_ALTNAME_INVALID',
])

/** Whether the error proves that the request was not sent, and so had no effect. */
export const wasNotSent = (error: unknown): boolean => {
  const code = firstCodeOf(error)
  return code !== undefined && NO_CONNECTION.has(code)
}

/** Returns the most specific message of a network error. For `fetch failed`, that is the message of its cause. */
export function networkErrorMessage(error: unknown): string {
  const { message, cause } = errorDetails(error)
  const text = cause?.stack === undefined ? message : cause.message
  return text === '' ? (firstCodeOf(error) ?? 'unknown network error') : text
}

/** Marks the outcome of the last error as `unknown`, because an earlier request may have taken effect. */
export function withUnknownOutcome(error: unknown): unknown {
  if (!(error instanceof DureError) || error.outcome === 'unknown') return error
  const { code, message, retryable, retryAfterMs, cause } = error
  return new DureError(code, message, { outcome: 'unknown', retryable, retryAfterMs, cause })
}

function firstCodeOf(error: unknown): string | undefined {
  for (let at = error, depth = 0; at instanceof Error && depth < 5; at = at.cause, depth++) {
    const { code } = at as { readonly code?: unknown }
    if (typeof code === 'string') return code
  }
  return undefined
}
