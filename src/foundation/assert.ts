/**
 * Asserts an internal invariant, also in production. Invalid external input gets a `DureError` instead.
 *
 * ```ts
 * assert(commitIndex <= lastIndex, 'the commit index is within the log')
 * ```
 */
export function assert(condition: unknown, invariant: string): asserts condition {
  if (!condition) throw new AssertionError(invariant)
}

/**
 * Ends an exhaustive `switch`. The compiler checks that no case is left, and the call throws if one occurs at run time.
 */
export function unreachable(value: never): never {
  throw new AssertionError(`unhandled case: ${JSON.stringify(value)}`)
}

/** A broken invariant: always a bug in Dure, never a consequence of input. */
export class AssertionError extends Error {
  override readonly name = 'AssertionError'

  constructor(invariant: string) {
    super(`invariant broken: ${invariant}`)
  }
}
