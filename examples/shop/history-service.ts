import { Hono } from 'hono'
import { type Dure, DureError } from '../../src/entries/index.ts' // 'dure' in a project of your own
import type { Service } from './running-service.ts'
import { type Order, topicsOf } from './topics.ts'

const prefixOf = (customer: string): string => `${encodeURIComponent(customer)}/`

/** The query side of CQRS. Every process serves queries, and one of them updates the projection. */
export async function historyService(dure: Dure): Promise<Service> {
  const items = dure.projection<Order, string>('ordered-items', {
    from: topicsOf(dure).orders,
    version: 1,
    handle: ({ data }, view) => view.put(prefixOf(data.customer) + data.id, data.item),
  })

  const app = new Hono()
  app.get('/customers/:customer/items', async (context) => {
    const rows = items.list({ prefix: prefixOf(context.req.param('customer')) })
    try {
      const found: string[] = []
      for await (const { value } of rows) found.push(value)
      return context.json(found)
    } catch (error) {
      // The projection is still being built.
      if (error instanceof DureError && error.retryable) return context.json({ error: error.message }, 503)
      throw error
    }
  })
  return { app, subscriptions: [await items.run()] }
}
