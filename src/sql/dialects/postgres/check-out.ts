import type { Pool, PoolClient, PoolConfig } from 'pg'

export interface CheckedOutClient {
  readonly client: PoolClient
  release(isBroken?: boolean): void
}

const ignore = (): void => {}

/** A client of a pool that breaks between two statements emits an error, which would end the process. This one fails its next statement instead. */
export async function checkOut(pool: Pool): Promise<CheckedOutClient> {
  const client = await pool.connect()
  client.on('error', ignore)
  return {
    client,
    release(isBroken) {
      client.release(isBroken)
      client.off('error', ignore)
    },
  }
}

/** Opens a connection with the settings and the `connect` listeners of a pool, beyond its limit. Releasing it closes it. */
export async function checkOutSpare(pool: Pool): Promise<CheckedOutClient> {
  const SamePool = pool.constructor as new (options: PoolConfig) => Pool
  // The password is not enumerable.
  const spare = new SamePool({ ...pool.options, password: pool.options.password, maxUses: 1 })
  spare.on('connect', (client) => pool.emit('connect', client))
  spare.on('error', ignore)
  return checkOut(spare)
}
