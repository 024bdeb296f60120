/**
 * `dure/express`: middleware for Express: the admin console, idempotency keys, rate limits, read-your-writes sessions and reservation endpoints.
 *
 * ```ts
 * import { idempotent } from 'dure/express'
 * ```
 */
export type { Holder } from '../blocks/reservation/hold-handler.ts'
export type { IdempotentOptions } from '../blocks/service/incoming/idempotent-options.ts'
export type {
  AdminAuditRecord,
  AdminDecision,
  AdminOperation,
  AdminOptions,
} from '../dashboard/api/admin/admin-options.ts'
export type { AdminStores } from '../dashboard/api/admin/admin-stores.ts'
export {
  adminApp,
  idempotent,
  type ParsedRequest,
  participant,
  rateLimit,
  sessions,
} from '../integrations/express.ts'
export type { RateLimitOptions } from '../integrations/rate-limit.ts'
