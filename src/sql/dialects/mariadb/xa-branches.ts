import type { Pool, PoolConnection, ResultSetHeader, RowDataPacket } from 'mysql2/promise'
import { DureError } from '../../../foundation/errors.ts'
import type { SqlTransaction } from '../../../ports/key-value/sql-transaction.ts'
import type { SqlBranch, SqlBranches } from '../../../ports/sql/sql-database.ts'
import { HeldConnections } from '../held-connections.ts'
import { pooledOrSpare } from '../pooled-or-spare.ts'
import { codeOf, rethrowTranslated } from './server-errors.ts'
import { spareConnection } from './spare-connection.ts'

/** A server that has gone silent holds nobody up: what it has prepared is looked at again. */
const QUERY_TIMEOUT_MS = 15_000
/** Before it, prepared transactions went away with their connections. */
const VERSION_MIN = [10, 5] as const

/** MariaDB lets a branch be finished by the connection that has prepared it, and by others only once that one has ended. */
const NOT_KNOWN = 'ER_XAER_NOTA'
/** What a branch that has only read says to a commit by another connection. It is gone then. */
const ONLY_READ = 'ER_XA_RBROLLBACK'

/** After a deadlock a transaction can only be rolled back. */
const ENDED = 'ER_XAER_RMFAIL'

/** Two transactions that wait for each other in different databases: neither server sees the circle. */
const LOCK_WAIT = 'session innodb_lock_wait_timeout = 10'

/** For a pool that has nothing else to do: its connections need not be told for each transaction. */
export function setLockWaitTimeout(pool: Pool): Pool {
  // A connection that breaks is noticed by whoever gets it.
  pool.pool.on('connection', (connection) => connection.query(`set ${LOCK_WAIT}`, () => undefined))
  return pool
}

/**
 * Two-phase commit as MariaDB has it: `XA`. Ids hold nothing that needs to be quoted, and up to 64 characters. Connections of a pool that others use as well (`isShared`) are given back as they
 * were.
 */
export function xaBranches(pool: () => Promise<Pool>, isShared: boolean): SqlBranches {
  const held = new HeldConnections<PoolConnection>((connection) => connection.destroy())
  let isNewEnough = false

  const withConnection = async <Result>(
    run: (connection: PoolConnection) => Promise<Result>,
  ): Promise<Result> => {
    const from = await pool()
    const connection = await pooledOrSpare(from.getConnection(), () => spareConnection(from)).catch(
      rethrowTranslated,
    )
    try {
      const result = await run(connection)
      connection.release()
      return result
    } catch (error) {
      connection.destroy()
      return rethrowTranslated(error)
    }
  }

  /** Nobody waits for it. */
  const releaseConnection = (connection: PoolConnection): void => {
    if (!isShared) return connection.release()
    runSql(connection, 'set session innodb_lock_wait_timeout = @dure_lock_wait').then(
      () => connection.release(),
      () => connection.destroy(),
    )
  }

  return {
    async begin(id) {
      const connection = await (await pool()).getConnection().catch(rethrowTranslated)
      try {
        if (!isNewEnough) await checkVersion(connection)
        isNewEnough = true
      } catch (error) {
        connection.destroy()
        rethrowTranslated(error)
      }
      // The function can begin meanwhile. Whatever uses the branch waits for this, and hears of its error.
      const started = start(connection, id, isShared).catch(rethrowTranslated)
      started.catch(() => undefined)
      return branchOn(connection, id, started, { preparedHere: held, giveBack: releaseConnection })
    },
    async finish(id, decision) {
      const own = held.take(id)
      if (own !== undefined) {
        try {
          await runSql(own, `xa ${decision} '${id}'`)
          releaseConnection(own)
          return
        } catch {
          // Its end lets others finish the branch.
          own.destroy()
        }
      }
      await withConnection(async (connection) => {
        try {
          await runSql(connection, `xa ${decision} '${id}'`)
        } catch (error) {
          if (codeOf(error) === ONLY_READ) return
          if (codeOf(error) !== NOT_KNOWN) throw error
          if (!(await idsOn(connection)).includes(id)) return
          const message = `MariaDB: the connection that has prepared ${id} is still there`
          throw new DureError('unavailable', message, { retryable: true })
        }
      })
    },
    prepared: (beginning) =>
      withConnection(async (connection) =>
        (await idsOn(connection)).filter((id) => id.startsWith(beginning)),
      ),
  }
}

async function start(connection: PoolConnection, id: string, isShared: boolean): Promise<void> {
  if (isShared) await runSql(connection, `set @dure_lock_wait = @@innodb_lock_wait_timeout, ${LOCK_WAIT}`)
  await runSql(connection, `xa start '${id}'`)
}

interface Connections {
  readonly preparedHere: HeldConnections<PoolConnection>
  readonly giveBack: (connection: PoolConnection) => void
}

function branchOn(
  connection: PoolConnection,
  id: string,
  started: Promise<void>,
  { preparedHere, giveBack }: Connections,
): SqlBranch {
  return {
    sql: transactionOn(connection, started),
    async prepare() {
      try {
        await started
        // One message for both.
        await runSql(connection, `begin not atomic xa end '${id}'; xa prepare '${id}'; end`)
      } catch (error) {
        connection.destroy()
        if (codeOf(error) !== ENDED) rethrowTranslated(error)
        const message =
          'MariaDB has rolled back: a statement of the function ran into a deadlock, and the error was swallowed'
        throw new DureError('aborted', message, { cause: error })
      }
      preparedHere.keep(id, connection)
    },
    async rollback() {
      try {
        await started
        // After a deadlock it has ended already, and says so.
        await runSql(connection, `xa end '${id}'`).catch(() => undefined)
        await runSql(connection, `xa rollback '${id}'`)
        giveBack(connection)
      } catch {
        connection.destroy()
      }
    },
  }
}

/** Values go to the server beside the text, never in it. */
const transactionOn = (connection: PoolConnection, started: Promise<void>): SqlTransaction => ({
  async query(text, values = []) {
    // Outside of the branch the statement would commit by itself.
    await started
    const response =
      values.length === 0
        ? connection.query<RowDataPacket[] | ResultSetHeader>(text)
        : connection.execute<RowDataPacket[] | ResultSetHeader>(text, values as string[])
    const [result] = await response.catch((error: Error) => {
      // Without this the stack leads to the socket, and not to the caller.
      Error.captureStackTrace(error)
      throw error
    })
    return Array.isArray(result)
      ? { rows: result, rowCount: result.length }
      : { rows: [], rowCount: result.affectedRows }
  },
})

const runSql = async (connection: PoolConnection, sql: string): Promise<RowDataPacket[]> =>
  (await connection.query<RowDataPacket[]>({ sql, timeout: QUERY_TIMEOUT_MS }))[0]

/** Of all databases of the server. */
const idsOn = async (connection: PoolConnection): Promise<readonly string[]> =>
  (await runSql(connection, 'xa recover')).map(({ data }) => String(data))

async function checkVersion(connection: PoolConnection): Promise<void> {
  const version = String((await runSql(connection, 'select version() as version'))[0]!.version)
  const [major = 0, minor = 0] = version.split('.').map(Number)
  const isOld = major < VERSION_MIN[0] || (major === VERSION_MIN[0] && minor < VERSION_MIN[1])
  if (/mariadb/i.test(version) && !isOld) return
  const message = `the database is ${version}: transactions over several databases need MariaDB ${VERSION_MIN.join('.')} or later`
  throw new DureError('unsupported', message)
}
