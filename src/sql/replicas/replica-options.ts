import { described } from '../../foundation/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { DatabaseServer } from '../../ports/sql/database-server.ts'
import { checkPasswordIsEscaped } from '../check-url.ts'
import type { Limits } from './replicated-servers.ts'
import type { SqlSessions } from './sql-sessions.ts'

const LAG_MS = 10_000
const WAIT_MS = 50

/** What can be said of replicas, whatever the database is. */
export interface ReplicaOptions {
  /** `postgres://user:password@host:5432/database`. After a failover the one of all these servers that leads is found. */
  readonly primary: string
  readonly replicas?: readonly string[]
  /** A replica answers no reads while it is further behind than this: 10,000 by default. */
  readonly lagMs?: number
  /** How long a read waits for a replica to have what its session wrote, before the primary answers: 50 by default. */
  readonly waitMs?: number
}

/** What a database needs of its process. */
export interface DatabaseDependencies {
  readonly sessions: SqlSessions
  readonly loadDriver: () => object
  /** Gives what hears now and then how the servers of a database are, while they are in use. */
  readonly reporter: () => (database: string, servers: readonly DatabaseServer[]) => void
}

export const limitsFrom = (
  { lagMs = LAG_MS, waitMs = WAIT_MS }: ReplicaOptions,
  connectMs: number,
): Limits => ({
  lagMs,
  waitMs,
  connectMs,
})

interface Expected {
  /** Of the database, as people write it. */
  readonly database: string
  readonly isAddress: (url: string) => boolean
  readonly advice: string
  /** Names in `pool` that say where a server is. */
  readonly addressOptions: readonly string[]
}

export function checkReplicaOptions(
  options: ReplicaOptions & { readonly pool?: object },
  { database, isAddress, advice, addressOptions }: Expected,
): void {
  const { primary, replicas = [], pool = {}, lagMs = LAG_MS, waitMs = WAIT_MS } = options
  if (!Array.isArray(replicas)) {
    refuseArgument(`replicas is ${described(replicas)}`, 'give a list of addresses, one for each replica')
  }
  const urls = [primary, ...replicas]
  for (const [i, url] of urls.entries()) {
    const name = i === 0 ? 'primary' : `replicas[${i - 1}]`
    if (typeof url === 'string') checkPasswordIsEscaped(name, url)
    // Without its value: there may be a password in it.
    if (typeof url === 'string' && isAddress(url)) continue
    refuseArgument(
      `${name} is ${typeof url === 'string' ? `no address of ${database}` : described(url)}`,
      advice,
    )
  }
  const twice = urls.find((url, i) => urls.indexOf(url) < i)
  if (twice !== undefined) {
    refuseArgument(`${/\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(twice)?.[1]} is given twice`, 'name each server once')
  }
  if (typeof pool !== 'object' || addressOptions.some((name) => name in pool)) {
    refuseArgument(
      'pool has an address, or is no object',
      'give only what all servers have in common, such as the number of connections',
    )
  }
  for (const [name, value] of Object.entries({ lagMs, waitMs })) {
    if (!(Number.isFinite(value) && value >= 0))
      refuseArgument(`${name} is ${described(value)}`, 'give milliseconds, 0 or more')
  }
}
