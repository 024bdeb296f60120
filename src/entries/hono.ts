/**
 * `dure/hono`: middleware for Hono: idempotency keys, read-your-writes sessions and reservation endpoints.
 *
 * ```ts
 * import { idempotent } from 'dure/hono'
 * ```
 */
export type { Holder } from '../blocks/reservation/hold-handler.ts'
export type { IdempotentOptions } from '../blocks/service/incoming/idempotent-options.ts'
export { idempotent, participant, sessions } from '../integrations/hono.ts'
