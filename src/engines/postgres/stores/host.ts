import type { Client, Pool } from 'pg'
import {
  type CheckedOutClient,
  checkOut,
  clonePool,
  withRelease,
} from '../../../drivers/postgres/check-out.ts'
import { type Driver, type UrlPool, urlPool } from '../../../drivers/postgres/url-pool.ts'
import { messageOf } from '../../../foundation/error-details.ts'
import { ownIo } from '../../../tracing/own-io.ts'
import { Call } from '../../core/call.ts'
import { columnTypes } from '../column-types.ts'
import type { RunSql } from '../schema/migration.ts'
import { CONNECT_MS, NoServerError, runStatement } from '../server.ts'
import { type Catalog, instanceSql, readCatalog } from './catalog.ts'
import { FairQueue } from './fair-queue.ts'
import { FrugalPool } from './frugal-pool.ts'
import { SharedPolls } from './shared-polls.ts'
import { StartQueue } from './start-queue.ts'

/** Shared polls have one more. */
const ENGINE_CONNECTIONS_MAX = 19
const CLOSE_MS = 1_000
const CATALOG_MS = 5_000
/** Behind a pooler, or with a restore in place, even an open connection can lead to another instance. Neither is this quick. */
const INSTANCE_VALID_MS = 1_000

export interface HostOptions {
  /** The name of the server, of which this host is the primary or a standby. */
  readonly server: string
  readonly url: string
  readonly prefix: string
  readonly poolSize: number
}

/** A process's connections to one host, which all stores there share. */
export class Host {
  readonly server: string
  readonly url: string
  readonly polls: SharedPolls
  readonly starts: StartQueue = new StartQueue()
  readonly #options: HostOptions
  readonly #engine: UrlPool
  readonly #statements: FrugalPool
  /** Shared polls stay on one connection, because the first one in a session costs ten times as much. */
  readonly #pollPool: Pool
  /** Transactions have their own pool, because they wait for Dure's statements, and use pg's usual column types. */
  readonly #application: UrlPool
  readonly #transactions: FairQueue
  readonly #instances = new WeakMap<Client, { readonly instance: string; readonly untilMs: number }>()
  readonly #clients = new Set<Client>()
  #listening: Promise<Client> | undefined
  #reading: Promise<Catalog | undefined> | undefined

  constructor(pg: Driver, options: HostOptions) {
    const { server, url, poolSize } = options
    this.server = server
    this.url = url
    this.#options = options
    const settings = { application_name: 'dure', keepAlive: true }
    this.#engine = urlPool(
      pg,
      url,
      { ...settings, types: columnTypes, max: ENGINE_CONNECTIONS_MAX },
      CONNECT_MS,
    )
    this.#statements = new FrugalPool(this.#engine.pool)
    this.#pollPool = clonePool(this.#engine.pool, { max: 1 })
    this.polls = new SharedPolls({
      checkOut: () => checkOut(this.#pollPool),
      instanceOf: (client) => this.instanceOf(client),
    })
    this.#application = urlPool(pg, url, { ...settings, max: poolSize }, CONNECT_MS)
    this.#transactions = new FairQueue(poolSize)
    for (const { pool } of [this.#engine, this.#application]) pool.on('connect', this.#track)
  }

  checkOut(): Promise<CheckedOutClient> {
    return this.#statements.checkOut()
  }

  async checkOutForTransaction(store: number): Promise<CheckedOutClient> {
    await this.#transactions.enter(store)
    return withRelease(checkOut(this.#application.pool), () => this.#transactions.leave(store))
  }

  /** Whether a further transaction has to wait for a connection. */
  get isPoolFull(): boolean {
    return this.#transactions.isFull
  }

  /** Returns the `Catalog.instance` to which an idle connection leads. After an error, the caller must close it. */
  async instanceOf(client: Client): Promise<string> {
    const [known, nowMs] = [this.#instances.get(client), performance.now()]
    if (known !== undefined && nowMs < known.untilMs) return known.instance
    const text = `select ${instanceSql(this.#options.prefix)} as instance`
    const ended = await new Call(CATALOG_MS).waitForShared(ownIo(() => client.query(text)))
    if (ended === undefined || 'error' in ended)
      throw new NoServerError(
        `the server ${this.server} does not respond (${messageOf(ended?.error ?? 'timeout')})`,
      )
    const [{ instance }] = ended.value.rows
    this.#instances.set(client, { instance, untilMs: nowMs + INSTANCE_VALID_MS })
    return instance
  }

  connect(): Promise<Client> {
    return this.#engine.connect().then(this.#track)
  }

  /** Opens a connection with pg's usual column types. */
  connectPlain(): Promise<Client> {
    return this.#application.connect().then(this.#track)
  }

  /** Returns the connection on which all stores of this host listen. Once it has ended, the next call opens another. */
  connectShared(): Promise<Client> {
    if (this.#listening !== undefined) return this.#listening
    const listening = (this.#listening = this.connect())
    const forget = (): void => {
      if (this.#listening === listening) this.#listening = undefined
    }
    // The callers get the error.
    listening.then((client) => client.setMaxListeners(0).once('end', forget), forget)
    return listening
  }

  /** Makes the stores of this host listen again, each where it is now. */
  endShared(): void {
    // An error means that the connection has already ended.
    this.#listening?.then((client) => client.end()).catch(() => undefined)
    this.#listening = undefined
  }

  runner(timeoutMs: number): RunSql {
    return (text, values = []) => runStatement(this, text, values, timeoutMs)
  }

  /** Concurrent callers share one read. Returns undefined on a replica. */
  readCatalog(): Promise<Catalog | undefined> {
    this.#reading ??= readCatalog(this.runner(CATALOG_MS), this.#options.prefix).finally(() => {
      this.#reading = undefined
    })
    return this.#reading
  }

  async close(): Promise<void> {
    this.endShared()
    // A server that hangs, or a transaction that never ends, must not keep the process alive.
    await new Call(CLOSE_MS).waitForShared(
      Promise.all([this.#engine.pool.end(), this.#pollPool.end(), this.#application.pool.end()]),
    )
    for (const client of this.#clients) client.connection.stream.destroy()
  }

  readonly #track = (client: Client): Client => {
    this.#clients.add(client)
    return client.once('end', () => this.#clients.delete(client))
  }
}
