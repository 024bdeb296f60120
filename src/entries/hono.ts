/**
 * `dure/hono`: middleware for Hono: idempotency keys, rate limits, read-your-writes sessions and reservation endpoints.
 *
 * ```ts
 * import { idempotent } from 'dure/hono'
 * ```
 */
export type { Holder } from '../blocks/reservation/hold-handler.ts'
export type { IdempotentOptions } from '../blocks/service/incoming/idempotent-options.ts'
export { idempotent, participant, rateLimit, sessions } from '../integrations/hono.ts'
export type { RateLimitOptions } from '../integrations/rate-limit.ts'
