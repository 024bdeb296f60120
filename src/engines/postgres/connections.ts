import type { Client, Pool } from 'pg'
import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Guarantees } from '../../ports/key-value/guarantees.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import {
  isConnectionRejected,
  isTransientServerError,
  isUserError,
} from '../../sql/dialects/postgres/server-errors.ts'
import type { Call } from '../core/call.ts'
import { DURABILITY_COLUMNS, durabilityOf } from './durability.ts'
import { FORMAT, REVISION, schemaSql } from './schema/schema-sql.ts'

const CONNECTIONS_MAX = 10
const CONNECT_MS = 2_000
const PREPARE_MS = 30_000
const RETRY_BACKOFF: Backoff = { firstMs: 50, maxMs: 500 }

type Row = Readonly<Record<string, unknown>>

interface Query {
  readonly text: string
  readonly values?: readonly unknown[]
  /** Whether it may have changed something when there is no answer. */
  readonly hasEffect?: boolean
}

interface Server {
  readonly pool: Pool
  readonly newClient: () => Client
}

/** The primary, through restarts and failovers: a query is tried again for as long as its call has time. */
export class Connections {
  readonly #servers: readonly Server[]
  /** Counts failures: the server in turn is taken for the primary until it fails. */
  #failures = 0
  /** By the settings of the primary, once it has answered. */
  durability: Guarantees['durability'] = 'synced'
  /** Quoted. */
  readonly schema: string
  readonly #name: string
  #isReady: Promise<void> | undefined

  private constructor(servers: readonly Server[], schema: string) {
    this.#servers = servers
    this.#name = schema
    this.schema = `"${schema}"`
  }

  static async open(urls: readonly string[], schema: string): Promise<Connections> {
    const { default: pg } = await import('pg').catch((cause: unknown) => {
      throw new DureError('unsupported', 'the engine for PostgreSQL needs the package pg: npm install pg', {
        cause,
      })
    })
    const servers = urls.map((connectionString) => {
      const settings = {
        connectionString,
        connectionTimeoutMillis: CONNECT_MS,
        application_name: 'dure',
        keepAlive: true,
      }
      const pool = new pg.Pool({ ...settings, max: CONNECTIONS_MAX, allowExitOnIdle: true })
      // An idle connection that breaks is replaced; without a listener it would end the process.
      pool.on('error', () => undefined)
      return { pool, newClient: () => new pg.Client(settings) }
    })
    return new Connections(servers, schema)
  }

  get #server(): Server {
    return this.#servers[this.#failures % this.#servers.length]!
  }

  /** What is told by `notify`. */
  get channel(): string {
    return this.#name
  }

  async query(call: Call, query: Query, tx?: SqlTransaction): Promise<readonly Row[]> {
    await this.#attempt(call, false, () => this.#prepare())
    if (tx !== undefined) return this.#queryInTransaction(call, query, tx)
    return this.#attempt(call, query.hasEffect ?? false, () => this.#send(query, call.remainingMs))
  }

  /** A connection of its own: for what takes long, and for notifications. The caller ends it. */
  async connect(call: Call): Promise<Client> {
    await this.#attempt(call, false, () => this.#prepare())
    return this.#attempt(call, false, async () => {
      const client = this.#server.newClient()
      client.on('error', () => undefined)
      await client.connect()
      return client
    })
  }

  async close(): Promise<void> {
    await Promise.all(this.#servers.map(({ pool }) => pool.end()))
  }

  /** An error ends the transaction that the caller has opened, so nothing is tried again. */
  async #queryInTransaction(
    call: Call,
    { text, values = [], hasEffect = false }: Query,
    tx: SqlTransaction,
  ): Promise<readonly Row[]> {
    // Without an answer it is a part of the transaction all the same, if the caller goes on to commit.
    call.isOutcomeUnknown = hasEffect
    const ended = await call.waitForShared(tx.query(text, [...values]))
    if (ended === undefined) throw call.timeoutError()
    call.isOutcomeUnknown = false
    if ('value' in ended) return ended.value.rows
    const message = ended.error instanceof Error ? ended.error.message : String(ended.error)
    throw call.error('unavailable', `PostgreSQL, in your transaction: ${message}`, { cause: ended.error })
  }

  async #send({ text, values = [] }: Query, timeoutMs: number): Promise<readonly Row[]> {
    // The type lacks it, the client has it.
    const config = { text, values: [...values], query_timeout: Math.max(1, Math.ceil(timeoutMs)) }
    return (await this.#server.pool.query<Row>(config)).rows
  }

  async #attempt<Value>(call: Call, hasEffect: boolean, attempt: () => Promise<Value>): Promise<Value> {
    const refusing = new Set<number>()
    for (let retry = 0; ; retry++) {
      if (call.remainingMs <= 0) throw call.timeoutError()
      const [failures, beganMs] = [this.#failures, performance.now()]
      const ended = await call.waitForShared(attempt())
      if (ended === undefined) {
        if (performance.now() - beganMs >= CONNECT_MS) this.#failOver(failures)
        call.isOutcomeUnknown ||= hasEffect
        throw call.timeoutError()
      }
      if ('value' in ended) return ended.value
      const { error } = ended
      const message = error instanceof Error ? error.message : String(error)
      const { length } = this.#servers
      const hasOthers = isConnectionRejected(error) && refusing.add(failures % length).size < length
      if (!isTransientServerError(error) && !hasOthers) {
        const code = isUserError(error) ? 'invalid' : 'unavailable'
        throw error instanceof DureError
          ? error
          : call.error(code, `PostgreSQL: ${message}`, { cause: error })
      }
      // A wrong password on the primary tells more than that the others are replicas.
      if (hasOthers || refusing.size === 0) call.problem = `PostgreSQL: ${message}`
      call.isOutcomeUnknown ||= hasEffect
      this.#failOver(failures)
      await call.pause(backoffMs(RETRY_BACKOFF, retry) / length)
    }
  }

  /** Many calls fail together, and only the first one turns. An address may lead to another server now, so its settings are read again. */
  #failOver(failuresBefore: number): void {
    if (failuresBefore !== this.#failures) return
    this.#failures++
    this.#isReady = undefined
  }

  #prepare(): Promise<void> {
    this.#isReady ??= this.#createSchema().catch((error: unknown) => {
      this.#isReady = undefined
      throw error
    })
    return this.#isReady
  }

  async #createSchema(): Promise<void> {
    const { schema } = this
    const text = `select coalesce(obj_description(to_regprocedure($1), 'pg_proc'), '1')::int as revision, to_regclass($2) as state`
    const values = [`${schema}.commit(uuid, bigint, jsonb)`, `${schema}.state`]
    const [there] = await this.#send({ text, values }, PREPARE_MS)
    if (there?.state === null || Number(there?.revision) < REVISION) {
      // Statements of one text are one transaction.
      const lock = `select pg_advisory_xact_lock(hashtextextended('dure ${this.#name}', 0));`
      await this.#send(
        {
          text: `set transaction isolation level read committed; ${lock}${schemaSql(schema, `'${this.#name}'`)}`,
        },
        PREPARE_MS,
      )
    }
    const [state] = await this.#send(
      { text: `select format, ${DURABILITY_COLUMNS} from ${schema}.state where ${schema}.leads()` },
      PREPARE_MS,
    )
    if (state?.format !== FORMAT) {
      const message = `the schema ${schema} has format ${String(state?.format)}, and this release knows ${FORMAT}: use a newer one`
      throw new DureError('data-directory', message)
    }
    this.durability = durabilityOf(state, this.#servers.length - 1)
  }
}
