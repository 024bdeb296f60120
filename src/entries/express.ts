/**
 * `dure/express`: middleware for Express: idempotency keys, read-your-writes sessions and reservation endpoints.
 *
 * ```ts
 * import { idempotent } from 'dure/express'
 * ```
 */
export type { Holder } from '../blocks/reservation/hold-handler.ts'
export type { IdempotentOptions } from '../blocks/service/incoming/idempotent-options.ts'
export { idempotent, type ParsedRequest, participant, sessions } from '../integrations/express.ts'
