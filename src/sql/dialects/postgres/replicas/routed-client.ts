import { EventEmitter } from 'node:events'
import type { PoolClient, QueryConfig, QueryResult, Submittable } from 'pg'
import { DureError } from '../../../../foundation/errors.ts'
import type { ServerConnection } from '../../../replicas/pooled-server.ts'
import type { ExtraStatement } from '../pipeline.ts'
import { hasRow, isBroken, Moved, type PostgresServers, positionSql, READ_ONLY } from './postgres-servers.ts'
import { promiseOrCallback, readArguments, type Statement, send } from './statement.ts'

const COMMIT = /^\s*(commit|end)(\s+(work|transaction))?\s*;?\s*$/i
/** Nothing is written by these, unless another statement follows in the same text. */
const NON_WRITING = /^\s*(begin|start|set|rollback|abort)\b[^;]*;?\s*$/i
const OPENING = /^\s*(begin|start|set)\b/i
const CLOSING = /^\s*(rollback|abort)\b/i
const BEGIN: Statement = { text: 'begin', config: 'begin', values: undefined }
const ROLLBACK: Statement = { text: 'rollback', config: 'rollback', values: undefined }
const EVENTS = ['error', 'notification', 'notice', 'drain', 'end'] as const

/** Keeps statements from a shard that does not have any more what they are about. Its questions may change after `moved`. */
export interface OwnershipCheck {
  /** Asked after each read: no row means that it found too little. */
  readonly afterRead: ExtraStatement
  /** Asked in each transaction before its first statement: no row means that it must not write here. Undefined where nothing is written. */
  readonly beforeWrite: string | undefined
  /** Told when a transaction has passed `beforeWrite`. */
  readonly onEnter?: () => void
  /** Told of each read and its result. */
  readonly onRead?: (statement: Statement, result: QueryResult) => void
  /** Where it is now. */
  moved(): Promise<PostgresServers>
}

/** Reads where the rows are, however often that changes. */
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

/** Where the statements of a client go: each by what it does, or all to one kind of server. */
export type Route = 'by-statement' | 'primary' | 'replica'

/**
 * What a pool lends. It takes a connection when it has a statement to send, as libraries connect before they have one: a read borrows a replica for itself, and anything
 * else holds the primary until the client is released, so that a transaction sees what it has done.
 */
export class RoutedClient extends EventEmitter {
  #servers: PostgresServers
  readonly #route: Route
  readonly #ownership: OwnershipCheck | undefined
  /** What the transaction began with, until it has passed the guard. */
  #opening: Statement[] = []
  #holding: Promise<ServerConnection<PoolClient>> | undefined
  #held: PoolClient | undefined
  readonly #listeners = EVENTS.map((event) => [event, this.#forwarder(event)] as const)
  /** Settled when no read of this client runs elsewhere: a later statement must not overtake it. */
  #reads: Promise<unknown> | undefined
  #isReleased = false
  #afterStream: (() => void) | undefined
  /** Whether it may have written something whose place is not known to its session. */
  #hasWritten = false
  /** Whether a statement spoke of `synchronous_commit`, so that a commit may not wait for the disk. */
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

  /** As that of pg: the connection goes back to the pool, or is ended after an error. */
  release(error?: Error | boolean): void {
    if (this.#isReleased) {
      throw new Error('Release called on client which has already been released to the pool.')
    }
    this.#isReleased = true
    if (this.#hasWritten) this.#afterStream?.()
    this.#opening = []
    this.#releaseConnection(error)
  }

  /** As that of pg. */
  getTransactionStatus(): string {
    return this.#held?.getTransactionStatus() ?? 'I'
  }

  /** The backend process of the connection that this client holds. It is null until a statement has taken one, as `begin` does. */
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
      // Nothing has happened yet. Behind a proxy a connection outlives the role of its server.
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

  /** A statement of its own gets a transaction, so that the guard holds until it is committed. */
  async #runWithOwnershipCheck(ownership: OwnershipCheck, statement: Statement): Promise<QueryResult> {
    if (ownership.beforeWrite === undefined) {
      throw new DureError('invalid', 'this pool takes only what certainly reads: write by on(id), or by each')
    }
    if ((OPENING.test(statement.text) || CLOSING.test(statement.text)) && !NON_WRITING.test(statement.text)) {
      throw new DureError(
        'invalid',
        'on a shard, begin, set and rollback must stand alone: send what follows the semicolon by another query',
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

  /** Begins the transaction where its rows are. */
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
      // It is done, whatever becomes of the question.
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

  /** In one message with the question where the primary is then. */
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

  /** Cursors and streams keep a connection busy for as long as they are read. */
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
            'rows may move to another shard under a cursor or stream: use it in a transaction of on(id)',
          )
        }
        await this.#enter(this.#ownership, false)
      }
      const { session } = this.#servers
      const { client, report } = await this.#hold()
      this.#hasWritten = true
      // Its end is not told here. Until the client is released, its reads go to the same connection.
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
        // In an open transaction whoever gets it next would write into it, and nobody would commit.
        client.release(error || client.getTransactionStatus() !== 'I')
      },
      () => undefined,
    )
  }

  #forwarder(event: string): (...values: unknown[]) => void {
    return (...values) => {
      // Whatever runs on it fails by itself; without a listener this would end the process.
      if (event !== 'error' || this.listenerCount('error') > 0) this.emit(event, ...values)
    }
  }
}
