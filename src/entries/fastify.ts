/**
 * `dure/fastify`: middleware for Fastify: the admin console, idempotency keys, rate limits, read-your-writes sessions and reservation endpoints.
 *
 * ```ts
 * import { idempotent } from 'dure/fastify'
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
  type FastifyPlugin,
  type FastifyRequest,
  idempotent,
  participant,
  rateLimit,
  sessions,
} from '../integrations/fastify.ts'
export type { RateLimitOptions } from '../integrations/rate-limit.ts'
