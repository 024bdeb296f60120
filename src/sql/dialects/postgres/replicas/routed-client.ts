import { EventEmitter } from 'node:events'
import type { PoolClient, QueryConfig, QueryResult, Submittable } from 'pg'
import { DureError } from '../../../../foundation/errors.ts'
import type { ServerConnection } from '../../../replicas/pooled-server.ts'
import { StatementQueue } from '../../../replicas/statement-queue.ts'
import type { LockAttempt } from '../../../shards/slot-locks.ts'
import { type OwnershipCheck, readWithOwnershipCheck, type WriteLock } from './ownership-check.ts'
import {
  hasRow,
  isBroken,
  type PostgresServers,
  positionSql,
  READ_ONLY,
  SESSION_SETTING,
} from './postgres-servers.ts'
import { isSimple, promiseOrCallback, readArguments, type Statement, send, withText } from './statement.ts'
import { isEnding, mayCommitPart, partsOf, type QueryPart, type StatementKind } from './statement-kind.ts'
import { isStream, type Stream, watchClose } from './stream.ts'

const PLAIN_COMMIT = /^\s*(commit|end)(\s+(work|transaction))?\s*;?\s*$/i
/** Matches a single transaction-control or `set` statement, which writes nothing. */
const NON_WRITING = /^\s*(begin|start|set|rollback|abort)\b[^;]*;?\s*$/i
const BEGIN: Statement = { text: 'begin', config: 'begin', values: undefined }
const COMMIT: Statement = { text: 'commit', config: 'commit', values: undefined }
const ROLLBACK: Statement = { text: 'rollback', config: 'rollback', values: undefined }
const EVENTS = ['error', 'notification', 'notice', 'drain', 'end'] as const

const releasedError = (): Error => new Error('Client was released to the pool and is not queryable')

/** Which server runs a client's statements: chosen for each statement, always the primary, or always a replica. */
export type Route = 'by-statement' | 'primary' | 'replica'

/**
 * The client that the read/write splitting pool hands out. It acquires real connections lazily, because the right
 * server depends on the statement. Each read borrows a replica connection. The first statement that is not a read
 * acquires a primary connection, which is then kept until `release`, so that a transaction sees its own writes.
 */
export class RoutedClient extends EventEmitter {
  #servers: PostgresServers
  /** Whether the connection is held only because of session settings. */
  #isHeldBySetting = false
  readonly #route: Route
  readonly #ownership: OwnershipCheck | undefined
  /**
   * The statements that opened the transaction, such as `begin`. They are sent again if the rows turn out to be on
   * another shard.
   */
  #opening: Statement[] = []
  /** Whether the open transaction has passed the shard ownership check. */
  #isEntered = false
  /** Why the transaction could not start on its shard. Its remaining statements fail, instead of autocommitting. */
  #enterError: unknown
  /** pg reports an error before it receives the transaction status that follows it. */
  #isStatusStale = false
  #holding: Promise<ServerConnection<PoolClient>> | undefined
  #held: PoolClient | undefined
  /** The connection whose `processID` the application has read, so that it may cancel a statement with it. */
  #identified: PoolClient | undefined
  readonly #listeners = EVENTS.map((event) => [event, this.#forwarder(event)] as const)
  readonly #queue = new StatementQueue()
  #isDestroyed = false
  #isReleased = false
  #afterStream: (() => void) | undefined
  /** Whether the client may have made a write whose WAL position the read-your-writes session has not recorded yet. */
  #hasWritten = false
  /** Whether a statement mentioned `synchronous_commit`, so that a commit may return before it is flushed. */
  #isAsync = false

  constructor(servers: PostgresServers, route: Route, ownership?: OwnershipCheck) {
    super()
    this.#servers = servers
    this.#route = route
    this.#ownership = ownership
  }

  query(config: string | QueryConfig | Submittable, values?: unknown, callback?: unknown): unknown {
    if (isStream(config)) {
      const given = typeof values === 'function' ? values : callback
      if (given !== undefined) config.callback ??= given
      const isClosed = watchClose(config)
      this.#enqueue(() => this.#submit(config, isClosed)).catch((error) => config.handleError?.(error))
      return config
    }
    const own = (config as { readonly callback?: unknown } | undefined)?.callback
    const asked = readArguments(config as string | QueryConfig, values, callback ?? own)
    return promiseOrCallback(
      this.#enqueue(() => this.#run(asked.statement)),
      asked.callback,
    )
  }

  /** As in pg: returns the connection to the pool, or closes it if `error` is set. */
  release(error?: Error | boolean): void {
    if (this.#isReleased) {
      throw new Error('Release called on client which has already been released to the pool.')
    }
    this.#isReleased = true
    this.#afterStream?.()
    if (error) return this.#destroy(error)
    this.#queue.afterAll(() => {
      if (!this.#isStatusStale && this.getTransactionStatus() !== 'I') this.#servers.reportOpenTransaction()
      this.#releaseConnection(this.#isStatusStale)
    })
  }

  /** As in pg: closes the connection. The client must still be released. */
  end(callback?: () => void): Promise<void> | undefined {
    this.#destroy(true)
    return callback === undefined ? Promise.resolve() : void process.nextTick(callback)
  }

  /** As in pg: `I` when idle, `T` in a transaction, `E` in a failed transaction. */
  getTransactionStatus(): string {
    return this.#held?.getTransactionStatus() ?? 'I'
  }

  /**
   * The PostgreSQL backend process ID of the connection that this client holds. It is null until a statement such as
   * `begin` has acquired a connection.
   */
  get processID(): number | null {
    this.#identified = this.#held
    return (this.#held as { readonly processID?: number } | undefined)?.processID ?? null
  }

  // These are bound, because a two-phase commit calls them on a proxy, which has no private fields.
  readonly escapeIdentifier = (text: string): string =>
    this.#servers.all[0]!.driverClient.escapeIdentifier(text)
  readonly escapeLiteral = (text: string): string => this.#servers.all[0]!.driverClient.escapeLiteral(text)

  #destroy(error: Error | true): void {
    this.#isDestroyed = true
    this.#releaseConnection(error)
  }

  #enqueue<Result>(run: () => Promise<Result>): Promise<Result> {
    return this.#isReleased ? Promise.reject(releasedError()) : this.#queue.run(run)
  }

  async #run(statement: Statement): Promise<QueryResult> {
    const isFree = this.#holding === undefined && this.#route === 'by-statement' && !this.#enterError
    if (isFree && this.#servers.classifier.isReadOnly(statement.text)) return this.#read(statement)
    if (this.#route === 'replica') return send((await this.#hold()).client, statement)
    if (isFree || this.#isHeldBySetting) {
      if (!isFree && this.#servers.classifier.isReadOnly(statement.text)) this.#servers.reportPinnedRead()
      this.#isHeldBySetting = SESSION_SETTING.test(statement.text)
    }
    if (this.#ownership !== undefined) return this.#runWithOwnershipCheck(this.#ownership, statement)
    const isFirst = this.#holding === undefined
    try {
      return await this.#write(statement)
    } catch (error) {
      if ((error as { readonly code?: unknown }).code !== READ_ONLY) throw error
      if (!isFirst || (mayCommitPart(statement.text) && !(await this.#isOnReplica()))) {
        void this.#servers.pollNow()
        throw error
      }
      // The server refused the write because it is no longer the primary; behind a proxy, a connection can survive a
      // failover. Find the new primary and retry, which is safe because nothing was written.
      this.#releaseConnection(true)
      await this.#servers.pollNow()
      return this.#write(statement)
    }
  }

  /** Whether the held connection now leads to a replica, which cannot have committed anything. */
  async #isOnReplica(): Promise<boolean> {
    const held = await this.#holding
    // Without a report nothing is retried, and the caller gets the statement's own error.
    const report = await held?.server.probe.report().catch(() => undefined)
    return report?.isPrimary === false
  }

  #read(statement: Statement): Promise<QueryResult> {
    if (this.#ownership === undefined) return this.#servers.query(statement)
    return readWithOwnershipCheck(
      this.#servers,
      this.#ownership,
      statement,
      (servers) => (this.#servers = servers),
    )
  }

  /** The transaction status, as the server reported it after the latest statement. */
  async #status(): Promise<string> {
    // The server accepts an empty query even in a failed transaction.
    if (this.#isStatusStale) await this.#held?.query('')
    this.#isStatusStale = false
    return this.getTransactionStatus()
  }

  async #runWithOwnershipCheck(ownership: OwnershipCheck, statement: Statement): Promise<QueryResult> {
    if (ownership.beforeWrite === undefined) {
      throw new DureError(
        'invalid',
        'this pool accepts only read-only statements: write through on(id) or each',
      )
    }
    const parts = partsOf(statement.text)
    if (parts.length === 1) return this.#runPart(ownership, statement, parts[0]!.kind)
    // The server rejects several statements in a prepared one.
    if (!isSimple(statement)) return this.#runPart(ownership, statement, 'rows')
    return (await this.#runParts(ownership, statement, parts)) as unknown as QueryResult
  }

  /**
   * Sends the parts of a query separately, because each transaction in it needs an ownership check. As on the server,
   * statements outside an explicit transaction form an implicit one, which the next `begin`, `commit` or `rollback` takes
   * over.
   */
  async #runParts(
    ownership: OwnershipCheck,
    query: Statement,
    parts: readonly QueryPart[],
  ): Promise<QueryResult[]> {
    const results: (QueryResult | QueryResult[])[] = []
    let isImplicit = false
    try {
      for (const { text, kind } of parts) {
        if (kind === 'begin' || isEnding(kind)) isImplicit = false
        else if ((await this.#status()) === 'I') {
          await this.#runPart(ownership, BEGIN, 'begin')
          isImplicit = true
        }
        results.push(await this.#runPart(ownership, withText(query, text), kind))
      }
    } catch (error) {
      if (isImplicit) await this.#rollBackOwn(error)
      throw error
    }
    if (isImplicit) await this.#runPart(ownership, COMMIT, 'end')
    return results.flat()
  }

  async #runPart(ownership: OwnershipCheck, statement: Statement, kind: StatementKind): Promise<QueryResult> {
    const isOpening = kind === 'begin' || kind === 'setting'
    const enterError = this.#enterError
    if (isEnding(kind)) this.#enterError = undefined
    if (enterError && kind !== 'rollback') throw enterError
    const status = await this.#status()
    if (status === 'I') {
      if (this.#isEntered) this.#opening = []
      this.#isEntered = false
      if (kind === 'rows') return this.#runAutocommit(ownership, statement)
    } else if (status === 'T' && !isEnding(kind) && !isOpening) await this.#enterOnce(ownership)
    const result = await this.#write(statement)
    if (isOpening && !this.#isEntered) this.#opening.push(statement)
    if (isEnding(kind)) this.#leave()
    return result
  }

  /** Called after a transaction has ended. With `and chain` a new one is open, and needs its own check. */
  #leave(): void {
    this.#isEntered = false
    if (this.getTransactionStatus() === 'I') this.#opening = []
  }

  /** Wraps a single statement in a transaction, so that its rows cannot move to another shard until it commits. */
  async #runAutocommit(ownership: OwnershipCheck, statement: Statement): Promise<QueryResult> {
    try {
      await this.#enter(ownership, true)
      const result = await this.#write(statement)
      await this.#commit()
      return result
    } catch (error) {
      await this.#rollBackOwn(error)
      throw error
    } finally {
      this.#opening = []
    }
  }

  /** Rolls back a transaction that the application did not begin. */
  async #rollBackOwn(error: unknown): Promise<void> {
    this.#enterError = undefined
    this.#opening = []
    // Closing the connection also rolls back, and keeps later statements out of this transaction.
    const rolledBack = this.#held?.query('rollback').catch(() => this.#releaseConnection(true))
    // After a timeout the statement is still running, so only the next one waits for the rollback.
    if (isBroken(error)) this.#isStatusStale = true
    else await rolledBack
  }

  async #enterOnce(ownership: OwnershipCheck): Promise<void> {
    try {
      if (!this.#isEntered) await this.#enter(ownership, false)
    } catch (error) {
      this.#enterError = error
      this.#opening = []
      this.#releaseConnection(true)
      throw error
    }
  }

  /** Starts the transaction on the shard that owns its rows. */
  async #enter(ownership: OwnershipCheck, isToBegin: boolean): Promise<void> {
    const lock = ownership.beforeWrite!
    let isRetry = false
    const tryLock = async (): Promise<LockAttempt> => {
      this.#servers = lock.servers()
      const { client } = await this.#hold()
      if (isRetry) for (const statement of this.#opening) await send(client, statement)
      const found = await this.#lock(client, lock, isToBegin)
      isRetry = true
      if (found === 'locked') return found
      await send((await this.#hold()).client, ROLLBACK)
      this.#releaseConnection(undefined)
      return found
    }
    await lock.acquire({ tryLock, isClosed: () => this.#isDestroyed })
    this.#isEntered = true
  }

  /** Runs the ownership check. It locks a row, so a read-only transaction is made writable for that one query. */
  async #lock(client: PoolClient, lock: WriteLock, isToBegin: boolean): Promise<LockAttempt> {
    // If an identified connection were released, `pg_cancel_backend` would hit its next user instead of this wait.
    const check = `${isToBegin ? 'begin; ' : ''}${lock.sql(this.#identified === client)}`
    const isReadOnly =
      this.#opening.some(({ text }) => /only/i.test(text)) &&
      (await client.query('show transaction_read_only')).rows[0].transaction_read_only === 'on'
    const isLocked = await hasRow(client, isReadOnly ? `set transaction read write; ${check}` : check)
    if (isLocked === undefined) return 'absent'
    if (!isLocked) return lock.explainMiss(client)
    if (isReadOnly) await client.query('set transaction read only')
    return 'locked'
  }

  async #write(statement: Statement): Promise<QueryResult> {
    if (PLAIN_COMMIT.test(statement.text) && (statement.values ?? []).length === 0) return this.#commit()
    const { session } = this.#servers
    const { client, report } = await this.#hold()
    this.#servers.recordStatement(client, statement.text)
    this.#isAsync ||= /synchronous_commit/i.test(statement.text)
    this.#hasWritten ||= !NON_WRITING.test(statement.text)
    try {
      const result = await send(client, statement)
      const hasCommitted = [result].flat().some((each) => each?.command === 'COMMIT')
      // A position query would take the snapshot of the transaction that follows the commit.
      if (hasCommitted && client.getTransactionStatus() !== 'I') session.markInDoubt(report.system)
      if (!this.#hasWritten || client.getTransactionStatus() !== 'I') return result
      const doubtCount = session.doubtCount(report.system)
      // Record the write's WAL position, for read-your-writes. If querying it fails, do not throw, because the write
      // has succeeded. Send the session's next read to the primary instead.
      await this.#servers.positionOf(client, this.#isAsync).then(
        (at) => this.#servers.recordWrite(report, session, at, doubtCount),
        () => session.markInDoubt(report.system),
      )
      this.#hasWritten = false
      return result
    } catch (error) {
      return this.#fail(error, report.system)
    }
  }

  /** Commits and queries the primary's WAL position in one round trip. */
  async #commit(): Promise<QueryResult> {
    const { session } = this.#servers
    const { client, report } = await this.#hold()
    try {
      if (report.hidesPosition) return await client.query('commit')
      const doubtCount = session.doubtCount(report.system)
      const results = await client.query(`commit; ${positionSql(this.#isAsync)}`)
      const [committed, position] = results as unknown as [QueryResult, QueryResult]
      this.#servers.recordWrite(report, session, BigInt(position.rows[0].at), doubtCount)
      this.#hasWritten = false
      return committed
    } catch (error) {
      return this.#fail(error, report.system)
    }
  }

  async #fail(error: unknown, system: string): Promise<never> {
    // Even a failed query may have committed, in a procedure or in an earlier one of its statements.
    this.#servers.session.markInDoubt(system)
    this.#isStatusStale = true
    // If this fails too, the status stays stale, and the first error is the one to report.
    if (!isBroken(error)) await this.#status().catch(() => undefined)
    throw error
  }

  /**
   * Runs a cursor or a stream. It occupies a real connection until all rows are read, so that connection is kept until
   * `release`, instead of being borrowed for one statement.
   */
  async #submit(stream: Stream, isClosed: () => boolean): Promise<void> {
    const parts = this.#ownership === undefined ? [] : partsOf(stream.text ?? '')
    const endAt = parts.findIndex(({ kind }) => isEnding(kind))
    if (this.#ownership !== undefined) {
      const status = await this.#status()
      if (status === 'I' || (endAt >= 0 && endAt < parts.length - 1)) {
        throw new DureError(
          'invalid',
          'rows may move to another shard while a cursor or stream reads them: use it inside a transaction of on(id)',
        )
      }
      if (status === 'T') await this.#enterOnce(this.#ownership)
    }
    const { session } = this.#servers
    const { client, report } = await this.#hold()
    if (isClosed()) return
    // A stream might write, but this class does not see its result. To preserve read-your-writes, send the session's
    // next read to the primary, and also the first one after `release`, when the stream has surely ended.
    if (this.#route !== 'replica') {
      this.#hasWritten = true
      this.#afterStream = () => {
        if (this.#hasWritten) session.markInDoubt(report.system)
      }
      this.#afterStream()
    }
    client.query(stream)
    if (stream.read !== undefined) return
    // Wait for a query that ends by itself, because it may end the transaction. It reports its own errors. If the
    // status query fails, the status stays stale, so the next statement repeats it and reports the error.
    this.#isStatusStale = true
    await this.#status().catch(() => undefined)
    if (endAt >= 0) this.#leave()
  }

  #hold(): Promise<ServerConnection<PoolClient>> {
    if (this.#isDestroyed) throw releasedError()
    this.#holding ??= this.#connect()
    return this.#holding
  }

  async #connect(): Promise<ServerConnection<PoolClient>> {
    try {
      const isReplica = this.#route === 'replica'
      const connected = await (isReplica ? this.#servers.connectReplica() : this.#servers.connectPrimary())
      this.#held = connected.client
      for (const [event, tell] of this.#listeners) connected.client.on(event as 'end', tell)
      return connected
    } catch (error) {
      this.#holding = undefined
      this.#queue.failWaiting(error)
      throw error
    }
  }

  #releaseConnection(error: Error | boolean | undefined): void {
    const holding = this.#holding
    this.#holding = undefined
    this.#held = undefined
    holding?.then(
      ({ client }) => {
        for (const [event, tell] of this.#listeners) client.removeListener(event, tell)
        // Close the connection if a transaction is still open. Otherwise the next user's writes would join that
        // transaction and never be committed.
        client.release(error || client.getTransactionStatus() !== 'I')
      },
      () => undefined,
    )
  }

  #forwarder(event: string): (...values: unknown[]) => void {
    return (...values) => {
      // Forward `error` only if there is a listener, because an unhandled one would crash the process. Running
      // statements still fail with their own errors.
      if (event !== 'error' || this.listenerCount('error') > 0) this.emit(event, ...values)
    }
  }
}
