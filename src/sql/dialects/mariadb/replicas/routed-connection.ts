import type { EventEmitter } from 'node:events'
import type { PoolConnection } from 'mysql2'
import type { ServerConnection } from '../../../replicas/pooled-server.ts'
import { CheckedOutConnection, releasedError } from './checked-out-connection.ts'
import type { Driver } from './driver.ts'
import { isBroken, isReadOnly, type MariadbServers, mayCall } from './mariadb-servers.ts'
import { headerOf, type Statement, type StatementResult, send } from './statement.ts'

/** Bits of the status that the server sends. */
const IN_TRANSACTION = 1
const AUTOCOMMIT = 2

/** Where the statements of a connection go: each by what it does, or all to one kind of server. */
export type Route = 'by-statement' | 'primary' | 'replica'

/**
 * What a pool lends. It takes a connection when it has a statement to send, as libraries connect before they have one: a read borrows a replica for itself, and anything
 * else holds the primary until the connection is released, so that a transaction sees what it has done.
 */
export class RoutedConnection extends CheckedOutConnection {
  readonly #servers: MariadbServers
  readonly #route: Route
  #holding: Promise<ServerConnection<PoolConnection>> | undefined
  /** Settled when no read of this connection runs elsewhere: a later statement must not overtake it. */
  #reads: Promise<unknown> | undefined
  #isReleased = false
  /** Whether whoever gets the connection next would write into somebody else's transaction. */
  #isOpen = false

  constructor(servers: MariadbServers, route: Route, driver: Driver, config: unknown) {
    super(driver, config)
    this.#servers = servers
    this.#route = route
  }

  /** Rows that come one by one keep a connection busy for as long as they are read. */
  stream({ text }: Statement, command: EventEmitter): void {
    const { session } = this.#servers
    this.#hold().then(
      ({ client, report }) => {
        // Its answer does not pass here.
        if (!this.#servers.onlyReads(text))
          command.prependOnceListener('end', () => session.markInDoubt(report.system))
        // What this returns looks like a promise, and is none.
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
      // Nothing has happened yet. Behind a proxy a connection outlives the role of its server.
      this.#end(true)
      await this.#servers.pollNow()
      return this.#write(statement)
    }
  }

  /** Nothing when it turns out to write, so that replicas refuse it. */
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
      // It is done, whatever becomes of the question.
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

  /** Which change of the log the statement became, if it has committed one. */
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
    // Rows have no room for it: `insert … returning`, a procedure, several statements in one text.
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
