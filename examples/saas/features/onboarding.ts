/** A saga that waits up to a week for the customer, and compensates if they never verify their address. */
import { eq } from 'drizzle-orm'
import { db, dure } from '../connections.ts'
import { callProvider } from '../providers.ts'
import { tenants } from '../schema.ts'
import { mails } from './mails.ts'
import { removeTenant } from './remove-tenant.ts'

const WEEK_MS = 7 * 86_400_000

class SignUpExpired extends Error {}

export const onboarding = dure.saga(
  'onboarding',
  async (steps, { tenantId, email }: { tenantId: string; email: string }) => {
    await steps.step(
      'create bucket',
      ({ key, signal }) => callProvider('/buckets/create', { tenantId }, { idempotencyKey: key, signal }),
      // The first step's compensation also reverses the sign-up that started this saga.
      { undo: ({ signal }) => removeTenant(tenantId, signal) },
    )

    // The saga is suspended here, and occupies no worker.
    const answer = await steps.race('answer', {
      answered: () => steps.receive<boolean>('verified'),
      expired: () => steps.sleep('a week', WEEK_MS),
    })
    if (answer.name === 'expired') throw new SignUpExpired('the address was not verified within a week')
    if (!answer.value) {
      // A rejection is an expected outcome, so it compensates in a step. Throwing would log an error.
      await steps.step('remove tenant', ({ signal }) => removeTenant(tenantId, signal))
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
  // Only this error removes the tenant. After an outage or a bug, the step is retried.
  { undoOn: [SignUpExpired] },
)
