/**
 * How long to wait for a pooled connection before opening an extra one. It is long enough for a pool that is busy, but
 * not deadlocked, to free a connection.
 */
const POOL_WAIT_MS = 250

/**
 * Gets a connection for committing or rolling back a prepared transaction. Waiting for the pool alone could deadlock,
 * because all its connections may be blocked on that transaction's locks. So after a short wait, an extra connection is
 * opened too. Whichever is ready first is used, and the other is released.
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
