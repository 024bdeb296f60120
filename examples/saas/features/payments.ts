/** A payment that a client can safely retry with the same Idempotency-Key header. */

import { eq } from 'drizzle-orm'
import { idempotent } from 'dure/hono'
import { Hono } from 'hono'
import { z } from 'zod'
import { db, dure, logger } from '../connections.ts'
import { callProvider, Declined } from '../providers.ts'
import { type Authenticated, payments } from '../schema.ts'

const Payment = z.object({ cents: z.int().positive() })
const IdempotencyKey = z.string('the Idempotency-Key header is required')

export const paymentRoutes = new Hono<Authenticated>().post(
  '/',
  // A retry gets the stored response. If this process crashes in the handler, a retry runs the handler again,
  // which is safe because the provider receives the same key.
  idempotent(dure, { callerOf: (c) => c.get('tenant').id, rerunAfterCrash: true }),
  async (c) => {
    const tenantId = c.get('tenant').id
    const { cents } = Payment.parse(await c.req.json())
    const key = `${tenantId}/${IdempotencyKey.parse(c.req.header('idempotency-key'))}`
    try {
      const payment = await chargeOnce(key, tenantId, cents)
      if (payment.cents !== cents) return c.json({ error: 'this key belongs to another payment' }, 422)
      return c.json({ charge: payment.charge }, 201)
    } catch (err) {
      if (err instanceof Declined) return c.json({ error: 'the payment was declined' }, 402)
      // A 500 would be stored and replayed. After a 503, a retry runs the handler again.
      logger.error({ err }, 'payment not confirmed')
      return c.json({ error: 'the payment is not confirmed: retry with the same Idempotency-Key' }, 503)
    }
  },
)

/** The middleware forgets a key after a day, as providers do. The row also recognizes a later repeat. */
async function chargeOnce(
  key: string,
  tenantId: string,
  cents: number,
): Promise<typeof payments.$inferSelect> {
  const [earlier] = await db.select().from(payments).where(eq(payments.key, key))
  if (earlier !== undefined) return earlier
  const charge = await callProvider('/charges', { tenantId, cents }, { idempotencyKey: key })
  await db.insert(payments).values({ key, cents, charge }).onConflictDoNothing()
  return { key, cents, charge }
}
