/**
 * How long to wait for a pooled connection before opening an extra one. A pool that is merely busy frees one by then.
 */
const POOL_WAIT_MS = 250

/**
 * Gets a connection for committing or rolling back prepared transactions. All connections of a pool may be waiting for
 * the locks of such a transaction, with more callers queued behind them. So when the pool is slow, an extra connection
 * is opened outside it. The first to arrive is used, and the other is released.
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
      // If the server refuses the extra connection, as it does at its connection limit, keep waiting for the pool.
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
