// Long because each block has its method here, with what it promises.
import type { BlockContext, BlockRuntime } from '../blocks/core/block-context.ts'
import type { Claim } from '../blocks/core/claim/claim.ts'
import { ClaimSession } from '../blocks/core/claim/claim-session.ts'
import { checkHealth, type Health } from '../blocks/core/health.ts'
import { Monitor } from '../blocks/core/monitor.ts'
import { type Candidate, type ElectOptions, elect } from '../blocks/election/elect.ts'
import {
  EventStore,
  type EventStoreCounts,
  type EventStoreOptions,
} from '../blocks/event-store/event-store.ts'
import { Keyspace, type KeyspaceOptions } from '../blocks/keyspace/keyspace.ts'
import {
  type LeaderlessOptions,
  makeKeyspace,
  type PrimaryOptions,
  type SplitOptions,
  settingsFrom,
} from '../blocks/keyspace/make-keyspace.ts'
import { type LockOptions, Locks } from '../blocks/lock/lock.ts'
import { relay } from '../blocks/outbox/relay.ts'
import { relayedLog } from '../blocks/outbox/relayed-log.ts'
import { Projection, type ProjectionOptions } from '../blocks/projection/projection.ts'
import { SqlProjection, type SqlProjectionOptions } from '../blocks/projection/sql-projection.ts'
import { Queue, type QueueOptions } from '../blocks/queue/queue.ts'
import { Reservations, type Reserving } from '../blocks/reservation/reserve.ts'
import { Saga, type SagaOptions } from '../blocks/saga/saga.ts'
import type { Steps } from '../blocks/saga/steps.ts'
import type { When } from '../blocks/schedule/due-times.ts'
import { checkReconciliation, type Reconciliation, reconcile } from '../blocks/schedule/reconcile.ts'
import { type Schedule, type ScheduleOptions, schedule } from '../blocks/schedule/schedule.ts'
import type { ScheduledRun } from '../blocks/schedule/scheduled-run.ts'
import { IncomingRequests } from '../blocks/service/incoming/incoming-requests.ts'
import { Service, type ServiceOptions } from '../blocks/service/service.ts'
import { type AsyncApiDocument, type AsyncApiOptions, asyncApi } from '../blocks/topic/async-api/async-api.ts'
import { Choreography } from '../blocks/topic/choreography.ts'
import { StoredEventLog } from '../blocks/topic/stored-log/stored-event-log.ts'
import { Topic, type TopicOptions } from '../blocks/topic/topic.ts'
import type { TopicContext } from '../blocks/topic/topic-context.ts'
import { Transactions, type TransactOptions } from '../blocks/transaction/transact.ts'
import type { Tx } from '../blocks/transaction/tx.ts'
import { type KeyspaceSplit, splitAndWait } from '../cluster/client/partitions/split-keyspace.ts'
import type { BackupOptions, BackupResult } from '../cluster/node/backup/file/backup-store.ts'
import type { Logger } from '../foundation/logger.ts'
import type { EventLog } from '../ports/event-log/event-log.ts'
import type { Cursor } from '../ports/key-value/cursor.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../ports/key-value/key-value-store.ts'
import type { Lease, LeaseOptions } from '../ports/key-value/lease.ts'
import { OwnWrites, type ReadSession } from '../ports/key-value/read-session.ts'
import { validateCallOptions, validateCloseOptions } from '../ports/key-value/validation.ts'
import type { DatabaseServer } from '../ports/sql/database-server.ts'
import type { JoinableDatabase } from '../ports/sql/sql-database.ts'
import type { KeyspaceCut } from '../protocols/partitions/split-partition.ts'
import { driverPackage } from '../runtime/node/driver-package.ts'
import { fingerprintOf } from '../runtime/node/fingerprint.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import {
  ReplicatedMariadb,
  type ReplicatedMariadbOptions,
} from '../sql/dialects/mariadb/replicas/replicated-mariadb.ts'
import { ShardedMariadb, type ShardedMariadbOptions } from '../sql/dialects/mariadb/shards/sharded-mariadb.ts'
import {
  ReplicatedDatabase,
  type ReplicatedDatabaseOptions,
} from '../sql/dialects/postgres/replicas/replicated-database.ts'
import {
  ShardedDatabase,
  type ShardedDatabaseOptions,
} from '../sql/dialects/postgres/shards/sharded-database.ts'
import { DatabaseReporter } from '../sql/replicas/database-report.ts'
import { SqlSessions } from '../sql/replicas/sql-sessions.ts'
import { FinishedRows } from '../sql/two-phase/finished-rows.ts'
import { JoinedDatabases } from '../sql/two-phase/joined-databases.ts'
import { sendSpans } from '../tracing/send-spans.ts'

type Events = EventLog & AsyncDisposable
/** Who moves rows between shards waits so long for another process that does. */
const ALONE_MS = 60_000
/** As the store has it. */
const CLOSE_MS = 2_000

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

let revealSessions: (dure: Dure) => SqlSessions

/** For the frameworks of the web: what a visitor has written in databases. */
export const sqlSessionsOf = (dure: Dure): SqlSessions => revealSessions(dure)

let revealRequests: (dure: Dure) => IncomingRequests
let revealReservations: (dure: Dure) => Reservations

/** For the frameworks of the web: how requests are answered in time and, with an idempotency key, once. */
export const incomingRequestsOf = (dure: Dure): IncomingRequests => revealRequests(dure)

/** For a service that takes part in reservations: those whose processes died are ended by this one, too. */
export const finishReservations = (dure: Dure): void => revealReservations(dure).work()

/**
 * What `open` gives: keyspaces and all other blocks, on one engine.
 *
 * ```ts
 * await using dure = await open({ directory: './data' })
 * const cities = dure.keyspace<City>('cities')
 * ```
 */
export class Dure implements AsyncDisposable {
  static {
    revealRequests = (dure) => dure.#requests()
    revealReservations = (dure) => dure.#reserving()
    revealSessions = (dure) => dure.#sqlSessions
  }

  /** The port that the keyspaces stand on, with bytes for keys and values. */
  readonly store: KeyValueStore
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #log: EventLog
  /** Topics that are kept elsewhere. */
  readonly #events: Events | undefined
  #relay: Candidate | undefined
  #finishedRows: FinishedRows | undefined
  readonly #transactions: Transactions
  readonly #locks: Locks
  readonly #eventStores: EventStoreCounts = { snapshotsLeftOut: 0 }
  readonly #sqlSessions = new SqlSessions()
  #reservations: Reservations | undefined
  /** What is known of a service is known to all who call it. */
  readonly #services = new Map<string, Service>()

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
      readonly events?: Events | undefined
      readonly logger?: Logger | undefined
      readonly livenessTimeoutMs?: number | undefined
    } = {},
  ) {
    this.store = store
    const monitor = new Monitor(logger)
    this.#context = { store, runtime, isTraced: tracing === true, monitor, livenessTimeoutMs }
    this.#session = new ClaimSession(this.#context)
    this.#events = events
    const stored = new StoredEventLog(store)
    this.#log = events === undefined ? stored : relayedLog(events, stored)
    this.#transactions = new Transactions(this.#context)
    this.#locks = new Locks(this.#context, this.#session)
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
    return this.#transactions.run(run, options)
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
    return this.#locks.run(names, run, options)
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
    return elect(this.#context, this.#session, name, run, options)
  }

  /** Events for everybody who wants to know, in order. Opening a topic creates nothing; its name is as that of a keyspace. */
  topic<Data = unknown>(name: string, options?: TopicOptions<Data>): Topic<Data> {
    return new Topic<Data>(this.#topicContext, name, options)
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
    return asyncApi({ store: this.store, log: this.#log }, options, call)
  }

  /** What happened for one thing, such as an order, in several topics whose events share its key; see `Choreography`. */
  choreography(topics: readonly { readonly name: string }[]): Choreography {
    return new Choreography({ store: this.store, log: this.#log }, topics)
  }

  /** Streams of events, from which the state of each thing follows; see `EventStore`. Opening it creates nothing; a name is as that of a keyspace. */
  eventStore<State, Event>(name: string, options: EventStoreOptions<State, Event>): EventStore<State, Event> {
    // Never in Kafka: only the store gives one order without holes or repeats.
    const context = { ...this.#context, log: new StoredEventLog(this.store), session: this.#session }
    return new EventStore<State, Event>(context, name, options, this.#eventStores)
  }

  /** Rows made from events, for questions that the events do not answer quickly; see `Projection`. */
  projection<Data>(name: string, options: SqlProjectionOptions<Data>): SqlProjection<Data>
  projection<Data, Row = unknown>(name: string, options: ProjectionOptions<Data, Row>): Projection<Data, Row>
  projection<Data, Row>(
    name: string,
    options: ProjectionOptions<Data, Row> | SqlProjectionOptions<Data>,
  ): Projection<Data, Row> | SqlProjection<Data> {
    if ('into' in options) return new SqlProjection<Data>(this.#topicContext, name, options)
    return new Projection<Data, Row>(this.#topicContext, this.#transactions, name, options)
  }

  /** Work for later, or for other processes. Opening a queue creates nothing; its name is as that of a keyspace. */
  queue<Data = unknown, Result = void>(name: string, options?: QueueOptions<Data>): Queue<Data, Result> {
    return new Queue<Data, Result>(this.#context, this.#session, name, options)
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
    return schedule(this.#context, this.#session, name, when, run, options)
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
    return new Saga<Input, Result>(this.#context, this.#session, name, run, options)
  }

  /** Processes that call each other by name; see `Service`. A name is as that of a keyspace. With options, keep what this returns: each has breakers of its own. */
  service(name: string, options?: ServiceOptions): Service {
    if (options !== undefined) return new Service(this.#context, this.#session, name, options)
    const service = this.#services.get(name) ?? new Service(this.#context, this.#session, name)
    this.#services.set(name, service)
    return service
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
    return this.#reserving().run(id, run, options)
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
  databases(
    options:
      | ReplicatedDatabaseOptions
      | ReplicatedMariadbOptions
      | ShardedDatabaseOptions
      | ShardedMariadbOptions
      | Readonly<Record<string, JoinableDatabase>>,
  ): ReplicatedDatabase | ReplicatedMariadb | ShardedDatabase | ShardedMariadb | JoinedDatabases {
    if (areDatabases(options)) {
      this.#finishedRows ??= new FinishedRows(this.#context)
      return new JoinedDatabases(this.#context, this.#session, options, this.#finishedRows)
    }
    const surroundings = {
      sessions: this.#sqlSessions,
      loadDriver: () => driverPackage('pg', 'databases'),
      reporter: () => {
        const reporter = new DatabaseReporter(this.#context)
        return (name: string, servers: readonly DatabaseServer[]) => reporter.tell(name, servers)
      },
      store: this.store,
      alone: (name: string, run: () => Promise<void>) => this.lock(name, run, { waitMs: ALONE_MS }),
    }
    if (isMariadb(options)) {
      const loadDriver = () => driverPackage('mysql2', 'databases on MariaDB')
      return 'shards' in options
        ? new ShardedMariadb(options, { ...surroundings, loadDriver })
        : new ReplicatedMariadb(options, { ...surroundings, loadDriver })
    }
    return options !== null && typeof options === 'object' && 'shards' in options
      ? new ShardedDatabase(options, surroundings)
      : new ReplicatedDatabase(options, surroundings)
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
    return { ...this.#transactions.counts, ...this.#locks.counts, ...this.#eventStores }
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

  get #topicContext(): TopicContext {
    // What transactions publish must be passed on by somebody: each process that has to do with topics stands for it.
    if (this.#events !== undefined) {
      this.#relay ??= relay(this.#context, this.#session, new StoredEventLog(this.store), this.#events)
    }
    return { ...this.#context, log: this.#log, session: this.#session }
  }

  #reserving(): Reservations {
    this.#reservations ??= new Reservations(this.#context, this.#session)
    return this.#reservations
  }

  #requests(): IncomingRequests {
    return new IncomingRequests(this.#context, this.#session, fingerprintOf)
  }

  /** Leases are given up; calls in progress are given `timeoutMs` (2,000) to end. */
  async close(options?: { readonly timeoutMs?: number }): Promise<void> {
    validateCloseOptions(options)
    await this.#relay?.close()
    const { timeoutMs = CLOSE_MS } = options ?? {}
    if (timeoutMs > 0) await this.#finishedRows?.end(timeoutMs)
    await this.store.close(options)
    // Stops the timers of the worker that `reserve` started. Its steps have lost their claims, so nothing waits for them.
    void this.#reservations?.close()
    await this.#events?.[Symbol.asyncDispose]()
    await sendSpans(this.#context.runtime, options?.timeoutMs)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

const areDatabases = (options: object): options is Readonly<Record<string, JoinableDatabase>> =>
  Object.values(options ?? {}).some((each) => typeof each?.branches?.begin === 'function')

const isMariadb = (options: object): options is ReplicatedMariadbOptions | ShardedMariadbOptions =>
  ['mariadb', 'mysql'].includes((options as ReplicatedMariadbOptions)?.kind)
