import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished } from 'vitest'
import { keyOf } from '../../support/servers/open-test-stores.ts'
import { EFFECTS, type OrderStores, openOrderStores, TABLES, type Urls } from './order-stores.ts'
import { SLOW } from './replicated-server.ts'
import { STORES } from './sequence.ts'
import { startProcess } from './start-process.ts'

const TICK_MS = 300
/** Orders take most of the test's CPU time, so a store gets one at every tick only while a step needs that. */
const TICKS_PER_QUIET_ORDER = 25
const BEGIN_MS = 2_000
/** The busy client waits for the workers, so that a slow machine builds up no backlog. */
const IS_BEHIND = `select where (select count(*) from orders) - (select count(*) from effects) / ${EFFECTS.length} >= 5`

type Client = 'busy' | 'idle'

/**
 * Two clients that share no connections and are never restarted, and a worker process. The busy client places orders
 * and works on them. The idle one makes no call until it is woken, so it misses the moves in between.
 */
export class Application {
  readonly acknowledged: string[] = []
  /** The number of migrations that have been deployed. */
  version = 0
  readonly #urls: Urls
  readonly #clients: Readonly<Record<Client, OrderStores>>
  readonly #lastErrors = new Map<number, unknown>()
  readonly #placing: Promise<unknown>
  #worker: ReturnType<typeof startProcess> | undefined
  #awaitedStores = new Set<number>()
  #loadedStore: number | undefined
  #nextId = 0
  #isStopped = false

  private constructor(urls: Urls, clients: Readonly<Record<Client, OrderStores>>) {
    this.#urls = urls
    this.#clients = clients
    this.#placing = Promise.all(
      STORES.map(async (store) => {
        for (let tick = 0; !this.#isStopped; tick++, await sleep(TICK_MS)) {
          if (
            tick % TICKS_PER_QUIET_ORDER === 0 ||
            store === this.#loadedStore ||
            this.#awaitedStores.has(store)
          )
            await this.#place('busy', store)
        }
      }),
    )
  }

  /** The stores are created on `a` and `b`, and then opened with all servers. */
  static async start(urls: Urls): Promise<Application> {
    await (await openOrderStores({ a: urls.a!, b: urls.b! })).close()
    const [busy, idle] = [await openOrderStores(urls), await openOrderStores(urls)]
    for (const client of [busy, idle]) onTestFinished(() => client.close({ timeoutMs: 0 }), SLOW.timeout)
    await busy.migrate((client) => client.query(TABLES))
    const application = new Application(urls, { busy, idle })
    onTestFinished(() => application.stopOrders(), SLOW.timeout)
    await application.seeIdleProgress()
    return application
  }

  async startWorkers(): Promise<void> {
    await this.#clients.busy.each(({ work }) => work())
    await this.replaceWorker()
  }

  /** Kills the worker process, if there is one, and starts another. */
  async replaceWorker(): Promise<void> {
    await this.#worker?.kill()
    this.#worker = startProcess(new URL('./worker-process.ts', import.meta.url), this.#urls)
    await this.#worker.readLine()
  }

  /** The idle client attempts one order in each store. Returns whether each was acknowledged. */
  wakeIdleClient(): Promise<boolean[]> {
    return Promise.all(STORES.map((store) => this.#place('idle', store)))
  }

  /** The busy client asks every server for its stores. */
  async reachServers(): Promise<void> {
    await this.#clients.busy.status()
  }

  async seeIdleProgress(): Promise<void> {
    await expect.poll(() => this.wakeIdleClient(), SLOW).not.toContain(false)
  }

  /** Waits until each of these stores has acknowledged another order. */
  async seeProgress(stores: readonly number[] = STORES): Promise<void> {
    this.#awaitedStores = new Set(stores)
    const stuck = () =>
      [...this.#awaitedStores].map(
        (store) => `store ${store} takes no orders: ${this.#lastErrors.get(store)}`,
      )
    await expect.poll(stuck, SLOW).toEqual([])
  }

  /** Places many orders in one store until `step` ends, so that they race with its seal. */
  loadDuring<Result>(store: number, step: Promise<Result>): Promise<Result> {
    this.#loadedStore = store
    return step.finally(() => (this.#loadedStore = undefined))
  }

  /** Adds a migration. `during` is called inside its transaction in each store. */
  deploy(during?: (store: number) => Promise<void>): Promise<void> {
    this.version++
    return this.migrate(during)
  }

  /** Applies the migrations that each store lacks. */
  async migrate(during?: (store: number) => Promise<void>): Promise<void> {
    await this.#clients.busy.migrate(async (client, store) => {
      const applied = await client.query('select from migrations')
      for (let version = applied.rows.length + 1; version <= this.version; version++) {
        await client.query(`begin; insert into migrations values (${version})`)
        await during?.(store.number)
        await client.query(`alter table orders add column added_${version} int; commit`)
      }
    })
  }

  async stopOrders(): Promise<void> {
    this.#isStopped = true
    await this.#placing
  }

  async #place(client: Client, store: number): Promise<boolean> {
    const stores = this.#clients[client]
    const order = { tenant: `${client}-${store}`, id: this.#nextId++ }
    const name = `${order.tenant}/${order.id}`
    try {
      await stores.transaction(
        keyOf(stores, store),
        async (tx, { jobs, events, saga }) => {
          if (client === 'busy' && this.#worker !== undefined && (await tx.query(IS_BEHIND)).rows.length > 0)
            throw new Error('the workers are behind')
          await tx.query('insert into orders values ($1, $2)', [order.tenant, order.id])
          await tx.query('insert into public.commits values ($1)', [name])
          await jobs.add(order, { tx })
          await events.publish(order, { tx })
          await saga.start(order, { id: `order-${order.id}`, tx })
        },
        { timeoutMs: BEGIN_MS },
      )
    } catch (error) {
      // The order may have committed. The audit requires all of its effects, or none.
      this.#lastErrors.set(store, error)
      return false
    }
    this.acknowledged.push(name)
    this.#awaitedStores.delete(store)
    return true
  }
}
