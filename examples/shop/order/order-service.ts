import { isDeepStrictEqual } from 'node:util'
import { trace } from '@opentelemetry/api'
import type { Dure } from 'dure'
import { z } from 'zod'
import { accountEvents, Id, type Line, Lines, type ProductEvent, productEvents } from '../common/contract.ts'
import { bodyOf, idOf, newApp } from '../common/http.ts'
import { jsonClient } from '../common/json-client.ts'
import { Refusal } from '../common/refusal.ts'
import type { Service } from '../common/service.ts'
import { SUBSCRIBE_OPTIONS } from '../common/settings.ts'
import { Cities } from './cities.ts'
import { Fulfilment } from './fulfilment.ts'
import { type OrderProgress, orderSaga } from './order-saga.ts'
import { type Order, Orders } from './orders.ts'

const NewOrder = z.object({ customer: Id, lines: Lines.min(1), city: z.string().min(1).max(200) })
export type NewOrder = z.infer<typeof NewOrder>

/** An order in a customer's list. One that is on its way has the latest report of its saga. */
export type ListedOrder = Order & { readonly progress?: OrderProgress | undefined }

const SWEEP_EVERY_MS = 30_000

/** Accepts orders, even while the other services are down, and runs a saga for each. */
export async function orderService(dure: Dure): Promise<Service> {
  const orders = new Orders(dure)
  const cities = new Cities(dure)
  const fulfilment = new Fulfilment(dure)
  const saga = orderSaga(dure, orders, fulfilment)
  const userService = jsonClient(dure.service('user').fetch)
  const prices = dure.projection<ProductEvent, number>('shop-prices', {
    from: productEvents(dure),
    version: 1,
    handle: ({ data }, view) =>
      data.type === 'saved' ? view.put(data.sku, data.price) : view.delete(data.sku),
  })

  async function totalOf(lines: readonly Line[]): Promise<number> {
    let total = 0
    for (const { sku, count } of lines) {
      const price = await prices.get(sku)
      if (!price.exists) throw new Refusal('not-found', `the product ${sku} is not on sale`)
      total += count * price.value
    }
    return total
  }

  async function place(id: string, { customer, lines, city }: NewOrder): Promise<Order> {
    // A first order can overtake the event of the sign-up.
    if (!(await orders.buyers.get(customer)).exists) {
      await userService('GET', `/customers/${customer}`)
      await orders.admitBuyer(customer)
    }
    const order: Order = {
      id,
      customer,
      lines,
      total: await totalOf(lines),
      city: await cities.get(city),
      placedAtMs: Date.now(),
      traceId: trace.getActiveSpan()?.spanContext().traceId,
      state: 'open',
    }
    // The order and its saga commit together, so an acknowledged order is always processed.
    return dure.transact(async (tx) => {
      const concurrent = await tx.get(orders.rows, id)
      if (concurrent.exists) return concurrent.value
      await orders.add(tx, order)
      tx.start(saga, order, { id })
      return order
    })
  }

  async function withProgress(order: Order): Promise<ListedOrder> {
    if (order.state !== 'open') return order
    const { progress, state, waitsFor = [] } = (await saga.get(order.id).state()) ?? {}
    // The report stays while a run is compensated, but no longer says what happens to the order.
    const isCompensating = state === 'undoing' || waitsFor.some((name) => name.startsWith('undo '))
    return isCompensating ? order : { ...order, progress: progress as OrderProgress | undefined }
  }

  const app = newApp()

  // The caller chooses the id, so a retry or a double click finds the same order.
  app.put('/orders/:id', async (c) => {
    const id = idOf(c, 'id')
    const wanted = await bodyOf(c, NewOrder)
    const order = (await orders.get(id)) ?? (await place(id, wanted))
    const isSame = isDeepStrictEqual(
      [order.customer, order.lines, order.city],
      [wanted.customer, wanted.lines, await cities.get(wanted.city)],
    )
    if (!isSame) throw new Refusal('conflict', `a different order has the id ${id}: choose a new id`)
    return c.json(order)
  })

  app.get('/orders/:id', async (c) => {
    const id = idOf(c, 'id')
    const order = await orders.get(id)
    if (order === undefined) throw new Refusal('not-found', `there is no order ${id}`)
    return c.json(order)
  })

  app.get('/customers/:customer/orders', async (c) => {
    const newest = await orders.newestOf(idOf(c, 'customer'))
    return c.json(await Promise.all(newest.map(withProgress)))
  })

  app.get('/cities', async (c) => c.json(await cities.suggest()))

  app.get('/breakers', (c) => c.json({ payment: fulfilment.paymentBreaker }))

  const followAccounts = () =>
    accountEvents(dure).subscribe(
      'buyers',
      async ({ data }) => {
        if (data.type === 'opened') await orders.admitBuyer(data.customer)
        if (data.type === 'closed') await orders.eraseBuyer(data.customer)
      },
      SUBSCRIBE_OPTIONS,
    )

  // A saga that an operator cancels before its first step runs no compensation, so its order would stay open.
  const sweep = () =>
    dure.schedule('shop-sweep-orders', { everyMs: SWEEP_EVERY_MS }, async (run) => {
      for (const { id } of await orders.oldestOpen(Date.now() - SWEEP_EVERY_MS)) {
        const { state = 'undone' } = (await saga.get(id).state()) ?? {}
        if (state === 'undone') await orders.update(id, { state: 'cancelled' }, run)
      }
    })

  return { app, workers: [() => prices.run(), () => saga.work({ concurrency: 32 }), followAccounts, sweep] }
}
