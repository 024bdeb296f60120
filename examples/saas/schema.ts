import { boolean, integer, pgTable, primaryKey, text, uuid } from 'drizzle-orm/pg-core'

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
    tenantId: uuid('tenant_id').notNull(),
    id: text('id').notNull(),
    body: text('body').notNull(),
    version: integer('version').notNull().default(1),
  },
  (table) => [primaryKey({ columns: [table.tenantId, table.id] })],
)

/** The Hono environment of the routes that require an API key. */
export interface Authenticated {
  Variables: { tenant: typeof tenants.$inferSelect }
}
