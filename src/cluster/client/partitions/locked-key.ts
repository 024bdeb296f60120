import { DureError } from '../../../foundation/errors.ts'

/**
 * The `cause` of the error for a commit that a partition refused because a cross-partition transaction has locked one
 * of its keys.
 */
class LockedKey {
  readonly key: Uint8Array

  constructor(key: Uint8Array) {
    this.key = key
  }
}

export const keyLockedError = (key: Uint8Array): DureError =>
  new DureError(
    'unavailable',
    'the key is held by an unresolved transaction over several partitions: nothing was changed; try again',
    { retryable: true, cause: new LockedKey(key) },
  )

/** Returns the key if a commit failed because a cross-partition transaction has locked it; otherwise undefined. */
export const lockedKeyIn = (error: unknown): Uint8Array | undefined =>
  error instanceof DureError && error.cause instanceof LockedKey ? error.cause.key : undefined
