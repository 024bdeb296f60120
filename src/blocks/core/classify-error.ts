import { DureError, type ErrorCode } from '../../foundation/errors.ts'

const TRANSIENT: ReadonlySet<ErrorCode | undefined> = new Set<ErrorCode>([
  'timeout',
  'unavailable',
  'not-leader',
  'overloaded',
  // A full store is an outage: work must continue once there is space again.
  'disk',
  // These errors are transient too: they go away when the caller reads again, or opens a new session.
  'session-expired',
  'snapshot-expired',
  'compacted',
  'lease-lost',
])

/** Whether a retry may succeed without a change to the application or its configuration. */
export const isTransient = (error: unknown): boolean => TRANSIENT.has(dureCodeOf(error))

export const hasCode = (error: unknown, code: ErrorCode): boolean => dureCodeOf(error) === code

function dureCodeOf(thrown: unknown): ErrorCode | undefined {
  try {
    return thrown instanceof DureError ? thrown.code : undefined
  } catch {
    // `instanceof` throws for a revoked proxy, which is then handled like any other thrown value.
    return undefined
  }
}
