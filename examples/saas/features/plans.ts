/** Routes for your own staff: a paid plan with higher limits, and the suspension of one tenant. */
import { Hono } from 'hono'
import { z } from 'zod'
import { exportQueue } from './exports.ts'
import { webhooks } from './webhooks.ts'

// Limits are stored for the tenant's key, and every worker applies them within a second. {} restores the queue's perKey.
const exportLimits = { free: {}, paid: { concurrency: 5 } }
const Plan = z.object({ plan: z.enum(['free', 'paid']) })

export const planRoutes = new Hono()
  .put('/:id/plan', async (c) => {
    const { plan } = Plan.parse(await c.req.json())
    await exportQueue.key(z.uuid().parse(c.req.param('id'))).setLimits(exportLimits[plan])
    return c.json({ plan })
  })
  // The tenant's webhooks and exports are still accepted, and wait in their order.
  .on(['PUT', 'DELETE'], '/:id/suspension', async (c) => {
    const tenantId = z.uuid().parse(c.req.param('id'))
    const isSuspended = c.req.method === 'PUT'
    for (const queue of [webhooks, exportQueue])
      await (isSuspended ? queue.key(tenantId).pause() : queue.key(tenantId).resume())
    return c.json({ isSuspended })
  })
  .get('/:id/webhooks', async (c) => c.json(await webhooks.key(z.uuid().parse(c.req.param('id'))).state()))
