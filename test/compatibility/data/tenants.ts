import type { openStores } from '../../../src/entries/postgres.ts'
import { defineHotel } from './hotel.ts'

/** Each server of the stores is a database with this name. */
export const SERVERS = ['a', 'b']
/** One tenant of each store, by the store's number. */
export const TENANTS = ['stark', 'tyrell', 'acme', 'globex']

export type Tenants = Awaited<ReturnType<typeof openTenants>>

export const databaseUrl = (url: string, name: string): string => new URL(`/${name}`, url).href

/** Opens the set of stores in the test data, with the `openStores` of a release or of today. */
export const openTenants = (open: typeof openStores, url: string) =>
  open({
    servers: Object.fromEntries(SERVERS.map((name) => [name, databaseUrl(url, name)])),
    count: TENANTS.length,
    setup(dure, store) {
      const invoices = dure.queue<number>('invoices')
      const { tab } = defineHotel(dure, () => {})
      const sendInvoices = () =>
        invoices.work((job) =>
          store.transaction(async (tx) => {
            await tx.query('update orders set invoices = invoices + 1 where id = $1', [job.data])
            await dure.transact((t) => t.confirm(job), { tx })
          }),
        )
      return { invoices, sendInvoices, tab }
    },
  })

/** Commits a row together with the job that will count one invoice in it. */
export const placeOrder = (stores: Tenants, tenant: string): Promise<void> =>
  stores.transaction(tenant, async (tx, { invoices }) => {
    const { rows } = await tx.query('insert into orders (tenant) values ($1) returning id', [tenant])
    await invoices.add(rows[0].id, { tx, idempotencyKey: `order ${rows[0].id}` })
  })
