import { randomUUID } from 'node:crypto'
import { pause } from '../../../src/proof/clusters/wait-for.ts'
import type { Coordinator } from '../coordinator.ts'
import { RedisConnection } from './redis-connection.ts'

const TTL_MS = 10_000
/** Redis does not notify waiters, so a contender retries after a random delay of at most this long. */
const AGAIN_MS_MAX = 10
/** Deletes the lock if it is still ours. */
const RELEASE = `if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end`

/** The single-server lock that the Redis documentation describes. */
export async function connectRedisLocks(port: number): Promise<Coordinator> {
  const redis = new RedisConnection(port)
  const release = await redis.send('SCRIPT', 'LOAD', RELEASE)
  const client = randomUUID()
  let taken = 0

  async function lock(name: string): Promise<void> {
    const token = `${client}-${++taken}`
    while ((await redis.send('SET', name, token, 'NX', 'PX', String(TTL_MS))) !== '+OK') {
      await pause(Math.random() * AGAIN_MS_MAX)
    }
    if ((await redis.send('EVALSHA', release, '1', name, token)) !== ':1') {
      throw new Error(`the lock ${name} was lost`)
    }
  }

  return { calls: { lock }, close: async () => redis.close() }
}
