import type { Connection } from 'mysql2'
import type { PoolConnection } from 'mysql2/promise'
import type { CheckedOutConnection } from './replicas/checked-out-connection.ts'

/** All clients of a server share 16,382 prepared statements by default, and mysql2 keeps 16,000 for each connection. */
const STATEMENTS_MAX = 100

/** The statements that branches have prepared on each connection, with the least recently used first. */
const preparedTexts = new WeakMap<Connection, Set<string>>()

/**
 * Runs `execute`, which prepares `text`, and closes the connection's oldest statements. mysql2's own limit would not
 * cover a pool that the application has created.
 */
export async function withBoundedStatements<Result>(
  pooled: PoolConnection,
  text: string,
  execute: () => Promise<Result>,
): Promise<Result> {
  const given = pooled.connection as unknown as Connection &
    Partial<Pick<CheckedOutConnection, 'driverConnection'>>
  const connection = given.driverConnection ?? given
  const texts = preparedTexts.getOrInsertComputed(connection, () => new Set<string>())
  const result = await execute().finally(() => {
    texts.delete(text)
    texts.add(text)
  })
  // Close statements only after a success, because mysql2 emits an error for a command on a closed connection.
  for (const oldest of texts) {
    if (texts.size <= STATEMENTS_MAX) break
    texts.delete(oldest)
    connection.unprepare(oldest)
  }
  return result
}
