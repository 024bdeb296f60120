import type { PoolConnection } from 'mysql2'
import type { Row } from '../../../replicas/probe.ts'
import { isBroken, type MariadbServers, mayCall } from '../replicas/mariadb-servers.ts'
import { type Rows, rowsOf, type Statement, type StatementResult, send } from '../replicas/statement.ts'

export interface CheckedResult extends StatementResult {
  /**
   * The result of the query that checks, after the read, that the shard still owns the rows. If it is undefined, the
   * rows have moved and the read may have missed some.
   */
  readonly check: Row | undefined
  /** The connection that ran the read. It has already been returned to its pool. */
  readonly connection: PoolConnection
}

/** Runs a read, then checks on the same connection that the shard still owns the rows. */
export async function readAndCheck(
  connection: PoolConnection,
  statement: Statement,
  check: string,
): Promise<CheckedResult> {
  const [{ rows, fields }, [found]] =
    Number(connection.config.pipelining) > 1
      ? await sendPipelined(connection, statement, check)
      : [await send(connection, statement), await rowsOf(connection, check)]
  return { rows, fields, check: found, connection }
}

/** Calls `read` with a connection to the replica or primary that the shard chooses for this read. */
export function readOnShard(
  servers: MariadbServers,
  statement: Statement,
  read: (connection: PoolConnection) => Promise<CheckedResult>,
): Promise<CheckedResult> {
  // On the primary, run the read in a read-only transaction. Otherwise a stored function could write without holding
  // the lock that keeps its rows from moving to another shard.
  const readOnly = async (connection: PoolConnection): Promise<CheckedResult> => {
    await rowsOf(connection, 'start transaction read only')
    const result = await read(connection).catch(async (error: unknown) => {
      if (!isBroken(error)) await rowsOf(connection, 'rollback')
      throw error
    })
    await rowsOf(connection, 'commit')
    return result
  }
  return servers.read<CheckedResult>({
    run: (connection, done) =>
      void (mayCall(statement) ? readOnly : read)(connection).then((result) => done(undefined, result), done),
    mayWrite: () => false,
  })
}

/**
 * Sends a read and its shard ownership check in one packet. With the `pipelining` option, mysql2 sends the second
 * statement in the next tick without waiting for the first response.
 */
function sendPipelined(
  connection: PoolConnection,
  statement: Statement,
  check: string,
): Promise<[StatementResult, Rows]> {
  const { stream } = connection as { readonly stream?: { cork?(): void; uncork?(): void } }
  stream?.cork?.()
  const both = Promise.all([send(connection, statement), rowsOf(connection, check)])
  process.nextTick(() => stream?.uncork?.())
  return both
}
