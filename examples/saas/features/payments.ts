/** A payment that a client can safely retry with the same Idempotency-Key header. */

import { idempotent } from 'dure/hono'
import { Hono } from 'hono'
import { z } from 'zod'
import { dure } from '../connections.ts'
import { callProvider } from '../providers.ts'
import type { Authenticated } from '../schema.ts'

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
    const idempotencyKey = `${tenantId}/${IdempotencyKey.parse(c.req.header('idempotency-key'))}`
    return c.json({ charge: await callProvider('/charges', { tenantId, cents }, { idempotencyKey }) }, 201)
  },
)
