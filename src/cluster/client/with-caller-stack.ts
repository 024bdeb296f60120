import { DureError } from '../../foundation/errors.ts'

/**
 * Replaces an error's stack with that of the awaiting caller. Network errors are created in callbacks, whose
 * stacks do not include the caller; after an `await`, V8 knows the async callers. Call it from an `async`
 * function.
 */
export function withCallerStack(error: unknown): unknown {
  if (error instanceof DureError) Error.captureStackTrace(error, withCallerStack)
  return error
}
