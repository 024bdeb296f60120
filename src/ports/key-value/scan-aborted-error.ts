import { DureError } from '../../foundation/errors.ts'

/**
 * The engine gave up a range read, because the range holds too many deleted or expired keys. It may hold live keys as
 * well. A narrower range can succeed, and `eraseRange` works on the whole of it.
 */
export class ScanAbortedError extends DureError {
  /** From `scanUnordered`: the keyspace that cannot be read. A range without it can be scanned. */
  declare keyspace?: string | undefined
}
