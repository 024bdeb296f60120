import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { Limits, StatusListener } from './servers-dependencies.ts'
import type { SqlSessions } from './sql-sessions.ts'

const LAG_MS = 10_000
const WAIT_MS = 50

/** Replica options common to all dialects. */
export interface ReplicaOptions {
  /**
   * The primary's URL, such as `postgres://user:password@host:5432/database`. After a failover, Dure finds the new
   * primary among all listed servers.
   */
  readonly primary: string
  /** The URLs of the read replicas. */
  readonly replicas?: readonly string[]
  /** Maximum replication lag. A replica that is further behind serves no reads (default 10,000). */
  readonly lagMs?: number
  /**
   * How long a read waits for a replica to replay the session's writes before it falls back to the primary (default
   * 50).
   */
  readonly waitMs?: number
}

export interface DatabaseDependencies {
  readonly sessions: SqlSessions
  readonly loadDriver: () => object
  /** Creates a listener that periodically receives the status of a database's servers while they are in use. */
  readonly reporter: () => StatusListener
  /** Called when a client is released in a transaction, which is then rolled back. */
  readonly onOpenTransaction?: (database: string) => void
  /** Called when a read goes to the primary because its client began with a session setting. */
  readonly onPinnedRead?: (database: string) => void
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
  /** The product name, for error messages. */
  readonly database: string
  readonly isAddress: (url: string) => boolean
  /** Refuses a URL that the driver would misread. */
  readonly checkUrl: (name: string, url: string) => void
  readonly advice: string
  /** The keys of the `pool` option that specify a server address. */
  readonly addressOptions: readonly string[]
}

export function checkReplicaOptions(
  options: ReplicaOptions & { readonly pool?: object },
  { database, isAddress, checkUrl, advice, addressOptions }: Expected,
): void {
  const { primary, replicas = [], pool = {}, lagMs = LAG_MS, waitMs = WAIT_MS } = options
  if (!Array.isArray(replicas)) {
    refuseArgument(`replicas is ${described(replicas)}`, 'pass an array with one URL for each replica')
  }
  const urls = [primary, ...replicas]
  for (const [i, url] of urls.entries()) {
    const name = i === 0 ? 'primary' : `replicas[${i - 1}]`
    if (typeof url === 'string') checkUrl(name, url)
    // The message omits the URL, which may contain a password.
    if (typeof url === 'string' && isAddress(url)) continue
    refuseArgument(`${name} is ${typeof url === 'string' ? `not a ${database} URL` : described(url)}`, advice)
  }
  const twice = urls.find((url, i) => urls.indexOf(url) < i)
  if (twice !== undefined) {
    refuseArgument(`${/\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(twice)?.[1]} is given twice`, 'name each server once')
  }
  if (typeof pool !== 'object' || addressOptions.some((name) => name in pool)) {
    refuseArgument(
      'pool contains an address, or is not an object',
      'pass only options common to all servers, such as the number of connections',
    )
  }
  const ignored = Object.keys(pool).find((name) => /^(tls|ssl(?!$|negotiation$))/i.test(name))
  if (ignored !== undefined) refuseArgument(`the driver would ignore pool.${ignored}`, 'use pool.ssl')
  for (const [name, value] of Object.entries({ lagMs, waitMs })) {
    if (!(Number.isFinite(value) && value >= 0))
      refuseArgument(`${name} is ${described(value)}`, 'give milliseconds, 0 or more')
  }
}
