import type { Client, PoolClient } from 'pg'
import { awaitOwnShutdown } from '../../blocks/core/graceful-close.ts'
import type { Health } from '../../blocks/core/health.ts'
import { Call } from '../../engines/core/call.ts'
import { movesToBalance } from '../../engines/postgres/stores/balance.ts'
import { readStatus } from '../../engines/postgres/stores/lineage.ts'
import { migrateStore } from '../../engines/postgres/stores/migrate-store.ts'
import type { MoveOptions, Mover, StoreMove } from '../../engines/postgres/stores/move-store.ts'
import type { StoreDirectory } from '../../engines/postgres/stores/store-directory.ts'
import type { StoreTransactionOptions } from '../../engines/postgres/stores/store-transaction.ts'
import type { StoresStatus, Survey } from '../../engines/postgres/stores/survey.ts'
import { checkNames } from '../../foundation/check-names.ts'
import { messageOf } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import { namedList } from '../../foundation/text/counted.ts'
import { described } from '../../foundation/text/described.ts'
import { gauge, type Metric } from '../../metrics/metric.ts'
import { renderPrometheus } from '../../metrics/prometheus.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { checkCallOptions } from '../../ports/key-value/validation.ts'
import { slotOf } from '../../sql/shards/shard-map.ts'
import { collectMetrics } from '../client-metrics.ts'
import { checkCloseOptions, type DureCloseOptions } from '../close-options.ts'
import { closeStores, type Member } from './close-stores.ts'
import type { Store } from './store.ts'

const SURVEY_MS = 2_000

const moveNames = { acceptDifferences: 'boolean', onProgress: 'function', signal: 'object' } as const
const notInMove = { keepSource: 'remove it, because every move keeps its source until prune' }

export interface RebalanceOptions extends MoveOptions {
  /** Servers that are to hold no stores. */
  readonly without?: readonly string[] | undefined
}

/** The result of `stores.health()`. It is plain JSON. */
export interface StoresHealth {
  /** True if every store is healthy. */
  readonly isHealthy: boolean
  /** By number. `server` is where this process last found the store. */
  readonly stores: readonly (Health & { readonly number: number; readonly server?: string })[]
}

interface Parts<Blocks> {
  readonly members: readonly Member[]
  readonly blocks: readonly Blocks[]
  readonly directory: StoreDirectory
  readonly mover: Mover
}

/** What `openStores` returns. `Blocks` is the result of its `setup`. */
export class Stores<Blocks> implements AsyncDisposable {
  /** The stores, by number. Each `Store` has `number`, `schema`, `dure` and `transaction`. */
  readonly all: readonly Store[]
  readonly #parts: Parts<Blocks>
  #closing: Promise<void> | undefined

  constructor(parts: Parts<Blocks>) {
    this.#parts = parts
    this.all = parts.members.map(({ store }) => store)
  }

  /**
   * Returns the store of a key, which never changes. A key is a nonempty string, a number or a bigint. A number and its
   * decimal string are the same key.
   */
  storeOf(key: string | number | bigint): Store {
    if (typeof key === 'string' ? key === '' : typeof key !== 'bigint' && !Number.isFinite(key))
      refuseArgument(
        `the key is ${described(key)}`,
        "pass a nonempty string or a number, such as a tenant's id",
      )
    return this.all[slotOf(String(key)) % this.all.length]!
  }

  /** Returns the blocks of a key's store: `await stores.on(tenant).mails.add(mail)`. */
  on(key: string | number | bigint): Blocks {
    return this.#parts.blocks[this.storeOf(key).number]!
  }

  /**
   * Runs `work(tx, blocks)` once, in an SQL transaction of a key's store. Unqualified names mean your tables in that
   * store.
   *
   * ```ts
   * await stores.transaction(tenant, async (tx, { mails }) => {
   *   await tx.query('insert into orders (tenant, id) values ($1, $2)', [tenant, id])
   *   await mails.add({ tenant, id }, { tx })
   * })
   * ```
   *
   * Guarantee: the transaction commits if the function returns, and rolls back if it throws. It waits for a move of the store,
   * and a move waits for it.
   *
   * Errors: `timeout` if it could not begin; `unavailable` with the outcome `unknown` if the connection broke during COMMIT;
   * those of `pg`; whatever the function throws.
   */
  async transaction<Result>(
    key: string | number | bigint,
    work: (tx: PoolClient, blocks: Blocks) => Result | Promise<Result>,
    options?: StoreTransactionOptions,
  ): Promise<Result> {
    return this.storeOf(key).transaction((tx) => work(tx, this.on(key)), options)
  }

  /**
   * Calls `use(blocks, store)` for all stores concurrently, and returns the results by store number.
   *
   * Errors: once all calls have ended, an `AggregateError` with those that they threw.
   */
  async each<Result>(use: (blocks: Blocks, store: Store) => Result | Promise<Result>): Promise<Result[]> {
    return valuesOf(
      await Promise.allSettled(this.all.map(async (store) => use(this.#parts.blocks[store.number]!, store))),
    )
  }

  /**
   * Creates or changes your tables: calls `change(client, store)` for one store after the other. The client has no
   * transaction, and its unqualified names mean that store's tables. Other migrations and moves of the store wait, so
   * every process may call it at its start.
   *
   * ```ts
   * await stores.migrate((client) => client.query('create table if not exists orders (tenant text, id int)'))
   * ```
   *
   * Errors: once all stores were tried, an `AggregateError`. It has `unsupported` for a store that can no longer move.
   */
  async migrate(change: (client: Client, store: Store) => unknown): Promise<void> {
    const results: PromiseSettledResult<void>[] = []
    for (const { store, access } of this.#parts.members)
      results.push(...(await Promise.allSettled([migrateStore(access, (client) => change(client, store))])))
    valuesOf(results)
  }

  /**
   * Asks every server which stores it has, and whether each is `open`, `moving` or `unavailable`, and has
   * `keptCopies`. An outage is part of the result, not an error.
   */
  async status(): Promise<StoresStatus> {
    this.#requireOpen()
    return readStatus(await this.#parts.directory.survey(), this.all.length)
  }

  /**
   * Moves a store, with your tables in it, while programs keep running. Returns the move, or undefined if the store is
   * already there. The source keeps a sealed copy until `prune`. It needs `pg_dump` and `psql` on the PATH.
   *
   * Guarantee: nothing that was acknowledged is lost, and at most one copy accepts writes. The store pauses while it is
   * copied. If this process dies, the store may stay paused until `move` or `rebalance` is called again.
   *
   * Errors: `unsupported`, before anything has changed, for what cannot move or would behave differently; `not-acquired`
   * while another process moves the store; `timeout` if a transaction stays open; `unavailable`; `corrupt` if the copy differs; `aborted`.
   */
  async move(store: number, server: string, options: MoveOptions = {}): Promise<StoreMove | undefined> {
    checkNames('the options of move', options, moveNames, notInMove)
    this.#requireOpen()
    if (!Number.isInteger(store) || this.all[store] === undefined)
      refuseArgument(`the store is ${described(store)}`, `pass a number from 0 to ${this.all.length - 1}`)
    this.#checkServer(server)
    return this.#parts.mover.move(store, server, options)
  }

  /**
   * Spreads the stores evenly over the servers, with as few moves as possible, and one at a time. It first finishes or
   * undoes interrupted moves. It takes the options of `move`, and `without`, the servers to empty. Returns the moves.
   *
   * Errors: those of `move`. Earlier moves stay in effect.
   */
  async rebalance(options: RebalanceOptions = {}): Promise<StoreMove[]> {
    checkNames('the options of rebalance', options, { ...moveNames, without: 'object' }, notInMove)
    this.#requireOpen()
    const { without = [], ...moveOptions } = options
    if (!Array.isArray(without))
      refuseArgument(`without is ${described(without)}`, "pass a list such as ['a']")
    for (const server of without) this.#checkServer(server)
    const { directory, mover } = this.#parts
    const servers = directory.servers.filter((server) => !without.includes(server))
    if (servers.length === 0) refuseArgument('without names every server', 'leave at least one')
    const moves: StoreMove[] = []
    for (const { store, to } of movesToBalance(
      await mover.settleAll(this.all.length, moveOptions),
      servers,
    )) {
      const moved = await mover.move(store, to, moveOptions)
      if (moved !== undefined) moves.push(moved)
    }
    return moves
  }

  /**
   * Removes the kept copies of stores that are open elsewhere, and returns the `store` and `server` of each. Call it after
   * a backup of all servers. A copy stays, with a warning, if it may have commits that the open store lacks, if its store is
   * not open, or if a standby is seen to lack the store.
   */
  async prune(): Promise<{ readonly store: number; readonly server: string }[]> {
    this.#requireOpen()
    return this.#parts.mover.prune(this.all.length)
  }

  /** Like `dure.health()`, for every store. */
  async health(options?: CallOptions): Promise<StoresHealth> {
    checkCallOptions('stores.health', options)
    const stores = await Promise.all(
      this.#parts.members.map(async ({ store: { number, dure }, access: { home } }) => {
        const health = await dure.health(options)
        return { number, ...(home.last && { server: home.last.server }), ...health }
      }),
    )
    return { isHealthy: stores.every(({ isHealthy }) => isHealthy), stores }
  }

  /** Like `dure.metrics()`, for every store, with the label `store`. */
  async metrics(options?: CallOptions): Promise<string> {
    checkCallOptions('stores.metrics', options)
    // The other metrics report an outage, so without a timely survey these are left out.
    const surveyed = new Call(options?.timeoutMs ?? SURVEY_MS).waitForShared(
      this.#parts.directory.survey(() => true),
    )
    const collected = await Promise.all(
      this.#parts.members.map(async ({ store: { number, dure }, access: { home } }) => {
        const metrics = await collectMetrics(dure[internal], options)
        const server = home.last?.server
        if (server !== undefined)
          metrics.push(
            gauge('dure_store_server', 'The server on which this process last found the store.', 1, {
              server,
            }),
          )
        const ended = await surveyed
        if (ended !== undefined && 'value' in ended) metrics.push(...copyMetrics(ended.value, number))
        return metrics.map((metric) => ({ ...metric, labels: { store: number, ...metric.labels } }))
      }),
    )
    return renderPrometheus(collected.flat())
  }

  /** Like `dure.close()`. No store closes before the handlers of all stores have finished. */
  async close(options?: DureCloseOptions): Promise<void> {
    checkCloseOptions(options)
    this.#closing ??= closeStores(this.#parts.members, this.#parts.directory, options)
    const caller = this.#parts.members
      .map(({ store }) => store.dure[internal])
      .find((each) => each.isCallerAwaited)
    if (caller === undefined || options?.timeoutMs !== undefined) return this.#closing
    return awaitOwnShutdown(caller.context, this.#closing, () => caller.isCallerAwaited)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** @internal What the console shows while a server does not respond. */
  get [internal](): {
    readonly servers: readonly string[]
    readonly lastServers: readonly (string | undefined)[]
  } {
    const { directory, members } = this.#parts
    return { servers: directory.servers, lastServers: members.map(({ access }) => access.home.last?.server) }
  }

  #requireOpen(): void {
    if (this.#closing !== undefined) throw new DureError('closed', 'the stores were closed before this call')
  }

  #checkServer(server: string): void {
    const { servers } = this.#parts.directory
    if (!servers.includes(server))
      refuseArgument(`the server is ${described(server)}`, `use one of: ${servers.join(', ')}`)
  }
}

const copyMetrics = (survey: Survey, store: number): Metric[] => [
  gauge('dure_store_kept_copies', 'Sealed copies that moves have kept.', survey.keptPlacesOf(store).length),
  gauge(
    'dure_store_outdated_copies',
    'Copies that a restore, a failover or the end of an outage has brought back.',
    survey.outdatedPlacesOf(store).length,
  ),
]

function valuesOf<Value>(results: readonly PromiseSettledResult<Value>[]): Value[] {
  const failed = results.flatMap((result, store) =>
    result.status === 'rejected' ? [{ store, error: result.reason }] : [],
  )
  if (failed.length === 0) return results.map((result) => (result as PromiseFulfilledResult<Value>).value)
  const stores = namedList(
    'store',
    failed.map(({ store }) => store),
  )
  throw new AggregateError(
    failed.map(({ error }) => error),
    `the function failed for ${stores}: ${messageOf(failed[0]!.error)}`,
  )
}
