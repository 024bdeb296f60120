import { bigint, boolean, integer, jsonb, pgTable, primaryKey, text, uuid } from 'drizzle-orm/pg-core'

export const tenants = pgTable('tenants', {
  id: uuid('id').primaryKey(),
  email: text('email').notNull().unique(),
  webhookUrl: text('webhook_url').notNull(),
  apiKey: uuid('api_key').notNull().unique(),
  signupToken: uuid('signup_token').notNull().unique(),
  isVerified: boolean('is_verified').notNull().default(false),
})

export const documents = pgTable(
  'documents',
  {
    tenantId: uuid('tenant_id')
      .notNull()
      .references(() => tenants.id, { onDelete: 'cascade' }),
    id: text('id').notNull(),
    body: text('body').notNull(),
    version: integer('version').notNull().default(1),
  },
  (table) => [primaryKey({ columns: [table.tenantId, table.id] })],
)

export const payments = pgTable('payments', {
  /** The tenant's id and the Idempotency-Key header. */
  key: text('key').primaryKey(),
  cents: bigint('cents', { mode: 'number' }).notNull(),
  charge: jsonb('charge').notNull(),
})

/** The Hono environment of the routes that require an API key. */
export interface Authenticated {
  Variables: { tenant: typeof tenants.$inferSelect }
}
