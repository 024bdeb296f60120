import { DureError, type Outcome } from '../../foundation/errors.ts'

/** Translates an error of the Kafka client to a `DureError`. */
export function toDureError(error: Error, asked: string, outcome: Outcome = 'failed'): DureError {
  if (error instanceof DureError) return error
  const reason = innermost(error)
  return new DureError('unavailable', `Kafka did not ${asked}: ${reason.message}`, {
    cause: error,
    outcome,
    retryable: true,
  })
}

/** The root cause of the last attempt. */
function innermost(error: Error): Error {
  const { errors, cause } = error as { readonly errors?: readonly Error[]; readonly cause?: unknown }
  const inner = errors?.at(-1) ?? cause
  return inner instanceof Error ? innermost(inner) : error
}
