/** A daily mail at 09:00 in each tenant's time zone: one stored schedule per tenant. */
import { eq } from 'drizzle-orm'
import { Hono } from 'hono'
import { z } from 'zod'
import { db, dure } from '../connections.ts'
import { type Authenticated, documents } from '../schema.ts'
import { mails } from './mails.ts'

const Settings = z.object({ timeZone: z.string().refine(isTimeZone, 'unknown time zone') })

const digests = dure.queue<{ tenantId: string; email: string }>('digests', {
  key: (data) => data.tenantId,
})

// The workers of a queue also fire its schedules. Each occurrence adds one job, however many workers run.
export const workOnDigests = () =>
  digests.work(
    async ({ id, data: { tenantId, email } }) => {
      const count = await db.$count(documents, eq(documents.tenantId, tenantId))
      const mail = { to: email, subject: 'Your daily digest', text: `Documents: ${count}` }
      await mails.add(mail, { idempotencyKey: `digest/${id}` })
    },
    { concurrency: 10 },
  )

export const digestRoutes = new Hono<Authenticated>()
  .put('/', async (c) => {
    const { id, email } = c.get('tenant')
    const { timeZone } = Settings.parse(await c.req.json())
    await digests.schedules.put(id, { cron: '0 9 * * *', timeZone }, { tenantId: id, email })
    return c.json({ nextAt: (await digests.schedules.get(id))?.nextAt })
  })
  .post('/send', async (c) => {
    const { id } = c.get('tenant')
    if ((await digests.schedules.get(id)) === undefined) return c.notFound()
    return c.json(await digests.schedules.runNow(id), 202)
  })
  .delete('/', async (c) => c.json({ isDeleted: await digests.schedules.delete(c.get('tenant').id) }))

/** `Intl.supportedValuesOf` lists only one name for each zone, such as Asia/Calcutta but not Asia/Kolkata. */
function isTimeZone(timeZone: string): boolean {
  try {
    new Intl.DateTimeFormat('en', { timeZone })
    return true
  } catch (error) {
    if (error instanceof RangeError) return false
    throw error
  }
}
