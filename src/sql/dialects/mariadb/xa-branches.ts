import type { ConnectionOptions, Pool, PoolConnection, ResultSetHeader, RowDataPacket } from 'mysql2/promise'
import { routedAddresses } from '../../../drivers/routed-addresses.ts'
import { codeOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { SqlTransaction } from '../../../ports/key-value/sql-transaction.ts'
import type { SqlBranch, SqlBranches } from '../../../ports/sql/sql-database.ts'
import { HeldConnections } from '../held-connections.ts'
import { refuseInnerCommit } from '../inner-commit.ts'
import { pooledOrSpare } from '../pooled-or-spare.ts'
import type { Flavor } from './flavor.ts'
import { wordsOf } from './replicas/read-only-statement.ts'
import { spareConnection } from './spare-connection.ts'
import { QUERY_TIMEOUT_MS, runSql, XaServer } from './xa-server.ts'
import { withBoundedStatements } from './xa-statements.ts'

/**
 * The error code for an unknown XA transaction ID. MariaDB also returns it for a prepared transaction whose original
 * connection is still open, because only that connection may then commit or roll back. So does MySQL if
 * `xa_detach_on_prepare` is off.
 */
const NOT_KNOWN = 'ER_XAER_NOTA'
/**
 * The error that MariaDB returns when a prepared XA transaction wrote nothing and is committed from another connection.
 * It is harmless: the transaction has ended.
 */
const ONLY_READ = 'ER_XA_RBROLLBACK'

/** The error codes for preparing an XA transaction after a deadlock, when it can only be rolled back. */
const ENDED = /^ER_(XAER_RMFAIL|XA_RBDEADLOCK)$/

/** A lock wait timeout of 10 seconds. It breaks deadlocks that span two databases, which neither server can detect. */
const LOCK_WAIT = 'session innodb_lock_wait_timeout = 10'

/**
 * Containers can have equal host names, ports and server ids. The high bits of `uuid_short()` are the server's start
 * time. MariaDB's `server_uid`, which older releases lack, is derived from its network card. MySQL has `server_uuid`.
 */
const IDENTITY_SQL = `select concat_ws('/', @@hostname, @@port, @@server_id) as host, concat_ws('/', uuid_short() >> 24
  /*M! , (select variable_value from information_schema.global_variables where variable_name = 'server_uid') */
  /*!80000 , @@server_uuid */) as run`

function addressOf({ pool }: Pool): string {
  const { socketPath, host, port } = (pool.config as { readonly connectionConfig: ConnectionOptions })
    .connectionConfig
  return routedAddresses.get(pool) ?? socketPath ?? `${host}:${port}`
}

/** Sets the lock timeout once per connection instead of per transaction. Only for a pool that Dure owns. */
export function setLockWaitTimeout(pool: Pool): Pool {
  // Ignore a failure of this statement. If the connection is broken, the next statement on it reports an error.
  pool.pool.on('connection', (connection) => connection.query(`set ${LOCK_WAIT}`, () => undefined))
  return pool
}

/**
 * Two-phase commit with `XA` statements. Transaction IDs must be safe to put in SQL unescaped, and have at
 * most 64 characters. If the application also uses the pool (`isShared`), session settings are restored before a
 * connection is released.
 */
export function xaBranches(pool: () => Promise<Pool>, isShared: boolean, expected: Flavor): SqlBranches {
  const held = new HeldConnections<PoolConnection>((connection) => connection.destroy())
  const server = new XaServer(expected)

  const withConnection = async <Result>(
    run: (connection: PoolConnection) => Promise<Result>,
  ): Promise<Result> => {
    const from = await pool()
    const connection = await pooledOrSpare(from.getConnection(), () => spareConnection(from)).catch(
      server.rethrow,
    )
    try {
      await server.detect(connection)
      const result = await run(connection)
      connection.release()
      return result
    } catch (error) {
      connection.destroy()
      return server.rethrow(error)
    }
  }

  /**
   * Releases a connection. If the application shares the pool, its session settings are first restored in the
   * background.
   */
  const releaseConnection = (connection: PoolConnection): void => {
    if (!isShared) return connection.release()
    runSql(connection, 'set session innodb_lock_wait_timeout = @dure_lock_wait').then(
      () => connection.release(),
      () => connection.destroy(),
    )
  }

  return {
    // XA transactions belong to the server, not to one of its databases.
    identity: () =>
      withConnection(async (connection) => {
        const [row] = await runSql(connection, IDENTITY_SQL)
        const { host, run } = row!
        return { instance: `${host}/${run}`, location: `${host}@${addressOf(await pool())}` }
      }),
    async begin(id, onIncompleteRollback) {
      const connection = await (await pool()).getConnection().catch(server.rethrow)
      try {
        await server.check(connection)
      } catch (error) {
        connection.destroy()
        server.rethrow(error)
      }
      incompleteRollbackListeners.set(connection, onIncompleteRollback)
      // Do not await `xa start`, so that the caller's function can begin meanwhile. Every later use of the transaction
      // awaits `started` and receives its error.
      const started = start(connection, id, isShared).catch(server.rethrow)
      started.catch(() => undefined)
      return branchOn(connection, id, started, { server, preparedHere: held, giveBack: releaseConnection })
    },
    async finish(id, decision, check) {
      const own = held.take(id)
      if (own !== undefined) {
        try {
          await finishOn(own, id, decision)
          releaseConnection(own)
          return
        } catch {
          // Close the connection, because no other connection can commit or roll back the XA transaction while it is
          // open.
          own.destroy()
        }
      }
      await withConnection(async (connection) => {
        try {
          await runSql(connection, `xa ${decision} '${id}'`)
        } catch (error) {
          if (codeOf(error) === ONLY_READ) return
          if (codeOf(error) !== NOT_KNOWN) server.rethrow(error, 'unknown')
          if (!(await server.preparedIds(connection)).includes(id)) return check?.onMissing('unconfirmed')
          const message = `${server.flavor.name}: the connection that prepared ${id} is still open`
          throw new DureError('unavailable', message, { retryable: true })
        }
      })
    },
    prepared: (beginning) =>
      withConnection(async (connection) =>
        (await server.preparedIds(connection)).filter((id) => id.startsWith(beginning)),
      ),
  }
}

async function start(connection: PoolConnection, id: string, isShared: boolean): Promise<void> {
  if (isShared) await runSql(connection, `set @dure_lock_wait = @@innodb_lock_wait_timeout, ${LOCK_WAIT}`)
  await runSql(connection, `xa start '${id}'`)
}

const incompleteRollbackListeners = new WeakMap<PoolConnection, (() => void) | undefined>()

/** Ends a branch on its own connection. A rollback warns of writes that it cannot undo, such as those of MyISAM. */
async function finishOn(
  connection: PoolConnection,
  id: string,
  decision: 'commit' | 'rollback',
): Promise<void> {
  const sql = `xa ${decision} '${id}'`
  const [{ warningStatus }] = await connection.query<ResultSetHeader>({ sql, timeout: QUERY_TIMEOUT_MS })
  if (decision === 'rollback' && warningStatus > 0) incompleteRollbackListeners.get(connection)?.()
}

interface Connections {
  readonly server: XaServer
  readonly preparedHere: HeldConnections<PoolConnection>
  readonly giveBack: (connection: PoolConnection) => void
}

/**
 * Recognizes the `commit` or `rollback` of a library. The server rejects every spelling of them in an XA transaction,
 * but a library would catch that error, and its statements would still be committed.
 */
function endsTransaction(text: string): boolean {
  const [first, second, third] = wordsOf(text)
  return first === 'commit' || (first === 'rollback' && second !== 'to' && third !== 'to')
}

function branchOn(
  connection: PoolConnection,
  id: string,
  started: Promise<void>,
  { server, preparedHere, giveBack }: Connections,
): SqlBranch {
  const guarded = refuseInnerCommit(transactionOn(connection, started), endsTransaction)
  const rollback = async (): Promise<void> => {
    try {
      await started
      // Ignore an error from `xa end`, which fails if a deadlock has already ended the transaction.
      await runSql(connection, `xa end '${id}'`).catch(() => undefined)
      await finishOn(connection, id, 'rollback')
      giveBack(connection)
    } catch {
      // The server rolls back an unprepared branch when its connection closes.
      connection.destroy()
    }
  }
  return {
    sql: guarded.sql,
    async prepare() {
      try {
        guarded.check()
        await started
        const steps = [`xa end '${id}'`, `xa prepare '${id}'`]
        // A compound statement saves a round trip.
        if (server.flavor.hasCompoundStatements)
          await runSql(connection, `begin not atomic ${steps.join('; ')}; end`)
        else for (const step of steps) await runSql(connection, step)
      } catch (error) {
        // After these errors the connection still works, and only a rollback on it reports writes that remain.
        if (ENDED.test(codeOf(error)) || codeOf(error) === 'invalid') await rollback()
        else connection.destroy()
        if (!ENDED.test(codeOf(error))) server.rethrow(error)
        const message = `${server.flavor.name} rolled the transaction back, because a statement deadlocked and its error was caught`
        throw new DureError('aborted', message, { cause: error })
      }
      preparedHere.keep(id, connection)
    },
    rollback,
  }
}

/** A parameter is one value, so the server would compare with the array's JSON, and `not in` would match every row. */
function refuseArrayAsList(text: string, values: readonly unknown[]): void {
  if (!Array.isArray(values) || !values.some(Array.isArray)) return
  const words = [...wordsOf(text)]
  const isInList: boolean[] = []
  let parameter = 0
  for (const [i, word] of words.entries()) {
    if (word === '(') isInList.push(words[i - 1] === 'in' && words[i + 1] !== 'select')
    if (word === ')') isInList.pop()
    if (word === '?' && Array.isArray(values[parameter++]) && isInList.at(-1))
      throw new DureError(
        'invalid',
        `value ${parameter} is an array, which "in (?)" does not expand here: write one ? for each element`,
      )
  }
}

/**
 * Wraps a connection as the `SqlTransaction` that the application uses. Values are sent as parameters, never
 * interpolated into the SQL.
 */
const transactionOn = (connection: PoolConnection, started: Promise<void>): SqlTransaction => ({
  async query(text, values = []) {
    refuseArrayAsList(text, values)
    // Wait for `xa start`, because a statement sent before it would autocommit.
    await started
    const response =
      values.length === 0
        ? connection.query<RowDataPacket[] | ResultSetHeader>(text)
        : withBoundedStatements(connection, text, () =>
            connection.execute<RowDataPacket[] | ResultSetHeader>(text, values as string[]),
          )
    const [result] = await response.catch((error: Error) => {
      // Recapture the stack trace, so that it points to the caller instead of the socket handler.
      Error.captureStackTrace(error)
      throw error
    })
    return Array.isArray(result)
      ? { rows: result, rowCount: result.length }
      : {
          rows: [],
          rowCount: result.affectedRows,
          ...(result.insertId !== 0 && { insertId: result.insertId }),
        }
  },
})
