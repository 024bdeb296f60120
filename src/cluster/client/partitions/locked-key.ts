import { DureError } from '../../../foundation/errors.ts'

/** Why a commit was refused by a partition: a transaction over several partitions has the key. The cause of the error that tells of it. */
class LockedKey {
  readonly key: Uint8Array

  constructor(key: Uint8Array) {
    this.key = key
  }
}

export const keyLockedError = (key: Uint8Array): DureError =>
  new DureError(
    'unavailable',
    'a transaction over several partitions has the key, and is not decided: nothing was changed; try again',
    { retryable: true, cause: new LockedKey(key) },
  )

/** The key that an error tells of; undefined for any other error. */
export const lockedKeyIn = (error: unknown): Uint8Array | undefined =>
  error instanceof DureError && error.cause instanceof LockedKey ? error.cause.key : undefined
