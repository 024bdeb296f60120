import { Hono } from 'hono'
import type { Dure } from '../../src/entries/index.ts' // 'dure' in a project of your own
import type { Service } from './running-service.ts'
import { topicsOf } from './topics.ts'

export const WELCOME_GIFT = 100

/** Has a wallet for each customer, and pays orders from it. */
export async function paymentService(dure: Dure): Promise<Service> {
  const { signUps, orders, payments } = topicsOf(dure)
  const wallets = dure.keyspace<{ balance: number }>('wallets')

  const app = new Hono()
  app.get('/wallets/:customer', async (context) => {
    const wallet = await wallets.get(context.req.param('customer'))
    return wallet.exists
      ? context.json(wallet.value)
      : context.json({ error: 'there is no such wallet' }, 404)
  })

  const opening = await signUps.subscribe('wallets', async (signUp) => {
    await dure.transact(
      (tx) => {
        tx.put(wallets, signUp.data.customer, { balance: WELCOME_GIFT })
        tx.confirm(signUp)
      },
      { idempotencyKey: `wallets/${signUp.id}` },
    )
  })

  const paying = await orders.subscribe(
    'payment',
    async (order) => {
      const { id, customer, price } = order.data
      // The charge, its event and the confirmation of this order's event commit atomically, so no order is paid twice.
      await dure.transact(
        async (tx) => {
          const wallet = await tx.get(wallets, customer)
          if (!wallet.exists) throw new Error(`${customer} has no wallet`)
          const isPaid = wallet.value.balance >= price
          if (isPaid) tx.put(wallets, customer, { balance: wallet.value.balance - price })
          tx.publish(payments, { orderId: id, isPaid })
          tx.confirm(order)
        },
        // Kafka may deliver a transaction's event twice, with the same id.
        { idempotencyKey: `payment/${order.id}` },
      )
    },
    // A real shop would keep the default of 5. Fewer attempts make the demo's dead letter appear sooner.
    { attempts: 2 },
  )
  return { app, subscriptions: [opening, paying] }
}
