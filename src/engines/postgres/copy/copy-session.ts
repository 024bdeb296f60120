import type { Client } from 'pg'
import { withoutSecrets } from '../../../drivers/postgres/postgres-url.ts'
import { isTransactionAborted, isUserError } from '../../../drivers/postgres/server-errors.ts'
import { DureError, type Outcome } from '../../../foundation/errors.ts'
import type { StoreRecord } from '../../../ports/key-value/store-records.ts'
import { versionFromNumber } from '../../../ports/key-value/version.ts'
import { durableCommitsSql } from '../durability.ts'
import { checkOptions } from '../options.ts'
import { openServers, type Row, type Server } from '../server.ts'

const PAGE_ROWS = 2_000
const PAGE_BYTES = 4 << 20
/**
 * The session settings for copying a store. Timeouts are off, because a copy can take long, and the source's
 * transaction is idle while the target is written. The planner is forced to use indexes: a table that was just filled
 * has no statistics, so PostgreSQL would otherwise sort the whole table for each page.
 */
const SETTINGS = `set statement_timeout = 0; set idle_in_transaction_session_timeout = 0;
  set enable_seqscan = off; set enable_bitmapscan = off; set enable_sort = off; set jit = off; select ${durableCommitsSql(false)}`

export interface SchemaAddress {
  readonly url: string
  readonly schema: string
}

/** A dedicated connection to the primary. Unlike `Connections`, it neither sets up the schema nor retries. */
export class CopySession {
  readonly #client: Client
  readonly #servers: readonly Server[]
  /** The schema as a quoted identifier. */
  readonly schema: string
  /** The server's name for messages, without the password. */
  readonly name: string

  private constructor(client: Client, servers: readonly Server[], { url, schema }: SchemaAddress) {
    this.#client = client
    this.#servers = servers
    this.schema = `"${schema}"`
    this.name = `the schema ${schema} of ${withoutSecrets(url)}`
  }

  static async open(address: SchemaAddress): Promise<CopySession> {
    checkOptions(address)
    const servers = await openServers(address)
    let cause: unknown
    for (const server of servers) {
      let client: Client | undefined
      try {
        client = await server.connect()
        // Ignore connection errors here, so that they do not crash the process. The next statement reports them.
        client.on('error', () => {})
        await client.query(SETTINGS)
        const { rows } = await client.query('select pg_is_in_recovery() as is_replica')
        if (!rows[0].is_replica) return new CopySession(client, servers, address)
        cause = new Error('this server is a replica: name the primary')
      } catch (error) {
        cause = error
      }
      await client?.end()
    }
    await Promise.all(servers.map((server) => server.close()))
    throw serverError(withoutSecrets(address.url), cause)
  }

  /**
   * Runs a statement and returns its rows. Errors of the driver are thrown untranslated, so they keep their SQLSTATE.
   */
  readonly run = async (text: string, values: readonly unknown[] = []): Promise<readonly Row[]> =>
    (await this.#client.query(text, [...values])).rows

  query(text: string, values?: readonly unknown[]): Promise<readonly Row[]> {
    return this.run(text, values).catch((cause: unknown) => {
      throw serverError(this.name, cause, isTransactionAborted(cause) ? 'failed' : 'unknown')
    })
  }

  /** Runs `select`, which must return one number. */
  async number(select: string, values?: readonly unknown[]): Promise<number> {
    const [row] = await this.query(`select (${select}) as number`, values)
    return Number(row!.number)
  }

  async hasTable(name: string): Promise<boolean> {
    return (await this.number('select count(to_regclass($1))', [`${this.schema}.${name}`])) > 0
  }

  /**
   * Counts the rows of a table that meet `condition`. Returns 0 if the table is missing, as in a target of an older format.
   */
  async count(table: string, condition = 'true'): Promise<number> {
    if (!(await this.hasTable(table))) return 0
    return this.number(`select count(*) from ${this.schema}.${table} where ${condition}`)
  }

  /**
   * Yields the store's records in pages of bounded size: first the sequence counters, then the rows that meet the SQL
   * `condition` and are not attached to a lease.
   */
  async *records(condition: string): AsyncGenerator<StoreRecord[]> {
    for await (const rows of this.#pages('sequence', 'key, last', '0', 'true'))
      yield rows.map(({ key, last }) => ({ kind: 'sequence', key: key as Uint8Array, last: Number(last) }))
    const columns = `key, value, version, ceil(1000 * extract(epoch from due - now()))::float8 as ttl_ms`
    for await (const rows of this.#pages(
      'entry',
      columns,
      'length(value)',
      `lease is null and ${condition}`,
    )) {
      yield rows.map(({ key, value, version, ttl_ms: ttlMs }) => ({
        kind: 'row',
        key: key as Uint8Array,
        value: value as Uint8Array,
        version: versionFromNumber(Number(version)),
        ttlMs: ttlMs === null ? undefined : Math.max(1, ttlMs as number),
      }))
    }
  }

  async *#pages(table: string, columns: string, size: string, where: string): AsyncGenerator<readonly Row[]> {
    const text = `select ${columns} from (
        select *, sum(${size}) over (order by key) - ${size} as bytes_before
        from (select * from ${this.schema}.${table} where key > $1 and ${where} order by key limit ${PAGE_ROWS}) as page
      ) as summed where bytes_before < ${PAGE_BYTES} order by key`
    for (let after: unknown = Buffer.alloc(0); ;) {
      const rows = await this.query(text, [after])
      if (rows.length === 0) return
      yield rows
      after = rows.at(-1)!.key
    }
  }

  async close(): Promise<void> {
    await this.#client.end()
    await Promise.all(this.#servers.map((server) => server.close()))
  }
}

export function serverError(name: string, cause: unknown, outcome: Outcome = 'failed'): DureError {
  if (cause instanceof DureError) return cause
  const { message, code } = cause as NodeJS.ErrnoException
  return new DureError(isUserError(cause) ? 'invalid' : 'unavailable', `${name}: ${message || code}`, {
    cause,
    outcome,
  })
}
