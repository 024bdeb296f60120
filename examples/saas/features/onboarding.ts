/** A saga that waits up to a week for the customer, and compensates if they never verify their address. */
import { eq } from 'drizzle-orm'
import { db, dure } from '../connections.ts'
import { callProvider } from '../providers.ts'
import { tenants } from '../schema.ts'
import { mails } from './mails.ts'

const WEEK_MS = 7 * 24 * 3_600_000

export const onboarding = dure.saga(
  'onboarding',
  async (steps, { tenantId, email }: { tenantId: string; email: string }) => {
    await steps.step(
      'create bucket',
      ({ key, signal }) => callProvider('/buckets/create', { tenantId }, { idempotencyKey: key, signal }),
      { undo: ({ signal }) => callProvider('/buckets/delete', { tenantId }, { signal }) },
    )

    // The saga is suspended here, and occupies no worker. After a week this throws, which deletes the bucket.
    await steps.receive('verified', { waitMs: WEEK_MS })

    await steps.step('activate', ({ key }) =>
      db.transaction(async (tx) => {
        await tx.update(tenants).set({ isVerified: true }).where(eq(tenants.id, tenantId))
        const mail = { to: email, subject: 'Your workspace is ready', text: 'Create your first document.' }
        await mails.add(mail, { idempotencyKey: key, tx })
      }),
    )
  },
)
