const POLL_MS = 50
/** The time in which a rejected search reloads the shard map and starts again. */
const RESTART_MS = 250
/** An older statement is not waited for, so that a long report does not hold up a rebalance. */
const AGE_MS_MAX = 10_000

export interface RunningStatement {
  /** Identifies the statement on its shard. A connection that repeats a statement may reuse its ID. */
  readonly id: string
  /** It may be rounded down to whole seconds. */
  readonly ageMs: number
}

type ListStatements = (shard: string) => Promise<readonly RunningStatement[]>

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/**
 * Each part of a move makes the running searches start again, so one that takes longer than a part would never finish.
 * This waits for the statements that the last part overlapped, and then for their repetitions.
 */
export async function waitForSearches(shards: readonly string[], list: ListStatements): Promise<void> {
  // A move is correct without the wait, so a user who may not list statements can still rebalance. If the shard is
  // down, a move that needs it reports that.
  const waitOnAll = () => Promise.all(shards.map((shard) => waitForRunning(shard, list).catch(() => false)))
  if (!(await waitOnAll()).includes(true)) return
  await sleep(RESTART_MS)
  await waitOnAll()
}

/** Waits for the statements that are running now, and returns whether any of them outlasted a poll. */
async function waitForRunning(shard: string, list: ListStatements): Promise<boolean> {
  const ids = new Set((await list(shard)).map(({ id }) => id))
  const startMs = performance.now()
  for (let hasWaited = false; ids.size > 0; hasWaited = true) {
    await sleep(POLL_MS)
    const ageMsMin = 1_000 * Math.floor((performance.now() - startMs) / 1_000)
    const running = await list(shard)
    if (!running.some(({ id, ageMs }) => ids.has(id) && ageMs >= ageMsMin && ageMs < AGE_MS_MAX))
      return hasWaited
  }
  return false
}
