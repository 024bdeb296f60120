// Long because it is the one entry to every block, and each method documents its guarantee.

import type { BlobsOptions } from '../blocks/blob/blob-types.ts'
import { Blobs } from '../blocks/blob/blobs.ts'
import { Cache } from '../blocks/cache/cache.ts'
import type { CacheOptions } from '../blocks/cache/cache-options.ts'
import type { Around } from '../blocks/core/around.ts'
import type { BlockContext, BlockRuntime } from '../blocks/core/block-context.ts'
import type { Claim } from '../blocks/core/claim/claim.ts'
import { checkHealth, type Health } from '../blocks/core/health.ts'
import { Monitor } from '../blocks/core/monitor.ts'
import { type Candidate, type ElectOptions, elect } from '../blocks/election/elect.ts'
import { type Erased, type EraseOptions, erase } from '../blocks/erase/erase.ts'
import { EventStore, type EventStoreOptions } from '../blocks/event-store/event-store.ts'
import { clearKeyspace, deleteKeyspace } from '../blocks/keyspace/admin.ts'
import {
  createKeyspace,
  type LeaderlessOptions,
  type PrimaryOptions,
  type SplitOptions,
  withStoredQuorums,
} from '../blocks/keyspace/create-keyspace.ts'
import type { IndexValue } from '../blocks/keyspace/indexes/index-value.ts'
import { Keyspace } from '../blocks/keyspace/keyspace.ts'
import type { KeyspaceOptions } from '../blocks/keyspace/keyspace-options.ts'
import type { KnownInput } from '../blocks/keyspace/standard-schema.ts'
import { Limiter, type LimiterOptions } from '../blocks/limiter/limiter.ts'
import type { LockOptions } from '../blocks/lock/lock.ts'
import { Projection, type ProjectionOptions } from '../blocks/projection/projection.ts'
import { SqlProjection, type SqlProjectionOptions } from '../blocks/projection/sql-projection.ts'
import { Queue } from '../blocks/queue/queue.ts'
import type { QueueOptions } from '../blocks/queue/queue-options.ts'
import type { ReserveOptions, Reserving } from '../blocks/reservation/reservations.ts'
import { Saga, type SagaOptions } from '../blocks/saga/saga.ts'
import type { Steps } from '../blocks/saga/steps.ts'
import type { When } from '../blocks/schedule/due-times.ts'
import { checkReconciliation, type Reconciliation, reconcile } from '../blocks/schedule/reconcile.ts'
import { type Schedule, type ScheduleOptions, schedule } from '../blocks/schedule/schedule.ts'
import type { ScheduledRun } from '../blocks/schedule/scheduled-run.ts'
import type { Service, ServiceOptions } from '../blocks/service/service.ts'
import { type AsyncApiDocument, type AsyncApiOptions, asyncApi } from '../blocks/topic/async-api/async-api.ts'
import { Choreography } from '../blocks/topic/choreography.ts'
import { Topic } from '../blocks/topic/topic.ts'
import type { TopicOptions } from '../blocks/topic/topic-options.ts'
import type { TransactOptions } from '../blocks/transaction/transact.ts'
import type { Tx } from '../blocks/transaction/tx.ts'
import {
  type LostPartition,
  type RecoverOptions,
  recoverKeyspace,
} from '../cluster/client/partitions/recover-keyspace.ts'
import { type KeyspaceSplit, splitAndWait } from '../cluster/client/partitions/split-keyspace.ts'
import type { BackupOptions, BackupResult } from '../cluster/node/backup/file/backup-store.ts'
import { internal } from '../foundation/internal.ts'
import type { Logger } from '../foundation/logger.ts'
import type { EventLog } from '../ports/event-log/event-log.ts'
import { checkedStore, uncheckedStore } from '../ports/key-value/checked-store.ts'
import type { Cursor } from '../ports/key-value/cursor.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../ports/key-value/key-value-store.ts'
import type { Lease, LeaseOptions } from '../ports/key-value/lease.ts'
import { OwnWrites, type ReadSession } from '../ports/key-value/read-session.ts'
import { checkCallOptions } from '../ports/key-value/validation.ts'
import type { JoinableDatabase } from '../ports/sql/sql-database.ts'
import type { KeyspaceCut } from '../protocols/partitions/split-partition.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import type { Databases, DatabasesOptions } from '../sql/database-factory.ts'
import type {
  ReplicatedMariadb,
  ReplicatedMariadbOptions,
} from '../sql/dialects/mariadb/replicas/replicated-mariadb.ts'
import type { ShardedMariadb, ShardedMariadbOptions } from '../sql/dialects/mariadb/shards/sharded-mariadb.ts'
import type {
  ReplicatedDatabase,
  ReplicatedDatabaseOptions,
} from '../sql/dialects/postgres/replicas/replicated-database.ts'
import type {
  ShardedDatabase,
  ShardedDatabaseOptions,
} from '../sql/dialects/postgres/shards/sharded-database.ts'
import type { JoinedDatabases } from '../sql/two-phase/joined-databases.ts'
import { clientMetrics } from './client-metrics.ts'
import type { DureCloseOptions } from './close-options.ts'
import { Components } from './components.ts'

/** Counters of one `Dure`, since it was opened. */
export interface Counts {
  /** Calls of `transact` that have finished, successfully or not. */
  readonly transactions: number
  /** How often the functions passed to `transact` were run, including retries after conflicts. */
  readonly transactionRuns: number
  /** Calls of `lock` that acquired the lock. */
  readonly locks: number
  /** Total time that the successful calls of `lock` waited to acquire their locks. */
  readonly lockWaitMs: number
  /**
   * Event store snapshots not saved because the state was too large or could not be encoded. A stream without a
   * snapshot loads slowly.
   */
  readonly snapshotsLeftOut: number
}

/**
 * The client that `open` returns. It creates keyspaces and all other blocks on one store.
 *
 * ```ts
 * const dure = await open({ directory: './data' })
 * const cities = dure.keyspace<City>('cities')
 * ```
 */
export class Dure implements AsyncDisposable {
  /** The underlying key-value store, whose keys and values are bytes. */
  readonly store: KeyValueStore
  readonly #context: BlockContext
  readonly #components: Components

  /**
   * Wraps a store that is already open. `runtime` supplies the clock and timers of the blocks, by default those of this process. `events` is
   * an external log that holds the topics instead of the store. The other options are those of `open`.
   */
  constructor(
    given: KeyValueStore,
    runtime: BlockRuntime = nodeTime,
    {
      tracing,
      events,
      logger = runtime.logger,
      livenessTimeoutMs,
      around,
      registry,
    }: {
      readonly tracing?: boolean | undefined
      readonly events?: (EventLog & AsyncDisposable) | undefined
      readonly logger?: Logger | undefined
      readonly livenessTimeoutMs?: number | undefined
      readonly around?: Around | undefined
      readonly registry?: Dure | undefined
    } = {},
  ) {
    const store = uncheckedStore(given)
    this.store = checkedStore(store)
    const monitor = new Monitor(logger)
    this.#context = { store, runtime, isTraced: tracing === true, monitor, livenessTimeoutMs, around }
    this.#components = new Components(this.#context, events, registry?.[internal])
  }

  /**
   * Returns a named set of typed values. The call writes nothing to the store. A name has 1 to 63 characters from a-z, 0-9 and '-', and starts
   * with a letter.
   *
   * Errors: `unsupported` when the engine cannot provide the requested consistency, or indexes.
   */
  keyspace<Value = unknown, Indexes = Record<string, IndexValue>, SchemaInput = never>(
    name: string,
    options?: KeyspaceOptions<Value, Indexes, SchemaInput>,
  ): Keyspace<Value, Indexes, KnownInput<SchemaInput>> {
    return new Keyspace(this.#context.store, name, options, this.#context)
  }

  /**
   * Starts a read-your-writes session. Pass the tokens of earlier sessions to see their writes too. See `ReadSession`.
   *
   * Errors: `invalid` for a malformed token.
   */
  session(...tokens: readonly (string | null | undefined)[]): ReadSession {
    return new OwnWrites(tokens)
  }

  /**
   * Creates a keyspace with its own replication or partitioning. Open it with `keyspace`, like any other. Calling it again with the same
   * options does nothing. A leaderless keyspace can stay available during a network partition; `split` shares the load among the nodes.
   * Examples of options: `{ type: 'counter' }`, `{ copy: 'primary' }`, `{ split: 'ring', partitions: 8 }`.
   *
   * Errors: `invalid` when the keyspace already has keys or was created with other options; `unsupported` outside Dure's engine.
   */
  async createKeyspace(
    name: string,
    options: LeaderlessOptions | SplitOptions | PrimaryOptions = {},
    call?: CallOptions,
  ): Promise<void> {
    checkCallOptions('dure.createKeyspace', call)
    const settings = await withStoredQuorums(this.#context.store, name, options, call)
    await createKeyspace(this.#context, name, settings, call)
  }

  /** Deletes all keys of a keyspace of any kind, and keeps its settings and indexes. It is not atomic. */
  clearKeyspace(name: string, call?: CallOptions): Promise<void> {
    return clearKeyspace(this.#context, name, call)
  }

  /** Deletes a keyspace with its keys, settings and indexes. Returns false if there was nothing to delete. */
  deleteKeyspace(name: string, call?: CallOptions): Promise<boolean> {
    return deleteKeyspace(this.#context, name, call)
  }

  /** Splits a partition in two without downtime. Pass `{ at: '2026-04' }` for range partitioning, or `{ partition: 3 }` for a hash ring. */
  async splitKeyspace(name: string, cut: KeyspaceCut, call?: CallOptions): Promise<KeyspaceSplit> {
    checkCallOptions('dure.splitKeyspace', call)
    return splitAndWait(this.#context, name, cut, call)
  }

  /**
   * Continues the partitions that have lost their majority from their best surviving replicas, and returns them once they serve.
   * Writes that only the missing replicas had are lost permanently. `timeoutMs` limits each request, and `signal` the whole call.
   *
   * ```ts
   * const lost = await dure.recoverKeyspace('visits', { dryRun: true })
   * if (lost.length > 0) await dure.recoverKeyspace('visits')
   * ```
   *
   * Errors: `invalid` if every partition has a majority, or if one has no survivor and `allowEmpty` is not set. After an error with the
   * outcome `unknown`, the recovery may continue in the background.
   */
  async recoverKeyspace(name: string, options?: RecoverOptions): Promise<readonly LostPartition[]> {
    return recoverKeyspace(this.#context, name, options)
  }

  /**
   * Runs a function as an optimistic transaction over any keyspaces. Its writes commit atomically, and only if nothing that it read has
   * changed.
   *
   * ```ts
   * const left = await dure.transact(async (tx) => {
   *   const [alice, bob] = await tx.get(accounts, ['alice', 'bob'])
   *   if (!alice.exists || !bob.exists || alice.value.balance < 50) throw new Error('not enough money')
   *   tx.put(accounts, 'alice', { balance: alice.value.balance - 50 })
   *   tx.put(accounts, 'bob', { balance: bob.value.balance + 50 })
   *   return alice.value.balance - 50
   * }, { idempotencyKey: 'transfer-42' })
   * ```
   *
   * Guarantee: strict serializability. The function runs again after a conflict, so its effects outside the store happen at least once. If it
   * throws after reading a consistent snapshot, nothing is written and the error is rethrown; after inconsistent reads it runs again.
   *
   * Errors: `timeout` (if its `outcome` is `failed`, nothing was written; if it is `unknown`, retry with the same `idempotencyKey`);
   * `lease-lost` when a claim in `holding` was lost; those of `commit`, including `invalid` when the transaction exceeds its limits.
   */
  transact<Result>(run: (tx: Tx) => Result | Promise<Result>, options?: TransactOptions): Promise<Result> {
    return this.#components.transactions.run(run, options)
  }

  /**
   * Runs a function while this process holds a distributed lock, or several locks at once.
   *
   * ```ts
   * await dure.lock('bill/7', async (lock) => {
   *   const pdf = await render(7, lock.signal)
   *   await dure.transact((tx) => tx.put(receipts, '7', pdf), { holding: lock })
   * }, { waitMs: 30_000 })
   * ```
   *
   * Guarantee: callers in one process acquire the lock in arrival order, and processes take turns. If the holder is paused or cut off by a
   * network partition, the lock may pass to another process before the holder notices. Its writes with `{ holding: lock }` are then rejected,
   * but its other effects may overlap with those of the next holder. Use `lock.token` as a fencing token for them.
   *
   * Errors: `not-acquired` when the lock was not free within `waitMs`; `timeout` when the store did not respond; `lease-lost` when the lock
   * was lost while the function ran; `deadlock` when nested locks wait for each other in a cycle; whatever the function throws.
   */
  lock<Result>(
    names: string | readonly string[],
    run: (lock: Claim) => Result | Promise<Result>,
    options?: LockOptions,
  ): Promise<Result> {
    return this.#components.locks.run(names, run, options)
  }

  /**
   * Joins a leader election, and runs a function while this process is the leader. When the leader loses its connection, exits or leaves the
   * election, another process takes over and runs its own function. The function runs again each time this process is elected.
   *
   * ```ts
   * const billing = dure.elect('billing', async (lead) => {
   *   for await (const bill of dueBills(lead.signal)) {
   *     await dure.transact((tx) => tx.put(sent, bill.id, true), { holding: lead })
   *   }
   * })
   * ```
   *
   * Guarantee: the same as for `lock`. A local timer fires `lead.signal` before another process can become the leader. In a paused process the
   * signal fires late, but its writes with `{ holding: lead }` are rejected.
   */
  elect(name: string, run: (lead: Claim) => unknown, options?: ElectOptions): Candidate {
    return elect(this.#context, this.#components.session, name, run, options)
  }

  /** Returns a cache of computed values. See `Cache`. The call writes nothing. Names are as for `keyspace`. */
  cache<Value = unknown, SchemaInput = never>(
    name: string,
    options: CacheOptions<Value, SchemaInput>,
  ): Cache<Value, KnownInput<SchemaInput>> {
    return new Cache(this.#components.cache(name), options)
  }

  /** Returns a rate limiter that allows each key `count` calls per `perMs`. See `Limiter`. The call writes nothing. Names are as for `keyspace`. */
  limiter(name: string, options: LimiterOptions): Limiter {
    return new Limiter(this.#components, name, options)
  }

  /** Returns a store for large values, which are streamed. See `Blobs`. Names are as for `keyspace`, with up to 52 characters. */
  blobs<Metadata = unknown, SchemaInput = never>(
    name: string,
    options?: BlobsOptions<Metadata, SchemaInput>,
  ): Blobs<Metadata, KnownInput<SchemaInput>> {
    const blobs = new Blobs(this.#context, name, options)
    this.#components.startBlobCollector()
    return blobs
  }

  /** Returns a topic: an ordered log of events for publish/subscribe. The call writes nothing. Names are as for `keyspace`. */
  topic<Data = unknown, SchemaInput = never>(
    name: string,
    options?: TopicOptions<Data, SchemaInput>,
  ): Topic<Data, KnownInput<SchemaInput>> {
    return new Topic(this.#components.topicContext(), name, options)
  }

  /**
   * Generates an AsyncAPI 3 document that lists the topics, the schemas of their events, and their consumer groups. `dure topic asyncapi`
   * prints the same document.
   *
   * ```ts
   * await writeFile('asyncapi.json', JSON.stringify(await dure.asyncApi({ title: 'Shop', version: '1.2.0' })))
   * ```
   *
   * A topic's schema is included once a process has published with a schema library that can emit JSON Schema, such as zod.
   */
  asyncApi(options: AsyncApiOptions = {}, call?: ReadOptions): Promise<AsyncApiDocument> {
    return asyncApi({ store: this.#context.store, log: this.#components.log }, options, call)
  }

  /** Correlates the events of one entity, such as an order, across topics that use the same event key. See `Choreography`. */
  choreography(topics: readonly { readonly name: string }[]): Choreography {
    return new Choreography({ store: this.#context.store, log: this.#components.log }, topics)
  }

  /**
   * Returns an event store: one stream of events per entity, from which its state is derived. See `EventStore`. The call writes nothing. Names
   * are as for `keyspace`.
   */
  eventStore<State, Event, SchemaInput = never>(
    name: string,
    options: EventStoreOptions<State, Event, SchemaInput>,
  ): EventStore<State, Event, KnownInput<SchemaInput>> {
    const components = this.#components
    return new EventStore(components.eventStoreContext(), name, options, components.eventStoreCounts)
  }

  /** Returns a projection: a read model built from events, for queries that the events cannot answer quickly. See `Projection`. */
  projection<Data>(name: string, options: SqlProjectionOptions<Data>): SqlProjection<Data>
  projection<Data, Row = unknown>(name: string, options: ProjectionOptions<Data, Row>): Projection<Data, Row>
  projection<Data, Row>(
    name: string,
    options: ProjectionOptions<Data, Row> | SqlProjectionOptions<Data>,
  ): Projection<Data, Row> | SqlProjection<Data> {
    const context = this.#components.topicContext()
    if ('into' in options) return new SqlProjection<Data>(context, name, options)
    return new Projection<Data, Row>(context, this.#components.transactions, name, options)
  }

  /**
   * Returns a job queue, for work that runs later or in other processes. The call writes nothing. A name has 1 to 63 characters from a-z, A-Z,
   * 0-9, '-', '_', '.' and ':', and starts with a letter.
   */
  queue<Data = unknown, Result = void, SchemaInput = never>(
    name: string,
    options?: QueueOptions<Data, SchemaInput>,
  ): Queue<Data, Result, KnownInput<SchemaInput>> {
    return new Queue(this.#context, this.#components.session, name, options)
  }

  /**
   * Runs a function on a schedule. Each run happens on one of the processes that declare the schedule.
   *
   * ```ts
   * const report = dure.schedule('report', { cron: '0 3 * * *', timeZone: 'Asia/Seoul' }, async (run) => {
   *   await reports.add({ day: run.dueAt.toISOString() }, { idempotencyKey: run.id })
   * })
   * ```
   *
   * Guarantee: each scheduled run starts on only one process. If that process dies, the run restarts elsewhere with the same `run.id`. A
   * run that throws is retried until shortly before the next occurrence, for at most 23 hours. With `attempts: 1`, a run is never repeated. A
   * transaction that confirms the run (marks it as done) commits only once. The outcomes of runs are stored, and `dure schedule list` shows
   * them.
   */
  schedule(
    name: string,
    when: When &
      Pick<ScheduleOptions, 'attempts' | 'retryForMs' | 'crashes' | 'backoffMs' | 'timeoutMs' | 'graceMs'>,
    run: (run: ScheduledRun) => unknown,
    options?: ScheduleOptions,
  ): Schedule {
    return schedule(this.#context, this.#components.session, name, when, run, options)
  }

  /**
   * Compares a target with its source on a schedule, and repairs the differences. Use it for an index, a cache or another system that may miss
   * updates.
   *
   * ```ts
   * const reconciler = dure.reconcile('search', { cron: '0 4 * * *' }, {
   *   source: () => products.list(),
   *   target: () => search.all(),
   *   mend: ({ key, source }) => (source === undefined ? search.remove(key) : search.put(key, source)),
   * })
   * ```
   *
   * Guarantee: the same as for `schedule`. `mend` is called for each difference that is still unchanged when it is checked again `settleMs`
   * later. The number of differences and some of their keys are stored, and `dure schedule list search` shows them.
   */
  reconcile<Value>(
    name: string,
    when: When,
    what: Reconciliation<Value>,
    options?: ScheduleOptions,
  ): Schedule {
    checkReconciliation(what)
    return this.schedule(name, when, (run) => reconcile(this.#context, what, run.signal), options)
  }

  /**
   * Defines a saga: a durable workflow that resumes in another process after a crash, and compensates its steps when it fails. The call starts
   * nothing. Names are as for `queue`.
   *
   * ```ts
   * const trip = dure.saga('trip', async (steps, order: Order) => {
   *   const room = await steps.step('room', ({ key }) => hotel.book(order, key), { undo: ({ key }) => hotel.cancel(key) })
   *   await steps.step('pay', ({ key }) => bank.charge(order, { idempotencyKey: key }))
   *   return { room }
   * })
   * ```
   *
   * Guarantees: see `Saga`.
   */
  saga<Input = unknown, Result = unknown, SchemaInput = never>(
    name: string,
    run: (steps: Steps, input: Input) => Result | Promise<Result>,
    options?: SagaOptions<Input, SchemaInput>,
  ): Saga<Input, Result, KnownInput<SchemaInput>> {
    return new Saga(this.#context, this.#components.session, name, run, options)
  }

  /**
   * Stops and deletes the saga runs, jobs, dead letters and stored schedules of one key, in all sagas and queues of the store.
   * Nothing is compensated.
   *
   * ```ts
   * const { runs, jobs, schedules } = await dure.erase({ key: 'acme' })
   * ```
   *
   * Guarantee: once it resolves, none of that work runs again. It is not atomic, so repeat it after an error or a crash.
   *
   * Errors: `not-acquired` if an aborted handler still runs after `waitMs`, or new work keeps arriving; `invalid` without a key.
   */
  erase(options: EraseOptions): Promise<Erased> {
    return erase(this.#context, options)
  }

  /**
   * Returns a service, whose instances are discovered and called by name. See `Service`. Names are as for `keyspace`.
   *
   * Calls without options share one instance. Each call with options creates an instance with its own circuit breakers, so keep and reuse it.
   */
  service(name: string, options?: ServiceOptions): Service {
    return this.#components.service(name, options)
  }

  /**
   * Reserves resources at several services, all or nothing (try-confirm-cancel).
   *
   * ```ts
   * await dure.reserve('o-1', async (parts) => {
   *   await parts.try('http://stock/hold', { sku: 'sku-7' })
   *   await parts.try('http://bank/hold', { card: '4242', amount: 40 })
   * })
   * ```
   *
   * When the function returns, every service confirms. When it throws or exceeds `timeoutMs` (default 30,000), every service cancels. Services
   * take part through `participant` of `dure/hono`, `dure/express` or `dure/fastify`. A reservation with the same id is not made twice: the
   * call resolves if the earlier one was confirmed. An id is remembered for `keepMs` (default a week).
   *
   * Guarantee: once the call resolves, every service has confirmed or eventually will. If this process dies, the services are notified by
   * another process on the same store that has called `reserve` or `participant`. Until then the services keep what they reserved.
   *
   * Errors: `not-acquired` when a service declines, or the reservation was already cancelled; `timeout`; whatever the function throws.
   */
  reserve(id: string, run: (parts: Reserving) => unknown, options?: ReserveOptions): Promise<void> {
    return this.#components.reservations.run(id, run, options)
  }

  /**
   * Presents your PostgreSQL primary and its replicas as one `pg` pool, for kysely, drizzle, Prisma or plain SQL. It connects on first use.
   *
   * ```ts
   * const db = dure.databases({ primary: 'postgres://app@db1/shop', replicas: ['postgres://app@db2/shop'] })
   * await db.pool.query('insert into orders values ($1)', [7])
   * await db.pool.query('select * from orders where id = $1', [7]) // served by a replica that has the insert
   * ```
   *
   * Guarantees: see `ReplicatedDatabase`.
   *
   * Errors: `unsupported` when `pg` is not installed; `unavailable` when no primary is found; those of `pg`.
   */
  databases(options: ReplicatedDatabaseOptions): ReplicatedDatabase
  /** Presents a MariaDB or MySQL primary and its replicas as one `mysql2` pool. See `ReplicatedMariadb`. */
  databases(options: ReplicatedMariadbOptions): ReplicatedMariadb
  /** Shards rows by id over several MariaDB or MySQL databases. See `ShardedMariadb`. */
  databases(options: ShardedMariadbOptions<'mariadb' | 'mysql'>): ShardedMariadb
  /** Shards rows by id over several PostgreSQL databases. See `ShardedDatabase`. */
  databases(options: ShardedDatabaseOptions): ShardedDatabase
  /** Joins several databases, so that a transaction commits in all of them or in none (two-phase commit). See `JoinedDatabases`. */
  databases<Name extends string>(databases: Readonly<Record<Name, JoinableDatabase>>): JoinedDatabases<Name>
  databases(options: DatabasesOptions): Databases {
    return this.#components.databases.create(options)
  }

  /**
   * Acquires a lease and keeps renewing it. Entries that are written with it, in any keyspace, are deleted when it is released or expires.
   *
   * ```ts
   * const lease = await dure.lease({ ttlMs: 10_000 })
   * await sessions.put(id, user, { lease })
   * ```
   *
   * Guarantees: see `Lease`.
   */
  lease(options: LeaseOptions): Promise<Lease> {
    return this.store.lease(options)
  }

  /**
   * Returns counters for your own metrics. They exist only in the client; a node cannot measure them. If `transactionRuns` grows faster than
   * `transactions`, transactions are being retried after conflicts.
   */
  counts(): Counts {
    const { transactions, locks, eventStoreCounts } = this.#components
    return { ...transactions.counts, ...locks.counts, ...eventStoreCounts }
  }

  /**
   * Reports the state of the connection and of each worker of this client, for a readiness probe.
   *
   * ```ts
   * app.get('/readyz', async (c) => c.body(null, (await dure.health()).isHealthy ? 200 : 503))
   * ```
   *
   * It sends one read to the store (and a status request to etcd), and waits `timeoutMs` (default 2,000) for the response. An outage is part of the result, not an error.
   */
  async health(options?: CallOptions): Promise<Health> {
    checkCallOptions('dure.health', options)
    return checkHealth(this.#context, options)
  }

  /**
   * Returns the metrics of the store's blocks and of this process, in the Prometheus text format.
   *
   * ```ts
   * app.get('/metrics', async (c) => c.text(await dure.metrics()))
   * ```
   *
   * It returns within `timeoutMs` (default 5,000). An outage is not an error: after at most 2 seconds, the result has `dure_store_up 0`.
   */
  async metrics(options?: CallOptions): Promise<string> {
    checkCallOptions('dure.metrics', options)
    return clientMetrics(this.#components, options)
  }

  /**
   * Writes a backup of everything in this directory into one file for `dure restore`, while the program keeps running.
   *
   * ```ts
   * const { keyspaces, blocks } = await dure.backup('./snapshot.dure', { force: true })
   * ```
   *
   * Guarantee: the backup contains every write that was acknowledged before the call. It appears at `path` only once it is verified and synced.
   *
   * Errors: `unsupported` unless Dure was opened with `directory`; `invalid` when the file exists; `disk`; `aborted`.
   */
  async backup(path: string, options?: BackupOptions): Promise<BackupResult> {
    // Loaded on demand: most programs never take a backup.
    const { backupStore } = await import('../cluster/node/backup/file/backup-store.ts')
    return backupStore(this.#context.store, path, options)
  }

  /**
   * Returns the current position in the store's changes. A watch of any keyspace from this cursor sees every change that commits after this
   * call.
   */
  cursor(options?: CallOptions): Promise<Cursor> {
    return this.store.cursor(options)
  }

  /**
   * Graceful shutdown: closes the workers, and then the store. Running handlers, functions under a lock and other calls in
   * flight get `timeoutMs` (default 25,000) to finish. After that their signals are aborted, a warning is logged, and their
   * work is released to other workers. The interrupted attempts do not count toward the retry limit. Calls that only wait,
   * such as `job.result()`, reject with `closed`.
   *
   * Called without `timeoutMs` by a handler, it resolves after a second if that handler is still running.
   *
   * ```ts
   * await dure.close({ whenIdle: true, timeoutMs: 50_000 }) // first runs all that is due, as a cron job does
   * ```
   */
  close(options?: DureCloseOptions): Promise<void> {
    return this.#components.close(options)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** @internal Gives the middleware in `integrations/` access to this instance's components. */
  get [internal](): Components {
    return this.#components
  }
}
