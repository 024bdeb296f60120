import type { QueryResult } from 'pg'
import type { ExtraStatement } from '../pipeline.ts'
import { Moved, type PostgresServers } from './postgres-servers.ts'
import type { Statement } from './statement.ts'

/**
 * The queries that verify that a shard still owns the rows a statement uses. They may change after `moved` is called.
 */
export interface OwnershipCheck {
  /** The query to run after each read. If it returns no row, rows have moved and the read may have missed some. */
  readonly afterRead: ExtraStatement
  /**
   * The query to run before the first statement of each transaction. If it returns no row, the transaction must not
   * write on this shard. Undefined for a read-only pool.
   */
  readonly beforeWrite: string | undefined
  /** Called when `beforeWrite` has confirmed that a transaction may write on this shard. */
  readonly onEnter?: () => void
  /** Called with each read and its result. */
  readonly onRead?: (statement: Statement, result: QueryResult) => void
  /** Called when an ownership check fails. Returns the servers of the shard that now owns the rows. */
  moved(): Promise<PostgresServers>
}

/** Runs a read on the shard that owns the rows, following them through any number of moves. */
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
