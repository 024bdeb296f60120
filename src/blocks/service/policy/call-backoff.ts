import type { JitteredBackoff } from '../../../foundation/backoff.ts'

/** The backoff between the attempts of a service call or a guarded function. */
export const CALL_BACKOFF: JitteredBackoff = { firstMs: 50, maxMs: 2_000, jitter: 'full' }
