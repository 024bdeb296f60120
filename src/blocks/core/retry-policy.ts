import { DureError, type ErrorCode } from '../../foundation/errors.ts'
import type { Random } from '../../runtime/random.ts'

export interface Backoff {
  readonly firstMs: number
  readonly maxMs: number
}

/** Between the attempts of a handler. */
export const HANDLER_BACKOFF: Backoff = { firstMs: 1_000, maxMs: 60_000 }

/** Exponential backoff with jitter: the delay after `failures` consecutive failures, between half the nominal delay and all of it. */
export function backoffMs(random: Random, failures: number, { firstMs, maxMs }: Backoff): number {
  return Math.min(firstMs * 2 ** Math.max(failures - 1, 0), maxMs) * (0.5 + random.next() / 2)
}

const TRANSIENT: ReadonlySet<ErrorCode | undefined> = new Set<ErrorCode>([
  ...(['timeout', 'unavailable', 'not-leader', 'overloaded'] as const),
  // These go away when the caller reads again, or opens a new session.
  ...(['session-expired', 'snapshot-expired', 'compacted', 'lease-lost'] as const),
])

/** Whether a retry may succeed without a change by the application or an operator. */
export const isTransient = (error: unknown): boolean => TRANSIENT.has(codeOf(error))

export const hasCode = (error: unknown, code: ErrorCode): boolean => codeOf(error) === code

function codeOf(thrown: unknown): ErrorCode | undefined {
  try {
    return thrown instanceof DureError ? thrown.code : undefined
  } catch {
    // `instanceof` throws for a revoked proxy, which is then handled like any other thrown value.
    return undefined
  }
}
