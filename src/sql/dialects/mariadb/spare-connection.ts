import type { Pool as CallbackPool } from 'mysql2'
import type { Pool, PoolConnection } from 'mysql2/promise'

/**
 * Opens an extra connection that does not count against the pool's limit, with the pool's settings and `connection`
 * listeners. Releasing it closes it.
 */
export async function spareConnection({ pool }: Pool): Promise<PoolConnection> {
  // Reuse the pool's parsed settings: mysql2 does not keep the original options, and `createPool` does not accept
  // parsed ones. They are copied because a pool stores a reference to itself in them.
  const parsed = (pool.config as { readonly connectionConfig: object }).connectionConfig
  const connectionConfig: unknown = Object.create(
    Object.getPrototypeOf(parsed),
    Object.getOwnPropertyDescriptors(parsed),
  )
  const SamePool = pool.constructor as new (options: { readonly config: object }) => CallbackPool
  const spare = new SamePool({ config: { connectionConfig, connectionLimit: 1, maxIdle: 1 } })
  spare.on('connection', (connection) => pool.emit('connection', connection))
  spare.on('release', () => spare.end(() => undefined))
  return spare.promise().getConnection()
}
