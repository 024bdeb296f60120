import { isDeepStrictEqual } from 'node:util'
import type { Dure } from 'dure'

const DAY = 86_400_000

export interface Order {
  readonly item: string
  readonly cents: number
}

/** The outside world. A call can be repeated after a crash, so each has a key by which the service ignores a repeat. */
export interface Services {
  sendMail(text: string, key: string): Promise<void>
  charge(cents: number, key: string): Promise<void>
  refund(chargeKey: string, key: string): Promise<void>
  ship(item: string, key: string): Promise<void>
}

/** A business error, which compensates the saga. Any other error is retried. */
export class OutOfStock extends Error {}

export function defineOrders(dure: Dure, services: Services) {
  const orders = dure.keyspace<Order>('orders')
  const totals = dure.keyspace<number>('totals')
  const confirmations = dure.queue<string>('confirmations')
  const placed = dure.topic<Order>('orders-placed', { keepMs: 7 * DAY })
  const fulfilment = dure.saga(
    'fulfilment',
    async (steps, order: Order) => {
      await steps.step('charge', ({ key }) => services.charge(order.cents, key), {
        undo: ({ key, undoKey }) => services.refund(key, undoKey),
      })
      await steps.step('ship', ({ key }) => services.ship(order.item, key))
    },
    { undoOn: [OutOfStock] },
  )

  /** The order, its mail, its event and its saga commit together. A taken id changes nothing. */
  const place = (id: string, order: Order) =>
    dure.transact(async (tx) => {
      const { value: earlier } = await tx.get(orders, id)
      if (earlier) return isDeepStrictEqual(earlier, order) ? 'repeated' : 'conflict'
      tx.put(orders, id, order)
      tx.add(confirmations, `Thank you for ordering ${order.item}`)
      tx.publish(placed, order)
      tx.start(fulfilment, order, { id })
      return 'placed'
    })

  /** On PostgreSQL, any number of processes can do this. */
  async function work() {
    await confirmations.work((job) => services.sendMail(job.data, job.id), { concurrency: 10 })
    await fulfilment.work()
    await placed.subscribe('sales', (event) =>
      dure.transact(async (tx) => {
        const { value = 0 } = await tx.get(totals, 'cents')
        tx.put(totals, 'cents', value + event.data.cents)
        tx.confirm(event) // counts the event exactly once
      }),
    )
  }

  return { orders, totals, fulfilment, place, work }
}
