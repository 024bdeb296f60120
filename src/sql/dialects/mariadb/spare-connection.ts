import type { Pool as CallbackPool } from 'mysql2'
import type { Pool, PoolConnection } from 'mysql2/promise'

/**
 * Opens an extra connection that does not count against the pool's limit, with the pool's settings and `connection`
 * listeners. Releasing it closes it.
 */
export async function spareConnection({ pool }: Pool): Promise<PoolConnection> {
  // Construct a second pool directly from this pool's parsed config. `createPool` would need the original options,
  // which mysql2 does not keep. The config is cloned, because each pool writes a reference to itself into its config.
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
