/** A pool that is merely busy frees a connection within this time. */
const POOL_WAIT_MS = 250

/**
 * A connection to finish prepared branches. All connections of a pool may wait for the locks of such a branch, with more callers queued behind them.
 * So when the pool is slow, a spare connection is opened beside it. The first to arrive is used, and the other is released.
 */
export function pooledOrSpare<Connection extends { release(): void }>(
  pooled: Promise<Connection>,
  openSpare: () => Promise<Connection>,
): Promise<Connection> {
  return new Promise((resolve, reject) => {
    let isTaken = false
    const offer = (connection: Connection): void => {
      if (isTaken) connection.release()
      else resolve(connection)
      isTaken = true
    }
    let spare: Promise<void> | undefined
    const timer = setTimeout(() => {
      // A server at its limit of connections refuses the spare one. Then only the pool can help.
      spare = openSpare().then(offer, () => undefined)
    }, POOL_WAIT_MS)
    pooled
      .finally(() => clearTimeout(timer))
      .then(offer, async (error: unknown) => {
        await spare
        reject(error)
      })
  })
}
