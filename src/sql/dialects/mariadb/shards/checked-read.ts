import type { PoolConnection } from 'mysql2'
import type { Row } from '../../../replicas/probe.ts'
import { isBroken, type MariadbServers, mayCall } from '../replicas/mariadb-servers.ts'
import { type Rows, rowsOf, type Statement, type StatementResult, send } from '../replicas/statement.ts'

export interface CheckedResult extends StatementResult {
  /** What the check found after the read. Without a row the read may have found too little. */
  readonly check: Row | undefined
  /** The connection that has answered. It is back in its pool. */
  readonly connection: PoolConnection
}

/** Reads, and then asks the same connection whether the rows are still there. */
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

/** Lets `read` send the statement on a server that may answer it. */
export function readOnShard(
  servers: MariadbServers,
  statement: Statement,
  read: (connection: PoolConnection) => Promise<CheckedResult>,
): Promise<CheckedResult> {
  // A primary would let a function write, and no lock would keep the slot meanwhile.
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

/** With its option `pipelining`, mysql2 sends a second statement in the next tick, without waiting for the first answer. Both go in one packet here. */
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
