/** A saga that waits up to a week for the customer, and compensates if they never verify their address. */
import { eq } from 'drizzle-orm'
import { DureError } from 'dure'
import { db, dure } from '../connections.ts'
import { callProvider, PROVIDER_ATTEMPTS } from '../providers.ts'
import { tenants } from '../schema.ts'
import { mails } from './mails.ts'
import { removeTenant } from './remove-tenant.ts'

const WEEK_MS = 7 * 24 * 3_600_000

const isExpired = (error: unknown): boolean => error instanceof DureError && error.code === 'not-acquired'

export const onboarding = dure.saga(
  'onboarding',
  async (steps, { tenantId, email }: { tenantId: string; email: string }) => {
    await steps.step(
      'create bucket',
      ({ key, signal }) => callProvider('/buckets/create', { tenantId }, { idempotencyKey: key, signal }),
      // The first step's compensation also reverses the sign-up that started this saga.
      { attempts: PROVIDER_ATTEMPTS, undo: ({ signal }) => removeTenant(tenantId, signal) },
    )

    // The saga is suspended here, and occupies no worker. After a week this throws, which removes the tenant.
    const isVerified = await steps.receive<boolean>('verified', { waitMs: WEEK_MS })
    if (!isVerified) {
      // A rejection is an expected outcome, so it compensates in a step. Throwing would log an error.
      await steps.step('remove tenant', ({ signal }) => removeTenant(tenantId, signal), {
        attempts: PROVIDER_ATTEMPTS,
      })
      return
    }

    await steps.step('activate', ({ key }) =>
      db.transaction(async (tx) => {
        await tx.update(tenants).set({ isVerified: true }).where(eq(tenants.id, tenantId))
        const mail = { to: email, subject: 'Your workspace is ready', text: 'Create your first document.' }
        await mails.add(mail, { idempotencyKey: key, tx })
      }),
    )
  },
  // An outage or a bug must not remove a customer, so any other failure waits for `dure saga retry`.
  { onError: (error) => (isExpired(error) ? 'undo' : 'stuck') },
)
