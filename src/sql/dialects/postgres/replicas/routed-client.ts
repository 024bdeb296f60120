import { EventEmitter } from 'node:events'
import type { PoolClient, QueryConfig, QueryResult, Submittable } from 'pg'
import { DureError } from '../../../../foundation/errors.ts'
import type { ServerConnection } from '../../../replicas/pooled-server.ts'
import type { ExtraStatement } from '../pipeline.ts'
import { hasRow, isBroken, Moved, type PostgresServers, positionSql, READ_ONLY } from './postgres-servers.ts'
import { promiseOrCallback, readArguments, type Statement, send } from './statement.ts'

const COMMIT = /^\s*(commit|end)(\s+(work|transaction))?\s*;?\s*$/i
/** Matches a single transaction-control or `set` statement, which writes nothing. */
const NON_WRITING = /^\s*(begin|start|set|rollback|abort)\b[^;]*;?\s*$/i
const OPENING = /^\s*(begin|start|set)\b/i
const CLOSING = /^\s*(rollback|abort)\b/i
const BEGIN: Statement = { text: 'begin', config: 'begin', values: undefined }
const ROLLBACK: Statement = { text: 'rollback', config: 'rollback', values: undefined }
const EVENTS = ['error', 'notification', 'notice', 'drain', 'end'] as const

/**
 * The queries that verify that a shard still owns the rows a statement uses. They may change after `moved` is called.
 */
export interface OwnershipCheck {
  /** The query to run after each read. If it returns no row, rows have moved and the read may have missed some. */
  readonly afterRead: ExtraStatement
  /**
   * The query to run before the first statement of each transaction. If it returns no row, the transaction must not
   * write on this shard. Undefined for a read-only pool.
   */
  readonly beforeWrite: string | undefined
  /** Called when `beforeWrite` has confirmed that a transaction may write on this shard. */
  readonly onEnter?: () => void
  /** Called with each read and its result. */
  readonly onRead?: (statement: Statement, result: QueryResult) => void
  /** Called when an ownership check fails. Returns the servers of the shard that now owns the rows. */
  moved(): Promise<PostgresServers>
}

/** Runs a read on the shard that owns the rows, following them through any number of moves. */
export async function readWithOwnershipCheck(
  first: PostgresServers,
  ownership: OwnershipCheck,
  statement: Statement,
  onMove?: (servers: PostgresServers) => void,
): Promise<QueryResult> {
  for (let servers = first; ; ) {
    try {
      const result = await servers.query(statement, ownership.afterRead)
      ownership.onRead?.(statement, result)
      return result
    } catch (error) {
      if (!(error instanceof Moved)) throw error
      servers = await ownership.moved()
      onMove?.(servers)
    }
  }
}

/** Which server runs a client's statements: chosen for each statement, always the primary, or always a replica. */
export type Route = 'by-statement' | 'primary' | 'replica'

/**
 * The client that the read/write splitting pool hands out. It acquires real connections lazily, because the right
 * server depends on the statement. Each read borrows a replica connection. The first statement that is not a read
 * acquires a primary connection, which is then kept until `release`, so that a transaction sees its own writes.
 */
export class RoutedClient extends EventEmitter {
  #servers: PostgresServers
  readonly #route: Route
  readonly #ownership: OwnershipCheck | undefined
  /**
   * The statements that opened the transaction, such as `begin`. They are kept until the shard ownership check has
   * passed, so that they can be sent again to another shard.
   */
  #opening: Statement[] = []
  #holding: Promise<ServerConnection<PoolClient>> | undefined
  #held: PoolClient | undefined
  readonly #listeners = EVENTS.map((event) => [event, this.#forwarder(event)] as const)
  /** Settles when this client has no reads in flight, so that a later statement cannot overtake them. */
  #reads: Promise<unknown> | undefined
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
    if (typeof (config as Submittable | undefined)?.submit === 'function') {
      void this.#submit(config as Submittable)
      return config
    }
    const asked = readArguments(config as string | QueryConfig, values, callback)
    return promiseOrCallback(this.#run(asked.statement), asked.callback)
  }

  /** As in pg: returns the connection to the pool, or closes it if `error` is set. */
  release(error?: Error | boolean): void {
    if (this.#isReleased) {
      throw new Error('Release called on client which has already been released to the pool.')
    }
    this.#isReleased = true
    if (this.#hasWritten) this.#afterStream?.()
    this.#opening = []
    this.#releaseConnection(error)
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
    return (this.#held as { readonly processID?: number } | undefined)?.processID ?? null
  }

  escapeIdentifier(text: string): string {
    return this.#servers.all[0]!.driverClient.escapeIdentifier(text)
  }

  escapeLiteral(text: string): string {
    return this.#servers.all[0]!.driverClient.escapeLiteral(text)
  }

  async #run(statement: Statement): Promise<QueryResult> {
    if (this.#isReleased) throw new Error('Client was released to the pool and is not queryable')
    if (this.#holding === undefined && this.#route === 'by-statement') {
      if (this.#servers.classifier.isReadOnly(statement.text)) return this.#read(statement)
      if (this.#reads !== undefined) await this.#reads
    }
    if (this.#route === 'replica') return send((await this.#hold()).client, statement)
    if (COMMIT.test(statement.text) && (statement.values ?? []).length === 0) return this.#commit()
    if (this.#ownership !== undefined) return this.#runWithOwnershipCheck(this.#ownership, statement)
    const isFirst = this.#holding === undefined
    try {
      return await this.#write(statement)
    } catch (error) {
      if ((error as { readonly code?: unknown }).code !== READ_ONLY) throw error
      if (!isFirst) {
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

  #read(statement: Statement): Promise<QueryResult> {
    const result =
      this.#ownership === undefined
        ? this.#servers.query(statement)
        : readWithOwnershipCheck(
            this.#servers,
            this.#ownership,
            statement,
            (servers) => (this.#servers = servers),
          )
    const reads = Promise.allSettled([this.#reads, result]).then(() => {
      if (this.#reads === reads) this.#reads = undefined
    })
    this.#reads = reads
    return result
  }

  /** Wraps a single statement in a transaction, so that its rows cannot move to another shard until it commits. */
  async #runWithOwnershipCheck(ownership: OwnershipCheck, statement: Statement): Promise<QueryResult> {
    if (ownership.beforeWrite === undefined) {
      throw new DureError(
        'invalid',
        'this pool accepts only read-only statements: write through on(id) or each',
      )
    }
    if ((OPENING.test(statement.text) || CLOSING.test(statement.text)) && !NON_WRITING.test(statement.text)) {
      throw new DureError(
        'invalid',
        'on a shard, begin, set and rollback must stand alone: send what follows the semicolon as a separate query',
      )
    }
    if (OPENING.test(statement.text)) {
      this.#opening.push(statement)
      return this.#write(statement)
    }
    const isSingleStatement = this.getTransactionStatus() === 'I'
    if (CLOSING.test(statement.text)) this.#opening = []
    else if (isSingleStatement || this.#opening.length > 0) await this.#enter(ownership, isSingleStatement)
    if (!isSingleStatement) return this.#write(statement)
    try {
      const result = await this.#write(statement)
      await this.#commit()
      return result
    } catch (error) {
      if (this.getTransactionStatus() !== 'I') await this.#write(ROLLBACK).catch(() => undefined)
      throw error
    }
  }

  /** Starts the transaction on the shard that owns its rows. */
  async #enter(ownership: OwnershipCheck, isToBegin: boolean): Promise<void> {
    const { client } = await this.#hold()
    let isHere = await hasRow(client, `${isToBegin ? 'begin; ' : ''}${ownership.beforeWrite}`)
    if (isToBegin) this.#opening.push(BEGIN)
    while (!isHere) {
      await send((await this.#hold()).client, ROLLBACK)
      this.#releaseConnection(undefined)
      this.#servers = await ownership.moved()
      const { client } = await this.#hold()
      for (const statement of this.#opening) await send(client, statement)
      isHere = await hasRow(client, ownership.beforeWrite!)
    }
    ownership.onEnter?.()
    this.#opening = []
  }

  async #write(statement: Statement): Promise<QueryResult> {
    const { session } = this.#servers
    const { client, report } = await this.#hold()
    this.#servers.recordStatement(client, statement.text)
    this.#isAsync ||= /synchronous_commit/i.test(statement.text)
    this.#hasWritten ||= !NON_WRITING.test(statement.text)
    try {
      const result = await send(client, statement)
      if (!this.#hasWritten || client.getTransactionStatus() !== 'I') return result
      // Record the write's WAL position, for read-your-writes. If querying it fails, do not throw, because the write
      // has succeeded. Send the session's next read to the primary instead.
      await this.#servers.positionOf(client, this.#isAsync).then(
        (at) => this.#servers.recordWrite(report, session, at),
        () => session.markInDoubt(report.system),
      )
      this.#hasWritten = false
      return result
    } catch (error) {
      if (isBroken(error)) session.markInDoubt(report.system)
      throw error
    }
  }

  /** Commits and queries the primary's WAL position in one round trip. */
  async #commit(): Promise<QueryResult> {
    const { session } = this.#servers
    const { client, report } = await this.#hold()
    try {
      if (report.hidesPosition) return await client.query('commit')
      const results = await client.query(`commit; ${positionSql(this.#isAsync)}`)
      const [committed, position] = results as unknown as [QueryResult, QueryResult]
      this.#servers.recordWrite(report, session, BigInt(position.rows[0].at))
      this.#hasWritten = false
      return committed
    } catch (error) {
      if (isBroken(error)) session.markInDoubt(report.system)
      throw error
    }
  }

  /**
   * Runs a cursor or a stream. It occupies a real connection until all rows are read, so that connection is kept until
   * `release`, instead of being borrowed for one statement.
   */
  async #submit(
    query: Submittable & { handleError?(error: unknown, connection: unknown): void },
  ): Promise<void> {
    try {
      if (
        this.#ownership !== undefined &&
        (this.getTransactionStatus() === 'I' || this.#opening.length > 0)
      ) {
        if (this.#ownership.beforeWrite === undefined || this.getTransactionStatus() === 'I') {
          throw new DureError(
            'invalid',
            'rows may move to another shard while a cursor or stream reads them: use it inside a transaction of on(id)',
          )
        }
        await this.#enter(this.#ownership, false)
      }
      const { session } = this.#servers
      const { client, report } = await this.#hold()
      this.#hasWritten = true
      // A stream might write, but its WAL position cannot be recorded, because this class does not see when it ends. To
      // preserve read-your-writes, send the session's first read after `release` to the primary. Before `release`, this
      // client's reads use the stream's connection anyway.
      if (this.#route !== 'replica') this.#afterStream = () => session.markInDoubt(report.system)
      client.query(query)
    } catch (error) {
      query.handleError?.(error, undefined)
    }
  }

  #hold(): Promise<ServerConnection<PoolClient>> {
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
