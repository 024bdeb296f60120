import type { Client } from 'pg'
import { codeOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { serverError } from '../copy/copy-session.ts'
import type { RunSql } from '../schema/migration.ts'
import type { Row } from '../server.ts'
import type { Host } from './host.ts'

const LOCK_NOT_AVAILABLE = '55P03'
/** The server must soon notice that the process or its machine has gone, and release the lock. */
const SETTINGS = `set statement_timeout = 0; set idle_in_transaction_session_timeout = 0;
  set tcp_keepalives_idle = 10; set tcp_keepalives_interval = 5; set tcp_keepalives_count = 3;
  do $check$ begin
    set client_connection_check_interval = 1000;
  exception when undefined_object or invalid_parameter_value then
    -- PostgreSQL 13 and Windows lack it, and notice when the running statement ends.
  end $check$`

/** A connection of its own, with a lock that excludes other moves and migrations of one store on that server. */
export class StoreSession implements AsyncDisposable {
  readonly host: Host
  readonly client: Client
  readonly #schema: string

  private constructor(host: Host, client: Client, schema: string) {
    this.host = host
    this.client = client
    this.#schema = schema
  }

  /** It throws the driver's errors, and `invalid` behind a pooler in transaction mode. */
  static async open(host: Host, schema: string): Promise<StoreSession> {
    const session = new StoreSession(host, await host.connectPlain(), schema)
    try {
      await session.#refusePooler()
      await session.run(SETTINGS)
      return session
    } catch (error) {
      await session[Symbol.asyncDispose]()
      throw error
    }
  }

  /** Errors: `not-acquired` after `waitMs`, of which 0 means no limit. */
  async lock(waitMs: number): Promise<void> {
    const text = `set local lock_timeout = ${waitMs}; select pg_advisory_lock(hashtextextended('dure move ${this.#schema}', 0))`
    await this.run(text).catch((cause: unknown) => {
      if (codeOf(cause) !== LOCK_NOT_AVAILABLE) throw cause
      const message = `another process is moving or migrating the store in the schema ${this.#schema}: wait for it, or stop it`
      throw new DureError('not-acquired', message, { retryable: true })
    })
  }

  /** Throws the driver's errors. Of several statements, which share a transaction, it returns no rows. */
  readonly run: RunSql = async (text, values = []) => (await this.client.query(text, [...values])).rows ?? []

  query(text: string, values?: readonly unknown[]): Promise<readonly Row[]> {
    return this.run(text, values).catch((cause: unknown) => {
      throw this.errorOf(cause)
    })
  }

  errorOf(cause: unknown): DureError {
    return serverError(`the server ${this.host.server}`, cause)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.client.end()
  }

  /** Such a pooler gives its most recently used session to the next client, and settings and locks would stay on it. */
  async #refusePooler(): Promise<void> {
    const pidOf = async (run: RunSql): Promise<number> =>
      Number((await run('select pg_backend_pid() as pid'))[0]!.pid)
    const pid = await pidOf(this.run)
    if (pid === (this.client as { readonly processID?: number }).processID) return
    const other = await this.host.connectPlain()
    const otherPid = await pidOf(async (text) => (await other.query(text)).rows).finally(() => other.end())
    if (otherPid !== pid && (await pidOf(this.run)) === pid) return
    const problem = `the server ${this.host.server} is reached through a pooler in transaction mode, but moves and migrations need a session`
    throw new DureError('invalid', `${problem}: use a direct URL for them`)
  }
}
