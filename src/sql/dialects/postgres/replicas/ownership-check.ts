import type { PoolClient, QueryResult } from 'pg'
import type { LockAttempt, SlotWriter } from '../../../shards/slot-locks.ts'
import type { ExtraStatement } from '../pipeline.ts'
import { Moved, type PostgresServers } from './postgres-servers.ts'
import type { Statement } from './statement.ts'

/** The lock that a transaction takes before its first statement, so that its rows stay on their shard. */
export interface WriteLock {
  /** Calls the writer's `tryLock` until it has the lock. */
  readonly acquire: (writer: SlotWriter) => Promise<void>
  /** The servers of the shard on which to try next. */
  readonly servers: () => PostgresServers
  /** The query that returns a row if it has taken the lock. With `waits`, it waits for a move on the server. */
  readonly sql: (waits: boolean) => string
  /** Finds out why that query has returned no row. */
  readonly explainMiss: (client: PoolClient) => Promise<LockAttempt>
}

/**
 * The queries that verify that a shard still owns the rows a statement uses. They may change after `moved` is called.
 */
export interface OwnershipCheck {
  /** The query to run after each read. If it returns no row, rows have moved and the read may have missed some. */
  readonly afterRead: ExtraStatement
  /** Undefined for a read-only pool. */
  readonly beforeWrite: WriteLock | undefined
  /** Called with each read and its result. */
  readonly onRead?: (statement: Statement, result: QueryResult) => void
  /** Called when the check after a read fails. Returns the servers of the shard that now owns the rows. */
  moved(): Promise<PostgresServers>
}

/** Runs a read on the shard that owns the rows, following them through any number of moves. */
export async function readWithOwnershipCheck(
  first: PostgresServers,
  ownership: OwnershipCheck,
  statement: Statement,
  onMove?: (servers: PostgresServers) => void,
): Promise<QueryResult> {
  for (let servers = first; ;) {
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
