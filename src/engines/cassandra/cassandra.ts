import { driverError } from '../../foundation/driver-error.ts'
import type { Engine } from '../../ports/key-value/engine.ts'
import { CassandraStore } from './cassandra-store.ts'
import type { Driver } from './connect.ts'
import { type CassandraOptions, settingsOf } from './options.ts'
import { Session } from './session.ts'

/**
 * An engine for a Cassandra cluster. It supports keyspaces, but no other building blocks such as queues.
 * This function does not connect.
 *
 * ```ts
 * import { cassandra } from 'dure/engines/cassandra'
 * const dure = await open({ engine: cassandra({ endpoints: ['127.0.0.1:9042'], copies: 1 }) })
 * ```
 *
 * Guarantee: each key is linearizable, and `ifVersion` works. If the `write` or `read` option is set, the last write
 * wins instead, and version comparisons are unsupported.
 *
 * Errors: `invalid` for invalid options; on opening, `unsupported` without the package `cassandra-driver`.
 */
export function cassandra(options: CassandraOptions): Engine {
  const settings = settingsOf(options)
  return {
    name: 'cassandra',
    open: async ({ log } = {}) => new CassandraStore(new Session(await load(), settings, log)),
  }
}

async function load(): Promise<Driver> {
  try {
    return (await import('cassandra-driver')).default
  } catch (cause) {
    throw driverError(
      'cassandra-driver',
      cause,
      'a store on Cassandra needs its driver: npm install cassandra-driver',
    )
  }
}
