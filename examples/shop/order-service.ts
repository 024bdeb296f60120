import { Hono } from 'hono'
import type { Dure } from '../../src/entries/index.ts' // 'dure' in a project of your own
import type { Service } from './running-service.ts'
import { type Order, topicsOf } from './topics.ts'

export interface KnownOrder extends Order {
  readonly state: 'placed' | 'paid' | 'refused'
}

/** Accepts orders, whether or not the payment service is running. */
export async function orderService(dure: Dure): Promise<Service> {
  const { orders, payments } = topicsOf(dure)
  const known = dure.keyspace<KnownOrder>('orders')

  const app = new Hono()
  app.put('/orders/:id', async (context) => {
    const { customer, item, price } = await context.req.json<Order>()
    const order = { id: context.req.param('id'), customer, item, price }
    // The order and its event commit atomically. Repeating the request does not create a second order.
    const answer = await dure.transact(async (tx) => {
      const before = await tx.get(known, order.id)
      if (before.exists) return before.value
      tx.put(known, order.id, { ...order, state: 'placed' })
      tx.publish(orders, order)
      return { ...order, state: 'placed' }
    })
    return context.json(answer)
  })

  app.get('/orders/:id', async (context) => {
    const order = await known.get(context.req.param('id'))
    return order.exists ? context.json(order.value) : context.json({ error: 'there is no such order' }, 404)
  })

  const settling = await payments.subscribe('order', async (payment) => {
    const { orderId, isPaid } = payment.data
    await dure.transact(async (tx) => {
      const order = await tx.get(known, orderId)
      if (order.exists) tx.put(known, orderId, { ...order.value, state: isPaid ? 'paid' : 'refused' })
      tx.confirm(payment)
    })
  })
  return { app, subscriptions: [settling] }
}
