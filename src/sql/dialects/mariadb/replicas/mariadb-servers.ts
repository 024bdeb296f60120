import type { PoolConnection } from 'mysql2'
import { codeOf } from '../../../../foundation/error-details.ts'
import type { Run } from '../../../replicas/pooled-server.ts'
import type { Position } from '../../../replicas/position.ts'
import { ReplicatedServers } from '../../../replicas/replicated-servers.ts'
import { StatementCache } from '../../../replicas/statement-cache.ts'
import { explainErrantTransactions } from './errant-transactions.ts'
import type { MariadbServer } from './mariadb-server.ts'
import { isReadOnlyStatement } from './read-only-statement.ts'
import { rowsOf, type Statement, type StatementResult, send, sendWithCallback } from './statement.ts'

/** Error codes for a query that was killed, or that hit the server's or the caller's timeout. */
const CANCELLED = new Set([
  'ER_QUERY_INTERRUPTED',
  'ER_STATEMENT_TIMEOUT',
  'ER_QUERY_TIMEOUT',
  'PROTOCOL_SEQUENCE_TIMEOUT',
])
/** Error codes for a write on a read-only server or connection. */
const READ_ONLY = new Set(['ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION', 'ER_OPTION_PREVENTS_STATEMENT'])
/** Errors of the server that end the connection. */
const CONNECTION_ENDED_CODES = /^ER_(SERVER_SHUTDOWN|CONNECTION_KILLED|NORMAL_SHUTDOWN)$/
/**
 * Error codes that retrying cannot fix: a wrong user, password or database, or MySQL instead of MariaDB or the reverse.
 */
const PERMANENT_CODES = /^(ER_(ACCESS_DENIED|DBACCESS_DENIED|BAD_DB)|unsupported$)/

/** Matches a statement that changes the session's settings. Two-phase commit restores its own from a user variable. */
export const SESSION_SETTING = /(^|;|\*\/)\s*(use\s|set\s+(?!\s|transaction\b|statement\b|@\w|[^;]*@dure_))/i

export class MariadbServers extends ReplicatedServers<PoolConnection, MariadbServer> {
  readonly dialect = this.all[0]!.dialect
  /**
   * The connections on which `on(id)` has set `@dure_id` for a shard's write checks. The variable outlasts its
   * transaction. Other writers clear it, so that `on(id)` needs no round trip for that.
   */
  readonly marked = new WeakSet<PoolConnection>()
  readonly #readOnlyCache = new StatementCache(isReadOnlyStatement)
  #isConfigured = false
  #hasCheckedGrants = false

  /**
   * In a pool of one connection, the application can expect a setting to affect its later reads. They therefore go to
   * the primary until that connection is replaced.
   */
  recordStatement(text: string): void {
    const { pool } = this.all[this.table.primary ?? 0]!
    if (this.#isConfigured || Number(pool.config.connectionLimit) !== 1 || !SESSION_SETTING.test(text)) return
    this.#isConfigured = true
    pool.once('connection', () => {
      this.#isConfigured = false
    })
  }

  protected override get isPinnedToPrimary(): boolean {
    return this.#isConfigured
  }

  onlyReads(text: string): boolean {
    return this.#readOnlyCache.of(text)
  }

  /** Runs a read on a replica that has replayed the session's writes, or else on the primary. */
  query(statement: Statement): Promise<StatementResult> {
    if (mayCall(statement)) return this.#queryWithCall(statement)
    return this.read<StatementResult>({
      run: (connection, done) => sendWithCallback(connection, statement, done),
      mayWrite: () => false,
    })
  }

  /**
   * A stored function may have committed a write before its connection broke. The retry is therefore read-only, and if
   * it tries to write, the caller gets the error of the connection.
   */
  #queryWithCall(statement: Statement): Promise<StatementResult> {
    let interruption: unknown
    const run: Run<PoolConnection, StatementResult> = (connection, done) => {
      if (this.marked.has(connection))
        return void this.unmark(connection)
          .then(() => run(connection, done))
          .catch(done)
      if (interruption !== undefined)
        return void sendReadOnly(connection, statement).then((result) => done(undefined, result), done)
      sendWithCallback(connection, statement, (error, result) => {
        if (result === undefined && isBroken(error)) interruption = error
        done(error, result)
      })
    }
    return this.read({ run, mayWrite: () => true }).catch((error: unknown) => {
      throw isReadOnly(error) ? (interruption ?? error) : error
    })
  }

  async unmark(connection: PoolConnection): Promise<void> {
    await rowsOf(connection, 'set @dure_id = null')
    this.marked.delete(connection)
  }

  protected isBroken(error: unknown): boolean {
    return isBroken(error)
  }

  protected isFinal(error: unknown): boolean {
    return CANCELLED.has(codeOf(error)) || isReadOnly(error)
  }

  protected isPermanent(error: unknown): boolean {
    return PERMANENT_CODES.test(codeOf(error))
  }

  async positionOf(connection: PoolConnection): Promise<bigint> {
    return this.dialect.readPrimaryPosition((await rowsOf(connection, this.dialect.primaryPosition))[0]!)
  }

  protected describe({ at }: Position) {
    return { position: String(at) }
  }

  protected override explainDivergence(index: number): string | undefined {
    const [replica, primary] = [this.table.reportOf(index), this.table.primaryReport]
    // The report of an unreachable primary is stale, and the replica may already follow its successor.
    if (!replica?.gtids || !primary?.gtids || this.all[this.table.primary!]!.problem) return undefined
    return replica.isPrimary ? undefined : explainErrantTransactions(replica.gtids, primary.gtids)
  }

  /** Checks once whether a demoted primary would reject this user's writes, and whether the user can see a promotion. */
  protected async refreshMetadata(server: MariadbServer): Promise<void> {
    if (this.#hasCheckedGrants || this.all.length === 1 || server !== this.all[this.table.primary ?? -1])
      return
    const { privileges, remedy } = this.dialect.readOnlyBypass
    const risk = `a switchover that only sets read_only can leave acknowledged writes on the old primary. ${remedy}`
    try {
      // Unlike `information_schema`, this statement includes the privileges of active roles.
      const granted = (await server.probe.rows('show grants')).flatMap(
        (row) => /^GRANT (.+?) ON \*\.\* /.exec(String(Object.values(row)[0]))?.[1]?.split(/, ?/) ?? [],
      )
      const found = granted.find((privilege) => privileges.includes(privilege))
      if (found !== undefined) this.risks.set('read-only-bypassed', `the user has ${found}, so ${risk}`)
      const { privilege } = this.dialect.sources
      if (!granted.some((each) => [privilege, 'ALL PRIVILEGES', 'SUPER'].includes(each)))
        this.risks.set(
          'promotion-hidden',
          `the user cannot see whether a server replicates, so a process that starts after a failover may refuse the new primary. Grant ${privilege} on *.* to it`,
        )
    } catch (error) {
      if (isBroken(error)) throw error
      this.risks.set(
        'read-only-bypassed',
        `"show grants" failed with ${codeOf(error)}. If the user is an administrator, ${risk}`,
      )
    }
    this.#hasCheckedGrants = true
  }
}

async function sendReadOnly(connection: PoolConnection, statement: Statement): Promise<StatementResult> {
  await rowsOf(connection, 'start transaction read only')
  const result = await send(connection, statement).catch(async (error: unknown) => {
    // A broken connection is closed, and after a timeout a rollback would wait for the statement.
    if (!isBroken(error)) await rowsOf(connection, 'rollback')
    throw error
  })
  await rowsOf(connection, 'rollback')
  return result
}

/**
 * Whether the statement might call an SQL function. If so, even a `select` might write, because a stored function can
 * modify data.
 */
export const mayCall = ({ text }: Statement): boolean => text.includes('(')

export const isReadOnly = (error: unknown): boolean => READ_ONLY.has(codeOf(error))

/**
 * Whether an error has left the connection unusable. True for fatal, network and protocol errors, and when the server
 * ends the connection. False for ordinary SQL errors, and for errors that mysql2 raises before sending anything.
 */
export function isBroken(error: unknown): boolean {
  const { sqlState, fatal } = error as { readonly sqlState?: unknown; readonly fatal?: unknown }
  const code = codeOf(error)
  return (
    fatal === true ||
    CONNECTION_ENDED_CODES.test(code) ||
    (typeof sqlState !== 'string' && /^(E[A-Z]|PROTOCOL_)/.test(code))
  )
}
