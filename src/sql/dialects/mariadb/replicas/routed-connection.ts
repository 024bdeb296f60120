import type { EventEmitter } from 'node:events'
import type { PoolConnection } from 'mysql2'
import type { ServerConnection } from '../../../replicas/pooled-server.ts'
import { CheckedOutConnection, releasedError } from './checked-out-connection.ts'
import type { Driver } from './driver.ts'
import { isBroken, isReadOnly, type MariadbServers, mayCall } from './mariadb-servers.ts'
import { headerOf, rowsOf, type Statement, type StatementResult, send } from './statement.ts'

/** The bits of MariaDB's server status flags that mean "in a transaction" and "autocommit is on". */
const IN_TRANSACTION = 1
const AUTOCOMMIT = 2
/**
 * Matches a `set` statement that may stop the server from reporting each write's GTID, which read-your-writes needs.
 */
const SETS_TRACKING = /(^|;|\*\/)\s*set\s[^;]*session_track_/i

/** Which server runs a connection's statements: chosen for each statement, always the primary, or always a replica. */
export type Route = 'by-statement' | 'primary' | 'replica'

/**
 * The connection that the read/write splitting pool hands out. It acquires real connections lazily, because the right
 * server depends on the statement. Each read borrows a replica connection. The first statement that is not a read
 * acquires a primary connection, which is then kept until `release`, so that a transaction sees its own writes.
 */
export class RoutedConnection extends CheckedOutConnection {
  readonly #servers: MariadbServers
  readonly #route: Route
  #holding: Promise<ServerConnection<PoolConnection>> | undefined
  /** Settles when this connection has no reads in flight, so that a later statement cannot overtake them. */
  #reads: Promise<unknown> | undefined
  #isReleased = false
  /**
   * Whether a transaction might be open. If so, returning the connection to the pool would pass it to the next user.
   */
  #isOpen = false

  constructor(servers: MariadbServers, route: Route, driver: Driver, config: unknown) {
    super(driver, config)
    this.#servers = servers
    this.#route = route
  }

  /**
   * Runs a streaming query. A stream occupies a real connection until all rows are read, so that connection is kept
   * until `release`, instead of being borrowed for one statement.
   */
  stream({ text }: Statement, command: EventEmitter): void {
    const { session } = this.#servers
    this.#hold().then(
      ({ client, report }) => {
        // This class never sees the response to a streamed write, so it cannot record the write's GTID. Send the
        // session's next read to the primary instead.
        if (!this.#servers.onlyReads(text))
          command.prependOnceListener('end', () => session.markInDoubt(report.system))
        // Do not return the result of `query`: it has a `then` method but is not a promise.
        client.query(command as never)
      },
      (error) => command.emit('error', error),
    )
  }

  async run(statement: Statement): Promise<StatementResult> {
    if (this.#isReleased) throw releasedError()
    if (this.#holding === undefined && this.#route === 'by-statement') {
      if (this.#servers.onlyReads(statement.text)) {
        const response = await this.#read(statement)
        if (response !== undefined) return response
      }
      if (this.#reads !== undefined) await this.#reads
    }
    if (this.#route === 'replica') return send((await this.#hold()).client, statement)
    const isFirst = this.#holding === undefined
    try {
      return await this.#write(statement)
    } catch (error) {
      if (!isReadOnly(error)) throw error
      if (!isFirst) {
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

  /** Runs a read-only statement. Returns undefined if the replica rejects it as a write. */
  #read(statement: Statement): Promise<StatementResult | undefined> {
    const result = this.#servers.query(statement).catch((error: unknown) => {
      if (isReadOnly(error)) return undefined
      throw error
    })
    const reads = Promise.allSettled([this.#reads, result]).then(() => {
      if (this.#reads === reads) this.#reads = undefined
    })
    this.#reads = reads
    return result
  }

  async #write(statement: Statement): Promise<StatementResult> {
    const { session } = this.#servers
    const { client, report } = await this.#hold()
    try {
      const response = await send(client, statement)
      if (SETS_TRACKING.test(statement.text)) await rowsOf(client, this.#servers.dialect.track)
      // Do not fail the write if its log position cannot be queried, because the write has succeeded. Send the
      // session's next read to the primary instead.
      const at = await this.#writtenAt(client, statement, response).catch(() =>
        session.markInDoubt(report.system),
      )
      if (at !== undefined) this.#servers.recordWrite(report, session, at)
      return response
    } catch (error) {
      if (isBroken(error)) session.markInDoubt(report.system)
      throw error
    }
  }

  /** The log position of the statement's commit, if it committed anything. */
  async #writtenAt(
    client: PoolConnection,
    statement: Statement,
    response: StatementResult,
  ): Promise<bigint | undefined> {
    const header = headerOf(response)
    if (header !== undefined) {
      const status = header.serverStatus
      this.#isOpen = (status & IN_TRANSACTION) !== 0 || (status & AUTOCOMMIT) === 0
      const at = this.#servers.dialect.positionAfter(header)
      return at === 'ask' ? this.#servers.positionOf(client) : at
    }
    // A response with rows carries no GTID, so query the position if the statement may have committed a write. Examples
    // are `insert … returning`, a procedure call, and several statements in one string.
    if (this.#isOpen || (this.#servers.onlyReads(statement.text) && !mayCall(statement))) return undefined
    return this.#servers.positionOf(client)
  }

  #hold(): Promise<ServerConnection<PoolConnection>> {
    this.#holding ??= this.#connect()
    return this.#holding
  }

  async #connect(): Promise<ServerConnection<PoolConnection>> {
    try {
      return await (this.#route === 'replica'
        ? this.#servers.connectReplica()
        : this.#servers.connectPrimary())
    } catch (error) {
      this.#holding = undefined
      throw error
    }
  }

  protected checkIn(isToEnd: boolean): void {
    if (this.#isReleased) return
    this.#isReleased = true
    this.#end(isToEnd)
  }

  #end(isToEnd: boolean): void {
    const holding = this.#holding
    this.#holding = undefined
    holding?.then(
      ({ client, server }) => server.release(client, isToEnd || this.#isOpen),
      () => undefined,
    )
  }
}
