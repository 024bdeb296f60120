// Each order inserts a row and adds a job in one transaction, and the job's handler confirms it in another.
import pg from 'pg'
import type { Dure } from '../../../src/app/dure.ts'
import { open } from '../../../src/app/open.ts'
import { openStores } from '../../../src/app/stores/open-stores.ts'
import type { Store } from '../../../src/app/stores/store.ts'
import { postgres } from '../../../src/engines/postgres/postgres.ts'

export const STORE_COUNT = 16
const TABLES =
  'create table if not exists orders (tenant int); create table if not exists invoices (tenant int)'

export interface OrderApplication {
  placeOrder(tenant: number): Promise<void>
  /** Adds jobs without orders, spread evenly over the stores. */
  addBacklog(jobs: number): Promise<void>
  /** Starts one worker with this concurrency in each store. */
  work(concurrency: number): Promise<void>
  readonly confirmedCount: () => number
}

function ordersIn(dure: Dure, transaction: Store['transaction'], onConfirmed: () => void) {
  const queue = dure.queue<number>('orders')
  const handle = async (job: Parameters<Parameters<typeof queue.work>[0]>[0]): Promise<void> => {
    await transaction(async (tx) => {
      await tx.query('insert into invoices values ($1)', [job.data])
      await dure.transact((t) => t.confirm(job), { tx })
    })
    onConfirmed()
  }
  return {
    placeOrder: (tenant: number) =>
      transaction(async (tx) => {
        await tx.query('insert into orders values ($1)', [tenant])
        await queue.add(tenant, { tx })
      }),
    async addBacklog(jobs: number) {
      await queue.addMany(
        Array.from({ length: jobs }, (_, tenant) => tenant),
        { timeoutMs: 120_000 },
      )
    },
    work: async (concurrency: number) => void (await queue.work(handle, { concurrency })),
  }
}

/** The plain engine and a pool of `pg`, as without `openStores`. */
export async function onOneStore(
  cleanup: AsyncDisposableStack,
  url: string,
  poolSize: number,
): Promise<OrderApplication> {
  const pool = cleanup.adopt(new pg.Pool({ connectionString: url, max: poolSize }), (opened) => opened.end())
  await pool.query(TABLES)
  const dure = cleanup.use(await open({ engine: postgres({ url }) }))
  const transaction: Store['transaction'] = async (work) => {
    const tx = await pool.connect()
    let isBroken = true
    try {
      await tx.query('begin')
      const result = await work(tx)
      await tx.query('commit')
      isBroken = false
      return result
    } finally {
      tx.release(isBroken)
    }
  }
  let confirmed = 0
  return { ...ordersIn(dure, transaction, () => confirmed++), confirmedCount: () => confirmed }
}

export async function onManyStores(
  cleanup: AsyncDisposableStack,
  urls: readonly string[],
  poolSize: number,
): Promise<OrderApplication> {
  let confirmed = 0
  const stores = cleanup.use(
    await openStores({
      servers: serversOf(urls),
      count: STORE_COUNT,
      poolSize,
      setup: (dure, store) => ordersIn(dure, store.transaction, () => confirmed++),
    }),
  )
  await stores.migrate((client) => client.query(TABLES))
  return {
    placeOrder: (tenant) => stores.on(tenant).placeOrder(tenant),
    addBacklog: async (jobs) => void (await stores.each(({ addBacklog }) => addBacklog(jobs / STORE_COUNT))),
    work: async (concurrency) => void (await stores.each(({ work }) => work(concurrency))),
    confirmedCount: () => confirmed,
  }
}

export const serversOf = (urls: readonly string[]): Record<string, string> =>
  Object.fromEntries(urls.map((url, i) => [`server-${i}`, url]))
