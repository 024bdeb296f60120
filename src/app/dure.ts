import type { BlockContext, BlockRuntime } from '../blocks/core/block-context.ts'
import type { Claim } from '../blocks/core/claim/claim.ts'
import { checkHealth, type Health } from '../blocks/core/health.ts'
import { Monitor } from '../blocks/core/monitor.ts'
import { type Candidate, type ElectOptions, elect } from '../blocks/election/elect.ts'
import { EventStore, type EventStoreOptions } from '../blocks/event-store/event-store.ts'
import { Keyspace, type KeyspaceOptions } from '../blocks/keyspace/keyspace.ts'
import {
  type LeaderlessOptions,
  makeKeyspace,
  type PrimaryOptions,
  type SplitOptions,
  settingsFrom,
} from '../blocks/keyspace/make-keyspace.ts'
import type { LockOptions } from '../blocks/lock/lock.ts'
import { Projection, type ProjectionOptions } from '../blocks/projection/projection.ts'
import { SqlProjection, type SqlProjectionOptions } from '../blocks/projection/sql-projection.ts'
import { Queue, type QueueOptions } from '../blocks/queue/queue.ts'
import type { Reserving } from '../blocks/reservation/reserve.ts'
import { Saga, type SagaOptions } from '../blocks/saga/saga.ts'
import type { Steps } from '../blocks/saga/steps.ts'
import type { When } from '../blocks/schedule/due-times.ts'
import { checkReconciliation, type Reconciliation, reconcile } from '../blocks/schedule/reconcile.ts'
import { type Schedule, type ScheduleOptions, schedule } from '../blocks/schedule/schedule.ts'
import type { ScheduledRun } from '../blocks/schedule/scheduled-run.ts'
import type { Service, ServiceOptions } from '../blocks/service/service.ts'
import { type AsyncApiDocument, type AsyncApiOptions, asyncApi } from '../blocks/topic/async-api/async-api.ts'
import { Choreography } from '../blocks/topic/choreography.ts'
import { Topic, type TopicOptions } from '../blocks/topic/topic.ts'
import type { TransactOptions } from '../blocks/transaction/transact.ts'
import type { Tx } from '../blocks/transaction/tx.ts'
import { type KeyspaceSplit, splitAndWait } from '../cluster/client/partitions/split-keyspace.ts'
import type { BackupOptions, BackupResult } from '../cluster/node/backup/file/backup-store.ts'
import { internal } from '../foundation/internal.ts'
import type { Logger } from '../foundation/logger.ts'
import type { EventLog } from '../ports/event-log/event-log.ts'
import type { Cursor } from '../ports/key-value/cursor.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../ports/key-value/key-value-store.ts'
import type { Lease, LeaseOptions } from '../ports/key-value/lease.ts'
import { OwnWrites, type ReadSession } from '../ports/key-value/read-session.ts'
import { validateCallOptions } from '../ports/key-value/validation.ts'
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
import { Components } from './components.ts'

/** Since the store was opened here. */
export interface Counts {
  /** Calls of `transact` that have ended, in whatever way. */
  readonly transactions: number
  /** How often their functions ran. */
  readonly transactionRuns: number
  /** Calls of `lock` that got it. */
  readonly locks: number
  /** How long they waited for it, together. */
  readonly lockWaitMs: number
  /** States of event stores that were too large for a snapshot: their streams load slowly. */
  readonly snapshotsLeftOut: number
}

/**
 * What `open` gives: keyspaces and all other blocks, on one engine.
 *
 * ```ts
 * await using dure = await open({ directory: './data' })
 * const cities = dure.keyspace<City>('cities')
 * ```
 */
export class Dure implements AsyncDisposable {
  /** The port that the keyspaces stand on, with bytes for keys and values. */
  readonly store: KeyValueStore
  readonly #context: BlockContext
  readonly #components: Components

  /** `runtime`: the time that blocks live in, by default that of this process. `events`: where topics are kept, when not in the store. The other options are those of `open`. */
  constructor(
    store: KeyValueStore,
    runtime: BlockRuntime = nodeTime,
    {
      tracing,
      events,
      logger = runtime.logger,
      livenessTimeoutMs,
    }: {
      readonly tracing?: boolean | undefined
      readonly events?: (EventLog & AsyncDisposable) | undefined
      readonly logger?: Logger | undefined
      readonly livenessTimeoutMs?: number | undefined
    } = {},
  ) {
    this.store = store
    const monitor = new Monitor(logger)
    this.#context = { store, runtime, isTraced: tracing === true, monitor, livenessTimeoutMs }
    this.#components = new Components(this.#context, events)
  }

  /**
   * A named set of typed values. Opening it creates nothing; a name is 1 … 63 of a-z, 0-9 and '-', beginning with a
   * letter. Throws `unsupported` when the engine cannot give the consistency that is asked.
   */
  keyspace<Value = unknown>(name: string, options?: KeyspaceOptions<Value>): Keyspace<Value> {
    return new Keyspace<Value>(this.store, name, options)
  }

  /** Begins a session, or goes on with all that these tokens have written; see `ReadSession`. Errors: `invalid` for a damaged token. */
  session(...tokens: readonly (string | null | undefined)[]): ReadSession {
    return new OwnWrites(tokens)
  }

  /**
   * Makes a keyspace that is kept in another way than all others. It is opened as any other one.
   *
   * - Without a leader: every side of a cut network goes on with it if its options allow that.
   * - With `split`: over several partitions, each with a leader and a log of its own, so that all nodes share the work.
   *
   * ```ts
   * await dure.createKeyspace('likes', { type: 'counter' })
   * await dure.keyspace<number>('likes').update('post-7', (count) => count.add(1))
   * await dure.createKeyspace('visits', { split: 'ring', partitions: 8 })
   * ```
   *
   * Once more with the same options does nothing. Errors: `invalid` when the keyspace has keys or was made with other options, `unsupported`
   * where the engine cannot keep one.
   */
  async createKeyspace(
    name: string,
    options: LeaderlessOptions | SplitOptions | PrimaryOptions = {},
    call?: CallOptions,
  ): Promise<void> {
    await makeKeyspace(this.#context, name, settingsFrom(options), call)
  }

  /** Splits a partition in two while programs go on: `{ at: '2026-04' }` of a range, `{ partition: 3 }` of a ring. */
  splitKeyspace(name: string, cut: KeyspaceCut, call?: CallOptions): Promise<KeyspaceSplit> {
    return splitAndWait(this.#context, name, cut, call)
  }

  /**
   * Runs a function as a transaction over any keyspaces: what it read still stands when its writes happen, all at one moment, or
   * none does.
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
   * Guarantee: strict serializable. The function runs again when others were faster, so what it does outside the store happens at
   * least once. What it throws is passed on, if it read what stood in the store at one moment; then nothing was written.
   *
   * Errors: `timeout` when the time is over: nothing was written if its outcome is `failed`, and if it is `unknown`, call it again with the
   * same `idempotencyKey`; `lease-lost` when what it is
   * `holding` is lost; those of `commit`, `invalid` at its limits among them.
   */
  transact<Result>(run: (tx: Tx) => Result | Promise<Result>, options?: TransactOptions): Promise<Result> {
    return this.#components.transactions.run(run, options)
  }

  /**
   * Runs a function while this process holds a lock, or several at once.
   *
   * ```ts
   * await dure.lock('bill/7', async (lock) => {
   *   const pdf = await render(7, lock.signal)
   *   await dure.transact((tx) => tx.put(receipts, '7', pdf), { holding: lock })
   * }, { waitMs: 30_000 })
   * ```
   *
   * Guarantee: who came first has it first. While a process is paused or cut off, its lock may pass to another one, and it finds out
   * late: what is written with `{ holding: lock }` is refused then. Everything else that the function does may overlap with the next
   * holder; `lock.token` tells old from new.
   *
   * Errors: `not-acquired` when others had it for `waitMs`, `timeout` when the store did not answer; `lease-lost` when it was lost while
   * the function ran; `deadlock` when locks inside locks are waited for in a circle; what the function throws.
   */
  lock<Result>(
    names: string | readonly string[],
    run: (lock: Claim) => Result | Promise<Result>,
    options?: LockOptions,
  ): Promise<Result> {
    return this.#components.locks.run(names, run, options)
  }

  /**
   * Runs a function on one process at a time: on the one that leads. When that is cut off, stops or closes this, another one leads,
   * and runs its function; this one runs it again when it leads again.
   *
   * ```ts
   * await using billing = dure.elect('billing', async (lead) => {
   *   for await (const bill of dueBills(lead.signal)) {
   *     await dure.transact((tx) => tx.put(sent, bill.id, true), { holding: lead })
   *   }
   * })
   * ```
   *
   * Guarantee: as that of `lock`. `lead.signal` fires before another one can lead, by the clock of this process. A process that was
   * paused notices late: what it writes with `{ holding: lead }` is refused.
   */
  elect(name: string, run: (lead: Claim) => unknown, options?: ElectOptions): Candidate {
    return elect(this.#context, this.#components.session, name, run, options)
  }

  /** Events for everybody who wants to know, in order. Opening a topic creates nothing; its name is as that of a keyspace. */
  topic<Data = unknown>(name: string, options?: TopicOptions<Data>): Topic<Data> {
    return new Topic<Data>(this.#components.topicContext(), name, options)
  }

  /**
   * A document of AsyncAPI 3: which topics there are, what their events look like, and who reads them. `dure topic asyncapi` prints the same.
   *
   * ```ts
   * await writeFile('asyncapi.json', JSON.stringify(await dure.asyncApi({ title: 'Shop', version: '1.2.0' })))
   * ```
   *
   * What events look like is known once a process has published with a schema whose library gives JSON Schema, such as zod.
   */
  asyncApi(options: AsyncApiOptions = {}, call?: ReadOptions): Promise<AsyncApiDocument> {
    return asyncApi({ store: this.store, log: this.#components.log }, options, call)
  }

  /** What happened for one thing, such as an order, in several topics whose events share its key; see `Choreography`. */
  choreography(topics: readonly { readonly name: string }[]): Choreography {
    return new Choreography({ store: this.store, log: this.#components.log }, topics)
  }

  /** Streams of events, from which the state of each thing follows; see `EventStore`. Opening it creates nothing; a name is as that of a keyspace. */
  eventStore<State, Event>(name: string, options: EventStoreOptions<State, Event>): EventStore<State, Event> {
    const components = this.#components
    return new EventStore(components.eventStoreContext(), name, options, components.eventStoreCounts)
  }

  /** Rows made from events, for questions that the events do not answer quickly; see `Projection`. */
  projection<Data>(name: string, options: SqlProjectionOptions<Data>): SqlProjection<Data>
  projection<Data, Row = unknown>(name: string, options: ProjectionOptions<Data, Row>): Projection<Data, Row>
  projection<Data, Row>(
    name: string,
    options: ProjectionOptions<Data, Row> | SqlProjectionOptions<Data>,
  ): Projection<Data, Row> | SqlProjection<Data> {
    if ('into' in options) return new SqlProjection<Data>(this.#components.topicContext(), name, options)
    return new Projection<Data, Row>(
      this.#components.topicContext(),
      this.#components.transactions,
      name,
      options,
    )
  }

  /** Work for later, or for other processes. Opening a queue creates nothing; its name is as that of a keyspace. */
  queue<Data = unknown, Result = void>(name: string, options?: QueueOptions<Data>): Queue<Data, Result> {
    return new Queue<Data, Result>(this.#context, this.#components.session, name, options)
  }

  /**
   * Runs a function at its times, on one of the processes that ask for it.
   *
   * ```ts
   * await using report = dure.schedule('report', { cron: '0 3 * * *', timeZone: 'Asia/Seoul' }, async (run) => {
   *   await reports.add({ day: run.dueAt.toISOString() }, { idempotencyKey: run.id })
   * })
   * ```
   *
   * Guarantee: each time is begun on one process. When that dies the run is begun again elsewhere, with the same `run.id`; a transaction that
   * confirms the run happens once. How runs ended is kept: `dure schedule list` shows it.
   */
  schedule(
    name: string,
    when: When,
    run: (run: ScheduledRun) => unknown,
    options?: ScheduleOptions,
  ): Schedule {
    return schedule(this.#context, this.#components.session, name, when, run, options)
  }

  /**
   * Compares two things that should be the same, now and then, and mends what is different: an index, a cache or another system that missed something.
   *
   * ```ts
   * await using comparing = dure.reconcile('search', { cron: '0 4 * * *' }, {
   *   source: () => products.list(),
   *   target: () => search.all(),
   *   mend: ({ key, source }) => (source === undefined ? search.remove(key) : search.put(key, source)),
   * })
   * ```
   *
   * Guarantee: as that of `schedule`. What differs in the same way at two looks is given to `mend`. How many there were, and which, is kept: `dure schedule list search`.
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
   * Work in several steps that goes on when its process dies, and is undone when it fails. Opening a saga starts nothing; its name is as that of a keyspace.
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
  saga<Input = unknown, Result = unknown>(
    name: string,
    run: (steps: Steps, input: Input) => Result | Promise<Result>,
    options?: SagaOptions<Input>,
  ): Saga<Input, Result> {
    return new Saga<Input, Result>(this.#context, this.#components.session, name, run, options)
  }

  /** Processes that call each other by name; see `Service`. A name is as that of a keyspace. With options, keep what this returns: each has breakers of its own. */
  service(name: string, options?: ServiceOptions): Service {
    return this.#components.service(name, options)
  }

  /**
   * Reserves at several services: all of them, or none.
   *
   * ```ts
   * await dure.reserve('o-1', async (parts) => {
   *   await parts.try('http://stock/hold', { sku: 'sku-7' })
   *   await parts.try('http://bank/hold', { card: '4242', amount: 40 })
   * })
   * ```
   *
   * When the function returns, all confirm; when it throws or takes longer than `timeoutMs` (30,000), all cancel. The services take part by `participant` of `dure/hono`,
   * `dure/express` or `dure/fastify`. A reservation that was made under this id before is not made again: this returns when it was confirmed.
   *
   * Guarantee: once it returns, every service has confirmed or will. When this process dies, another one of the same store tells the services: one that has called
   * `reserve`, or takes part by `participant`. Until then what was set aside stays so.
   *
   * Errors: `not-acquired` when a service says no, or when the reservation was cancelled before; `timeout`; what the function throws.
   */
  reserve(id: string, run: (parts: Reserving) => unknown, options?: CallOptions): Promise<void> {
    return this.#components.reservations.run(id, run, options)
  }

  /**
   * A PostgreSQL of yours on a primary and replicas, as one pool of `pg`: for kysely, drizzle, Prisma and plain statements. Nothing is connected yet.
   *
   * ```ts
   * const db = dure.databases({ primary: 'postgres://app@db1/shop', replicas: ['postgres://app@db2/shop'] })
   * await db.pool.query('insert into orders values ($1)', [7])
   * await db.pool.query('select * from orders where id = $1', [7]) // by a replica, which has it
   * ```
   *
   * Guarantees: see `ReplicatedDatabase`. Errors: `unsupported` when `pg` is not installed; those of `pg`; `unavailable` when no primary is found.
   */
  databases(options: ReplicatedDatabaseOptions): ReplicatedDatabase
  /** The same on a MariaDB, as a pool of `mysql2`: see `ReplicatedMariadb`. */
  databases(options: ReplicatedMariadbOptions): ReplicatedMariadb
  /** Rows spread over several MariaDB by an id: see `ShardedMariadb`. */
  databases(options: ShardedMariadbOptions): ShardedMariadb
  /** Rows spread over several databases by an id: see `ShardedDatabase`. */
  databases(options: ShardedDatabaseOptions): ShardedDatabase
  /** Several databases that change together, or not at all: see `JoinedDatabases`. */
  databases<Name extends string>(databases: Readonly<Record<Name, JoinableDatabase>>): JoinedDatabases<Name>
  databases(options: DatabasesOptions): Databases {
    return this.#components.databases.create(options)
  }

  /**
   * Takes a lease and keeps it alive: what is put with it, in any keyspace, is gone when its holder is.
   *
   * ```ts
   * await using lease = await dure.lease({ ttlMs: 10_000 })
   * await sessions.put(id, user, { lease })
   * ```
   *
   * Guarantees: see `Lease`.
   */
  lease(options: LeaseOptions): Promise<Lease> {
    return this.store.lease(options)
  }

  /**
   * What this process has done, for metrics of its own. A node cannot count it: where `transactionRuns` grows faster than `transactions`,
   * functions run again because others were faster.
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
   * It sends one read to the store, and waits `timeoutMs` (2,000) for the response. An outage is part of the result, not an error.
   */
  async health(options?: CallOptions): Promise<Health> {
    validateCallOptions(options)
    return checkHealth(this.#context, options)
  }

  /**
   * Writes a backup of everything in this directory into one file for `dure restore`, while the program keeps running.
   *
   * ```ts
   * const { keyspaces, blocks } = await dure.backup('./snapshot.dure', { force: true })
   * ```
   *
   * Guarantee: it has every write that was acknowledged before the call. The file is checked and synced before it gets its name.
   *
   * Errors: `unsupported` unless Dure was opened with `directory`; `invalid` when the file exists; `disk`; `aborted`.
   */
  async backup(path: string, options?: BackupOptions): Promise<BackupResult> {
    // Loaded on demand: most programs never take a backup.
    const { backupStore } = await import('../cluster/node/backup/file/backup-store.ts')
    return backupStore(this.store, path, options)
  }

  /** The place of now: a watch of any keyspace from here sees every change that is committed after this call. */
  cursor(options?: CallOptions): Promise<Cursor> {
    return this.store.cursor(options)
  }

  /** Leases are given up; calls in progress are given `timeoutMs` (2,000) to end. */
  close(options?: { readonly timeoutMs?: number }): Promise<void> {
    return this.#components.close(options)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** For the middleware in `integrations/`. */
  get [internal](): Components {
    return this.#components
  }
}
