import type { Pool as CallbackPool } from 'mysql2'
import type { Pool, PoolConnection } from 'mysql2/promise'

/** Opens a connection with the settings and the `connection` listeners of a pool, beyond its limit. Releasing it closes it. */
export async function spareConnection({ pool }: Pool): Promise<PoolConnection> {
  // mysql2 keeps only the parsed settings, which `createPool` does not accept. A pool writes itself into them, so it gets a copy.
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
