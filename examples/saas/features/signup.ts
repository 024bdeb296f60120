/** Sign-up: a row, a job and a saga in one SQL transaction. */
import { randomUUID } from 'node:crypto'
import { and, eq } from 'drizzle-orm'
import { Hono } from 'hono'
import { HTTPException } from 'hono/http-exception'
import { z } from 'zod'
import { db } from '../connections.ts'
import { tenants } from '../schema.ts'
import { mails } from './mails.ts'
import { onboarding } from './onboarding.ts'

const Signup = z.object({ email: z.email(), webhookUrl: z.url({ protocol: /^https?$/ }) })

export const signupRoutes = new Hono()
  .post('/', async (c) => {
    const { email, webhookUrl } = Signup.parse(await c.req.json())
    const [id, apiKey, signupToken] = [randomUUID(), randomUUID(), randomUUID()]

    await db.transaction(async (tx) => {
      await mails.add({ to: email, subject: 'Welcome', text: `Your token is ${signupToken}` }, { tx })
      await onboarding.start({ tenantId: id, email }, { id, tx })
      const inserted = await tx
        .insert(tenants)
        .values({ id, email, webhookUrl, apiKey, signupToken })
        .onConflictDoNothing()
      // Throwing rolls back the mail and the saga too.
      if (inserted.rowCount === 0)
        throw new HTTPException(409, { message: 'this address is already registered' })
    })
    return c.json({ id, apiKey }, 201)
  })
  .post('/:token/verify', async (c) => {
    await answer(c.req.param('token'), true)
    return c.body(null, 202)
  })
  .post('/:token/reject', async (c) => {
    await answer(c.req.param('token'), false)
    return c.body(null, 202)
  })

/**
 * The first answer decides. A rejection is a message too: `cancel` would compensate nothing before the first step,
 * and would remove a tenant that has just been verified.
 */
async function answer(token: string, isVerified: boolean): Promise<void> {
  const [tenant] = await db
    .select()
    .from(tenants)
    .where(and(eq(tenants.signupToken, z.uuid().parse(token)), eq(tenants.isVerified, false)))
  if (tenant === undefined) throw new HTTPException(404, { message: 'this token is unknown or used' })
  await onboarding.get(tenant.id).send('verified', isVerified, { idempotencyKey: 'verified' })
}
