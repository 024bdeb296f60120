import type { Hono } from 'hono'
import { z } from 'zod'
import type { Dure } from '../../src/entries/index.ts' // 'dure' in a project of your own
import { bodyOf, name, newApp } from '../serve/http.ts'
import { audit, type Correction } from './audit.ts'
import { EventualStock } from './eventual-stock.ts'
import { StrongStock } from './strong-stock.ts'

const AUDIT_EVERY_MS = 5_000
const delivery = z.strictObject({ id: name, count: z.int().positive().max(1_000_000) })
const sale = z.strictObject({ order: name })

/** Both kinds of stock over HTTP. One of the running services audits all `nodes`, until its client is closed. */
export async function inventoryService(dure: Dure, nodes: readonly Dure[]): Promise<Hono> {
  await EventualStock.create(dure, nodes.length)
  const app = newApp()

  for (const [way, stock] of Object.entries({
    strong: new StrongStock(dure),
    eventual: new EventualStock(dure),
  })) {
    app.get(`/${way}/:sku`, async (context) =>
      context.json({ left: await stock.left(context.req.param('sku')) }),
    )

    app.post(`/${way}/:sku/deliveries`, async (context) => {
      const { id, count } = await bodyOf(context, delivery)
      await stock.deliver(context.req.param('sku'), count, id)
      return context.body(null, 204)
    })

    app.post(`/${way}/:sku/sales`, async (context) => {
      const { order } = await bodyOf(context, sale)
      const sold = await stock.sell(context.req.param('sku'), order)
      return context.json({ sold }, sold ? 200 : 409)
    })
  }

  /** The last correction of each article. */
  const corrections = dure.keyspace<Correction>('corrections')
  const shops = nodes.map((node) => new EventualStock(node))
  dure.schedule('audit', { everyMs: AUDIT_EVERY_MS }, async () => {
    for (const correction of await audit(shops)) await corrections.put(correction.sku, correction)
  })
  app.get('/corrections', async (context) => {
    const report: Correction[] = []
    for await (const { value } of corrections.list()) report.push(value)
    return context.json(report)
  })
  return app
}
