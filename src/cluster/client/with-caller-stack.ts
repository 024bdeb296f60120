import { DureError } from '../../foundation/errors.ts'

/**
 * Gives an error the stack of who waits for it. What the network answers becomes an error in a callback that the caller's program is no
 * part of; here, after an `await`, V8 knows the functions that wait for this one. To be called in an `async` function.
 */
export function withCallerStack(error: unknown): unknown {
  if (error instanceof DureError) Error.captureStackTrace(error, withCallerStack)
  return error
}
