import { DureError, type Outcome } from '../../foundation/errors.ts'

/** What the client says, in the words of this package. */
export function toDureError(error: Error, asked: string, outcome: Outcome = 'failed'): DureError {
  if (error instanceof DureError) return error
  const reason = innermost(error)
  return new DureError('unavailable', `Kafka did not ${asked}: ${reason.message}`, {
    cause: error,
    outcome,
    retryable: true,
  })
}

/** Of several tries the last, and of a chain of causes the first. */
function innermost(error: Error): Error {
  const { errors, cause } = error as { readonly errors?: readonly Error[]; readonly cause?: unknown }
  const inner = errors?.at(-1) ?? cause
  return inner instanceof Error ? innermost(inner) : error
}
