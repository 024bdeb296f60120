import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from 'pg'
import { DureError } from '../../../foundation/errors.ts'
import { aborted, Call } from '../../core/call.ts'
import { serverError } from '../copy/copy-session.ts'
import { durableCommitsSql } from '../durability.ts'
import type { RunSql } from '../schema/migration.ts'
import type { Row } from '../server.ts'
import type { Host } from './host.ts'

const LOCK_POLL_MS = 100
const END_MS = 1_000
const NOTIFICATION_QUEUE_FULL = '54000'
/** How often the process ids are compared instead, while the server accepts no notification. */
const PID_ROUNDS = 50
const NOTIFICATION_MS = 5_000
/** How long a migration waits for a move or another migration, and a move for a migration. */
export const TURN_MS = 600_000
/**
 * A move takes long, and each step relies on the commits before it. If the process or its machine has gone, the server must soon
 * notice, and release its locks.
 */
export const SESSION_SETTINGS = `select ${durableCommitsSql(false)};
  select set_config(name, '0', false) from pg_settings
    where name in ('statement_timeout', 'idle_in_transaction_session_timeout', 'idle_session_timeout', 'transaction_timeout');
  set tcp_keepalives_idle = 10; set tcp_keepalives_interval = 5; set tcp_keepalives_count = 3;
  do $check$ begin
    set client_connection_check_interval = 1000;
  exception when undefined_object or invalid_parameter_value then
    -- PostgreSQL 13 and Windows lack it, and notice when the running statement ends.
  end $check$`

export interface LockOptions {
  readonly signal?: AbortSignal | undefined
  readonly onMigration?: () => void
}

/** Moves and migrations hold the lock `move`. A migration also holds `migrate`, which tells a mover that waiting is worthwhile. */
export const storeLockSql = (kind: 'move' | 'migrate', schema: string): string =>
  `hashtextextended('dure ${kind} ${schema}', 0)`

/** A query that returns a row if a session holds the lock. */
export const holderSql = (lockSql: string): string => `select pid from pg_locks
  where locktype = 'advisory' and granted and (classid::bigint << 32 | objid::bigint) = ${lockSql}
    and database = (select oid from pg_database where datname = current_database())`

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
      await session.run(SESSION_SETTINGS)
      return session
    } catch (error) {
      await session[Symbol.asyncDispose]()
      throw error
    }
  }

  /**
   * It polls, because a waiting statement would deadlock with the holder's CREATE INDEX CONCURRENTLY. With `onMigration`, it
   * waits for a migration beyond `waitMs`. Errors: `not-acquired`.
   */
  async lock(waitMs: number, { signal, onMigration }: LockOptions = {}): Promise<void> {
    const text = `select where pg_try_advisory_lock(${storeLockSql('move', this.#schema)})`
    const migrations = holderSql(storeLockSql('migrate', this.#schema))
    const startMs = performance.now()
    let migratedMs = startMs
    for (; (await this.run(text)).length === 0; await sleep(LOCK_POLL_MS)) {
      if (signal?.aborted) throw aborted(signal)
      if (onMigration !== undefined && (await this.run(migrations)).length > 0) {
        if (migratedMs === startMs) onMigration()
        migratedMs = performance.now()
      }
      if (performance.now() < Math.min(migratedMs + waitMs, startMs + TURN_MS)) continue
      const message = `another process is moving or migrating the store in the schema ${this.#schema}: wait for it, or stop it`
      throw new DureError('not-acquired', message, { retryable: true })
    }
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

  /** Fails the running statement, without waiting for the server. */
  sever(): void {
    this.client.connection.stream.destroy()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await new Call(END_MS).waitForShared(this.client.end())
    this.sever()
  }

  /** Such a pooler gives the session to other clients between statements, and settings and locks would stay on it. */
  async #refusePooler(): Promise<void> {
    const pid = await pidOf(this.client)
    if (pid === (this.client as { readonly processID?: number }).processID) return
    const other = await this.host.connectPlain()
    try {
      // Process ids expose an idle pooler at once, but a busy one passes that test by chance.
      const isUnshared = async (): Promise<boolean> =>
        (await pidOf(other)) !== pid && (await pidOf(this.client)) === pid
      const passesAgain = async (error: unknown): Promise<boolean> => {
        if ((error as { readonly code?: string }).code !== NOTIFICATION_QUEUE_FULL) throw error
        for (let round = 0; round < PID_ROUNDS; round++) if (!(await isUnshared())) return false
        return true
      }
      const isOwn = (await isUnshared()) && (await isNotifiedWhileIdle(this.client, other).catch(passesAgain))
      if (isOwn && (await isUnshared())) return
    } finally {
      await other.end()
    }
    const problem = `the server ${this.host.server} is reached through a pooler in transaction mode, but moves and migrations need a session`
    throw new DureError('invalid', `${problem}: use a direct URL for them`)
  }
}

const pidOf = async (client: Client): Promise<number> =>
  Number((await client.query('select pg_backend_pid() as pid')).rows[0].pid)

/** A notification reaches an idle client only if the session is still its own. */
async function isNotifiedWhileIdle(client: Client, other: Client): Promise<boolean> {
  const channel = `"dure ${randomUUID()}"`
  await client.query(`listen ${channel}`)
  const notified = Promise.all([once(client, 'notification'), other.query(`notify ${channel}`)])
  const ended = await new Call(NOTIFICATION_MS).waitForShared(notified)
  if (ended !== undefined && 'error' in ended) throw ended.error
  return ended !== undefined
}
