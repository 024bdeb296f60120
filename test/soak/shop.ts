// The application of the soak test. Every effect adds to a total, so a lost or repeated one unbalances the books.
import { type Dure, open, type Tx } from '../../src/entries/index.ts'
import { postgres } from '../../src/entries/postgres.ts'

class Declined extends Error {}

/** Short, so that a run covers many retention periods. */
const KEEP_MS = 180_000
export const PARCELS = 2

export interface Order {
  readonly id: string
  readonly customer: string
  readonly amount: number
  readonly isDeclined: boolean
}

export function connect(addresses: readonly string[]): Promise<Dure> {
  const [url = '', ...replicas] = addresses
  return open(url.startsWith('postgres:') ? { engine: postgres({ url, replicas }) } : { connect: addresses })
}

/** Odd releases have one more step than even ones, so every second deploy is a rollback. */
export function shop(dure: Dure, release = 0) {
  const books = dure.keyspace<number>('books')
  const holds = dure.keyspace<number>('holds')
  const profiles = dure.cache<string>('profiles', { ttlMs: 20_000 })
  const byCustomer = { key: (order: Order) => order.customer, keepMs: KEEP_MS }
  const parcels = dure.queue<Order>('parcels', { ...byCustomer, perKey: { concurrency: 1 } })
  const sales = dure.topic<Order>('sales', byCustomer)
  const revenue = dure.projection<Order, number>('revenue', {
    from: sales,
    version: 1,
    handle: async ({ data }, view) =>
      view.put(data.customer, ((await view.get(data.customer)).value ?? 0) + data.amount),
  })

  async function book(tx: Tx, account: string, order: Order, amount: number) {
    const key = `${account}/${order.customer}`
    tx.put(books, key, ((await tx.get(books, key)).value ?? 0) + amount)
  }

  const confirming = (write: (tx: Tx) => unknown) => (work: Parameters<Tx['confirm']>[0]) =>
    dure.transact(async (tx) => {
      await write(tx)
      tx.confirm(work)
    })

  const orders = dure.saga(
    'orders',
    async (steps, order: Order) => {
      const charge = confirming(async (tx) => {
        await book(tx, 'charged', order, order.amount)
        tx.put(holds, order.id, order.amount)
      })
      const refund = confirming(async (tx) => {
        await book(tx, 'charged', order, -((await tx.get(holds, order.id)).value ?? 0))
        tx.delete(holds, order.id)
      })
      const announce = confirming((tx) => {
        tx.delete(holds, order.id)
        tx.publish(sales, order)
      })
      await steps.step('charge', charge, { undo: refund })
      if (order.isDeclined) throw new Declined('declined')
      if (release % 2 === 1)
        await steps.step('profile', () => profiles.getOrCompute(order.customer, () => order.customer))
      await steps.jobs('pack', parcels, Array(PARCELS).fill(order))
      await steps.step('announce', announce)
    },
    { keepMs: KEEP_MS, undoOn: [Declined] },
  )

  async function work(): Promise<void> {
    await orders.work()
    await revenue.run()
    await parcels.work((job) => confirming((tx) => book(tx, 'packed', job.data, 1))(job), { concurrency: 10 })
    await sales.subscribe(
      'billing',
      (sale) => confirming((tx) => book(tx, 'billed', sale.data, sale.data.amount))(sale),
      { concurrency: 10 },
    )
  }

  function scheduleReports(): void {
    dure.schedule('report', { everyMs: 10_000 }, (run) =>
      dure.lock('reports', async () => {
        const reports = dure.blobs('reports')
        await reports.put(run.dueAt.toISOString(), new Uint8Array(50_000))
        await reports.prune({ keepLast: 3 })
      }),
    )
  }

  return { books, holds, orders, revenue, scheduleReports, work }
}
