import { expect } from 'vitest'
import type { StoreStatus } from '../../../src/engines/postgres/stores/survey.ts'
import type { Application } from './application.ts'
import { EFFECTS } from './order-stores.ts'
import { type Servers, SLOW } from './replicated-server.ts'

/**
 * Each order also writes its name here, in the same transaction. The table belongs to no store, so no move touches it,
 * and a row disappears exactly when PostgreSQL loses that commit.
 */
export const COMMITS_TABLE = 'create table public.commits (name text)'
export const MISSING_ORDERS = 'orders are missing whose commits PostgreSQL has not lost'

const NAME = `tenant || '/' || id as name`
/** The SQLSTATEs of a sealed table and of a missing one. */
const REFUSALS = ['25006', '42P01']

/** Reads the servers with plain SQL. */
export class Audit {
  readonly #servers: Servers
  readonly #application: Application
  /** The server of each commit that was seen. */
  readonly #commits = new Map<string, string>()
  readonly #lost = new Set<string>()

  constructor(servers: Servers, application: Application) {
    this.#servers = servers
    this.#application = application
  }

  /**
   * Every committed order is in the open copy of its store, so no other copy has taken one. The only exception is a commit
   * that the server `rewound` has just lost in a failover or a restore. Returns the number of those orders.
   */
  async checkOrders(stores: readonly StoreStatus[], rewound?: string): Promise<number> {
    // Orders keep arriving, so what must exist is read before what does.
    const acknowledged = [...this.#application.acknowledged]
    const surviving = new Set<string>()
    for (const server of Object.keys(this.#servers)) {
      for (const name of await this.#namesOn(server, 'select name from public.commits')) {
        surviving.add(name)
        this.#commits.set(name, server)
      }
    }
    const stored = new Set<string>()
    for (const { number, server } of stores.filter(({ state }) => state === 'open'))
      for (const name of await this.#namesOn(server!, `select ${NAME} from dure_${number}_app.orders`))
        stored.add(name)

    const missing = [...new Set([...acknowledged, ...this.#commits.keys()])].filter(
      (name) => !stored.has(name) && !this.#lost.has(name),
    )
    const isLostByPostgres = (name: string) =>
      rewound !== undefined && !surviving.has(name) && (this.#commits.get(name) ?? rewound) === rewound
    expect(
      missing.filter((name) => !isLostByPostgres(name)),
      MISSING_ORDERS,
    ).toEqual([])
    for (const name of missing) this.#lost.add(name)
    return missing.length
  }

  /** An open store accepts writes only on its server, and any other store accepts none. */
  async checkWritableCopies(stores: readonly StoreStatus[]): Promise<void> {
    for (const { number, state, server } of stores) {
      const writable = await this.writableCopiesOf(number, Object.keys(this.#servers))
      expect(writable, `the writable copies of store ${number}`).toEqual(state === 'open' ? [server] : [])
    }
  }

  async writableCopiesOf(store: number, among: readonly string[]): Promise<string[]> {
    const writable = []
    for (const server of among) {
      try {
        await this.#servers[server]!.ask(`delete from dure_${store}_app.orders where false`)
        writable.push(server)
      } catch (error) {
        if (!REFUSALS.includes((error as { code: string }).code)) throw error
      }
    }
    return writable
  }

  /** The orders that the copy on `open` lacks, for each server whose copy has any. */
  async divergedOrdersOf(
    store: number,
    open: string,
    among: readonly string[],
  ): Promise<Record<string, string[]>> {
    const diverged: Record<string, string[]> = {}
    for (const server of among.filter((each) => each !== open)) {
      const orders = await this.#ordersOn(server, store)
      const stored = new Set(await this.#ordersOn(open, store))
      const own = orders.filter((name) => !stored.has(name))
      if (own.length > 0) diverged[server] = own
    }
    return diverged
  }

  /** The operator has saved these orders from a copy, so the store may lack them. */
  excuse(orders: readonly string[]): void {
    for (const name of orders) this.#lost.add(name)
  }

  async checkMigrations(stores: readonly StoreStatus[]): Promise<void> {
    const wanted = Array.from({ length: this.#application.version }, (_, i) => `added_${i + 1}`)
    for (const { number, server } of stores) {
      const applied = `select attname as name from dure_${number}_app.migrations left join pg_attribute
        on attrelid = 'dure_${number}_app.orders'::regclass and attname = 'added_' || version order by version`
      expect(await this.#namesOn(server!, applied), `the migrations of store ${number}`).toEqual(wanted)
    }
  }

  /** Waits for the workers. Each order then has each effect once, and no effect lacks its order. */
  async checkEffects(stores: readonly StoreStatus[]): Promise<void> {
    for (const { number, server } of stores) {
      const read = (query: string) => this.#namesOn(server!, query)
      const unfinished = `select run::text as name from dure_${number}.saga_runs as run where state <> 'done'
        union all select job::text from dure_${number}.jobs as job where state <> 'done'`
      await expect.poll(() => read(unfinished), SLOW).toEqual([])
      const orders = await read(`select ${NAME} from dure_${number}_app.orders order by tenant, id`)
      for (const kind of EFFECTS) {
        // The jobs and the events of a tenant also keep their order.
        const effects = `select ${NAME} from dure_${number}_app.effects where kind = '${kind}'
          order by tenant, ${kind.endsWith('step') ? 'id' : 'position'}`
        await expect.poll(() => read(effects), { ...SLOW, message: `the effect "${kind}"` }).toEqual(orders)
      }
    }
  }

  /** Reads a copy, whether it is kept or not. */
  async #ordersOn(server: string, store: number): Promise<string[]> {
    const [table] = await this.#namesOn(
      server,
      `select oid::regclass::text as name from pg_class where relname = 'orders' and relkind = 'r'
        and relnamespace in (to_regnamespace('dure_${store}_app'), to_regnamespace('dure_${store}_kept'))`,
    )
    return table === undefined ? [] : this.#namesOn(server, `select ${NAME} from ${table} order by 1`)
  }

  async #namesOn(server: string, query: string): Promise<string[]> {
    return (await this.#servers[server]!.ask(query)).map(({ name }) => name as string)
  }
}
