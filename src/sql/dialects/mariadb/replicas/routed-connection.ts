import type { EventEmitter } from 'node:events'
import type { PoolConnection, ResultSetHeader } from 'mysql2'
import type { ServerConnection } from '../../../replicas/pooled-server.ts'
import { StatementQueue } from '../../../replicas/statement-queue.ts'
import { CheckedOutConnection, releasedError } from './checked-out-connection.ts'
import type { Driver } from './driver.ts'
import { isReadOnly, type MariadbServers, mayCall, SESSION_SETTING } from './mariadb-servers.ts'
import { type Diagnostic, diagnosticOf, refuseDiagnostic } from './previous-statement.ts'
import { headerOf, rowsOf, type Statement, type StatementResult, send } from './statement.ts'

/** The bits of MariaDB's server status flags that mean "in a transaction" and "autocommit is on". */
const IN_TRANSACTION = 1
const AUTOCOMMIT = 2
/**
 * Matches a `set` statement that may stop the server from reporting each write's GTID, which read-your-writes needs.
 */
const SETS_TRACKING = /(^|;|\*\/)\s*set\s[^;]*session_track_/i

/**
 * Matches every query that can commit some of its work and then fail: several statements, a compound statement or a
 * procedure call. A false match, as in a literal, only costs a round trip.
 */
const MAY_COMMIT_PART = /;\s*\S|(call|execute)\b/i

/** Matches the statements that commit implicitly and return rows, which carry no status flags. */
const COMMITS_WITH_ROWS = /\b(analyze|check|optimize|repair)\s+(\w+\s+)?tables?\b/i

/** A statement whose response carries the status flags. */
const NO_OPERATION: Statement = { method: 'query', text: 'do 0', options: 'do 0', values: undefined }

/**
 * Which server runs a connection's statements: chosen for each statement, always the primary, or always a replica. `slot`
 * is the primary, for the transactions of `on(id)`.
 */
export type Route = 'by-statement' | 'primary' | 'replica' | 'slot'

/**
 * The connection that the read/write splitting pool hands out. It acquires real connections lazily, because the right
 * server depends on the statement. Each read borrows a replica connection. The first statement that is not a read
 * acquires a primary connection, which is then kept until `release`, so that a transaction sees its own writes.
 */
export class RoutedConnection extends CheckedOutConnection {
  readonly #servers: MariadbServers
  readonly #route: Route
  #holding: Promise<ServerConnection<PoolConnection>> | undefined
  #held: PoolConnection | undefined
  readonly #queue = new StatementQueue()
  #isDestroyed = false
  #isReleased = false
  /** Whether the connection is held only because of session settings. */
  #isHeldBySetting = false
  /** The server's status flags after the latest statement that reported them. */
  #status = AUTOCOMMIT
  /** Whether the transaction may have begun or ended unseen, in a stream or with an error, which carries no status. */
  #isStatusStale = false
  /** Whether the latest statement has no callback and no reader, so that it runs to its end unattended. */
  #isUnattended = false
  /** What the latest statement left on a borrowed connection, or a position query has overwritten. */
  #lostDiagnostics: readonly Diagnostic[] = []

  constructor(servers: MariadbServers, route: Route, driver: Driver, config: unknown) {
    super(driver, config)
    this.#servers = servers
    this.#route = route
  }

  get driverConnection(): PoolConnection | undefined {
    return this.#held
  }

  /**
   * Runs a streaming query. A stream occupies a real connection until all rows are read, so that connection is kept
   * until `release`, instead of being borrowed for one statement.
   */
  stream({ text }: Statement, command: EventEmitter): void {
    const { session } = this.#servers
    this.#enqueue(async () => {
      const { client, report } = await this.#hold()
      this.#isStatusStale = true
      this.#lostDiagnostics = []
      this.#isUnattended = command.listenerCount('result') === 0
      // This class never sees the response to a streamed write, so it cannot record the write's GTID. Send the
      // session's next read to the primary instead.
      if (!this.#servers.onlyReads(text))
        command.prependOnceListener('end', () => session.markInDoubt(report.system))
      this.#servers.recordStatement(text)
      client.query(command as never)
    }).catch((error: unknown) => command.emit('error', error))
  }

  run(statement: Statement): Promise<StatementResult> {
    return this.#enqueue(() => this.#run(statement))
  }

  #enqueue<Result>(run: () => Promise<Result>): Promise<Result> {
    return this.#isReleased ? Promise.reject(releasedError()) : this.#queue.run(run)
  }

  async #run(statement: Statement): Promise<StatementResult> {
    if (this.#lostDiagnostics.some((lost) => lost === diagnosticOf(statement.text))) refuseDiagnostic()
    if (
      this.#holding === undefined &&
      this.#route === 'by-statement' &&
      this.#servers.onlyReads(statement.text)
    ) {
      this.#lostDiagnostics = ['count', 'warnings']
      try {
        return await this.#servers.query(statement)
      } catch (error) {
        // A statement that the replica rejects as a write runs on the primary.
        if (!isReadOnly(error)) throw error
      }
    }
    if (this.#route === 'replica') {
      const response = await send((await this.#hold()).client, statement)
      this.#status = (headerOf(response) ?? lastHeaderOf(response))?.serverStatus ?? this.#status
      return response
    }
    const isFirst = this.#holding === undefined
    if (this.#route === 'by-statement' && (isFirst || this.#isHeldBySetting)) {
      if (!isFirst && !this.#isOpen && this.#servers.onlyReads(statement.text))
        this.#servers.reportPinnedRead()
      this.#isHeldBySetting = SESSION_SETTING.test(statement.text)
    }
    // A server can become read-only between two commits of one query, so check before it instead of retrying it.
    const isRepeatable = isFirst && !MAY_COMMIT_PART.test(statement.text)
    if (isFirst && !isRepeatable) await this.#leaveIfDemoted()
    try {
      return await this.#write(statement)
    } catch (error) {
      if (!isReadOnly(error)) throw error
      if (!isRepeatable) {
        await this.#servers.pollNow()
        throw error
      }
      // The server refused the write because it is no longer the primary; behind a proxy, a connection can survive a
      // failover. Find the new primary and retry, which is safe because nothing was written.
      this.#end(true)
      await this.#servers.pollNow()
      return this.#write(statement)
    }
  }

  async #leaveIfDemoted(): Promise<void> {
    const { client } = await this.#hold()
    if (
      (await rowsOf(client, "select 1 from dual where concat(@@read_only) not in ('0', 'OFF')")).length === 0
    )
      return
    this.#end(true)
    await this.#servers.pollNow()
  }

  async #write(statement: Statement): Promise<StatementResult> {
    const { session } = this.#servers
    const { client, report } = await this.#hold()
    this.#isUnattended = false
    this.#lostDiagnostics = []
    const doubtCount = session.doubtCount(report.system)
    try {
      const response = await send(client, statement)
      if (SETS_TRACKING.test(statement.text)) await rowsOf(client, this.#servers.dialect.track)
      else this.#servers.recordStatement(statement.text)
      const reported = this.#writtenAt(statement, response)
      const at = reported === 'ask' ? await this.#queryPosition(client, statement, response) : reported
      if (at === 'unknown') session.markInDoubt(report.system)
      else if (at !== undefined) this.#servers.recordWrite(report, session, at, doubtCount)
      return response
    } catch (error) {
      this.#isStatusStale = true
      // Even a failed query may have committed, in a procedure or in an earlier one of its statements.
      session.markInDoubt(report.system)
      throw error
    }
  }

  async #queryPosition(
    client: PoolConnection,
    { text }: Statement,
    response: StatementResult,
  ): Promise<bigint | 'unknown'> {
    // The application calls `found_rows()` next, which would count the rows of the position query.
    if (/sql_calc_found_rows/i.test(text)) return 'unknown'
    // On MySQL, the position query would also clear the statement's warnings.
    const header = headerOf(response) ?? lastHeaderOf(response)
    if (header?.warningStatus) return 'unknown'
    this.#lostDiagnostics = ['count']
    try {
      // A response with only rows does not say whether there are warnings.
      const mayLoseWarnings = header === undefined && this.#servers.dialect.clearsWarnings
      if (mayLoseWarnings && (await rowsOf(client, 'show warnings limit 1')).length > 0) return 'unknown'
      return await this.#servers.positionOf(client)
    } catch {
      // The write has succeeded, so do not fail it. The session's next read goes to the primary instead.
      return 'unknown'
    }
  }

  /** The log position of the statement's commit, if it committed anything, or `ask` if the response does not tell. */
  #writtenAt(statement: Statement, response: StatementResult): bigint | 'ask' | undefined {
    const header = headerOf(response)
    const last = header ?? lastHeaderOf(response)
    if (last !== undefined) {
      this.#status = last.serverStatus
      this.#isStatusStale = false
    }
    if (header !== undefined) return this.#servers.dialect.positionAfter(header)
    // A response with rows carries no GTID, so query the position if the statement may have committed a write. Examples
    // are `insert … returning`, a procedure call, and several statements in one string.
    if (COMMITS_WITH_ROWS.test(statement.text)) this.#isStatusStale = true
    const isUncommitted = this.#isOpen && !this.#isStatusStale && last === undefined
    if (isUncommitted || (this.#servers.onlyReads(statement.text) && !mayCall(statement))) return undefined
    return 'ask'
  }

  /** Whether a transaction might be open. If so, returning the connection to the pool would pass it to the next user. */
  get #isOpen(): boolean {
    return (this.#status & IN_TRANSACTION) !== 0 || (this.#status & AUTOCOMMIT) === 0
  }

  protected override get reportsTransaction(): boolean {
    return this.#isOpen
  }

  #hold(): Promise<ServerConnection<PoolConnection>> {
    if (this.#isDestroyed) throw releasedError()
    this.#holding ??= this.#connect()
    return this.#holding
  }

  async #connect(): Promise<ServerConnection<PoolConnection>> {
    try {
      const isReplica = this.#route === 'replica'
      const connected = await (isReplica ? this.#servers.connectReplica() : this.#servers.connectPrimary())
      const { client, server } = connected
      if (this.#route === 'slot') this.#servers.marked.add(client)
      else if (this.#servers.marked.has(client)) {
        await this.#servers.unmark(client).catch((error: unknown) => {
          server.release(client, true)
          throw error
        })
      }
      this.#held = client
      return connected
    } catch (error) {
      this.#holding = undefined
      this.#queue.failWaiting(error)
      throw error
    }
  }

  protected checkIn(isToEnd: boolean): void {
    if (this.#isReleased) return
    this.#isReleased = true
    this.#isDestroyed = isToEnd
    if (isToEnd) this.#end(true)
    else this.#queue.afterAll(() => void this.#release())
  }

  async #release(): Promise<void> {
    // In a transaction, do not wait for a statement that has timed out, or for a reader that may have given up.
    if (this.#held !== undefined && this.#isStatusStale && (!this.#isOpen || this.#isUnattended)) {
      // If the status is not available, the connection is broken.
      const response = await send(this.#held, NO_OPERATION).catch(() => undefined)
      if (response === undefined) return this.#end(true)
      this.#status = headerOf(response)!.serverStatus
      this.#isStatusStale = false
    }
    if (!this.#isStatusStale && this.#status & IN_TRANSACTION) this.#servers.reportOpenTransaction()
    this.#end(false)
  }

  #end(isToEnd: boolean): void {
    const holding = this.#holding
    this.#holding = undefined
    this.#held = undefined
    holding?.then(
      ({ client, server }) => server.release(client, isToEnd || this.#isOpen),
      () => undefined,
    )
  }
}

/** The last result header in a response with several results. A header is a result without fields. */
const lastHeaderOf = ({ rows, fields }: StatementResult): ResultSetHeader | undefined =>
  Array.isArray(fields)
    ? (rows as ResultSetHeader[])[fields.lastIndexOf(undefined)]
    : (rows as ResultSetHeader[]).at(-1)
