import type { Branded } from './ids.ts'
import { redactErrorText } from './text/redact.ts'
import { redactCause } from './text/redact-cause.ts'

/**
 * Whether a call that threw took effect.
 * - `failed`: it did not take effect and never will.
 * - `unknown`: it may have taken effect, or may do so later.
 */
export type Outcome = 'failed' | 'unknown'

/** Stable error codes. Programs may branch on them, so a code is never renamed or given a different meaning. */
export type ErrorCode =
  | 'aborted' // the caller's signal was aborted
  | 'closed' // the store, node or client was closed
  | 'compacted' // the changes after a cursor are no longer retained: read the data again and restart the watch
  | 'comparison-failed' // an expected version was not the current one
  | 'corrupt' // stored bytes do not match their checksum
  | 'data-directory' // the store has another format, or the data directory belongs to another node
  | 'deadlock' // lock waits formed a cycle, and this one was aborted to break it
  | 'disk' // a disk operation failed: the disk is full, read-only or faulty
  | 'ended' // a saga run has ended, so it takes no message and gives no reply
  | 'forbidden' // the caller lacks the required permission
  | 'forgotten' // a known node ID started with an empty data directory, so its Raft vote is lost
  | 'invalid' // the request itself is wrong
  | 'job-cancelled' // a job was cancelled
  | 'job-expired' // a job did not start within its expiresInMs
  | 'job-failed' // a job exhausted its attempts
  | 'lease-lost' // the lease expired, was released, or never existed
  | 'not-acquired' // the wait for a lock ended while another holder still had it
  | 'not-found' // a saga run does not exist, or was removed
  | 'not-leader' // this node cannot serve the request and knows no leader that can
  | 'not-unique' // another row has the same value in a unique index, or an SQL transaction repeats an idempotency key
  | 'overloaded' // too many requests are in flight: slow down and retry
  | 'protocol' // a malformed, unknown or too large frame
  | 'removed' // this node is no longer a member of the cluster
  | 'session-expired' // the idempotency record has expired, so the outcome of a retry cannot be determined
  | 'snapshot-expired' // the snapshot of a range scan has expired: restart the scan
  | 'step-failed' // a saga step exhausted its attempts
  | 'stopped' // a saga was stopped, and its steps were not compensated
  | 'timeout' // the deadline passed
  | 'unavailable' // there is no quorum or no connection
  | 'undone' // a saga failed or was cancelled, and the steps that began were compensated
  | 'unknown-event' // an event was written by a newer program, or has a shape that this one rejects
  | 'unsupported' // the engine or combination of options cannot provide the requested feature
  | 'wrong-cluster' // the peer belongs to another cluster

/**
 * The class of all errors that Dure throws.
 *
 * ```ts
 * try {
 *   await accounts.put('alice', value, { ifVersion })
 * } catch (error) {
 *   if (error instanceof DureError && error.outcome === 'unknown') await readBack()
 * }
 * ```
 *
 * The message states what was requested, what was found and what to do. Printing the error or its cause shows no payload
 * and no password.
 */
export class DureError extends Error {
  override readonly name = 'DureError'
  readonly code: ErrorCode
  readonly outcome: Outcome
  /** True when the same call may succeed later without a change by the caller. */
  readonly retryable: boolean
  /** How long to wait before a retry; set when the server asked to slow down. */
  readonly retryAfterMs: number | undefined
  /**
   * Set if a `watch` or `list` failed because one value could not be read. Pass it as their `from` option to resume.
   */
  readonly cursor: Branded<string, 'Cursor'> | undefined
  /** Set on a `not-unique` error of `transact` if the same transaction has committed before. */
  declare readonly isDuplicate?: true

  constructor(code: ErrorCode, message: string, options: DureErrorOptions = {}) {
    const { cause } = options
    // Convert the message to a string, because plain JavaScript callers may pass any value.
    super(
      redactErrorText(String(message ?? '')),
      cause === undefined ? undefined : { cause: redactCause(cause) },
    )
    this.code = code
    this.outcome = options.outcome ?? 'failed'
    this.retryable = options.retryable ?? false
    this.retryAfterMs = options.retryAfterMs
    this.cursor = options.cursor
    if (options.isDuplicate) this.isDuplicate = true
  }
}

// A marker that makes `instanceof DureError` accept errors from every copy of this module. A program can contain
// several copies: Next.js, for example, bundles each route separately. Subclasses of `DureError` keep the ordinary
// `instanceof` check.
const BRAND = Symbol.for('dure.error')
Object.defineProperty(DureError.prototype, BRAND, { value: true })
Object.defineProperty(DureError, Symbol.hasInstance, {
  value(this: object, value: unknown): boolean {
    if (this !== DureError) return Function.prototype[Symbol.hasInstance].call(this, value)
    return typeof value === 'object' && value !== null && BRAND in value
  },
})

export interface DureErrorOptions {
  /** Whether the call that threw may have taken effect (default `failed`, which means that it did not). */
  readonly outcome?: Outcome
  readonly retryable?: boolean
  readonly retryAfterMs?: number
  readonly cursor?: Branded<string, 'Cursor'>
  readonly isDuplicate?: true
  readonly cause?: unknown
}
