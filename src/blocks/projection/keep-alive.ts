import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import { type BlockRuntime, housekeepingTimers, pause } from '../core/block-context.ts'

const INTERVAL_MS = 5_000
/** A hung handler must not hold its locks, and hold back vacuum, indefinitely. */
const DURATION_MS_MAX = 10 * 60_000

/** Keeps a transaction from reaching its idle timeout while `run` is slow, unless the signal has fired. */
export async function withKeepAlive(
  sql: SqlTransaction,
  { runtime, signal }: { readonly runtime: BlockRuntime; readonly signal: AbortSignal },
  run: () => Promise<void>,
): Promise<void> {
  const done = new AbortController()
  const ping = async (): Promise<void> => {
    for (let elapsedMs = 0; elapsedMs < DURATION_MS_MAX; elapsedMs += INTERVAL_MS) {
      await pause(housekeepingTimers(runtime, INTERVAL_MS), INTERVAL_MS, done.signal)
      if (done.signal.aborted || signal.aborted) return
      // An empty statement also works in a failed savepoint. The commit reports a lost connection.
      await sql.query('-- keep-alive', []).catch(() => undefined)
    }
  }
  void ping()
  try {
    await run()
  } finally {
    done.abort()
  }
}
