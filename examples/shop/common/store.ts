import { type Dure, DureError, type Logger, type OpenOptions, open } from 'dure'

export interface StoreOptions {
  /** The addresses of a cluster, or one PostgreSQL URL. `env:NAME` stands for the URL in that environment variable. */
  readonly connect: readonly string[]
  /** Kafka brokers for the topics. Without any, the topics are in the store. */
  readonly kafka?: readonly string[] | undefined
}

/** Half of the default, so that the work of a killed service is taken over while you watch. */
const LIVENESS_TIMEOUT_MS = 5_000
const REPLICAS_MAX = 5

export const isPostgresUrl = (address = ''): boolean => /^postgres(ql)?:/.test(address)

const separated = new WeakSet<Dure>()

/** Whether other services read this client's topics, but keep their consumer groups in other databases. */
export const isSeparated = (dure: Dure): boolean => separated.has(dure)

/** The only place that knows which engines the shop runs on. With `registry`, the store is one of several. */
export async function openStore(
  { connect, kafka: brokers = [] }: StoreOptions,
  options: Pick<OpenOptions, 'logger' | 'tracing' | 'registry'> = {},
): Promise<Dure> {
  if (options.registry && brokers.length === 0)
    throw new Error('services with their own databases exchange their events through Kafka: add --kafka')
  const [first = ''] = connect
  const url = first.startsWith('env:') ? process.env[first.slice('env:'.length)] : first
  if (url === undefined) throw new Error(`${first} names an environment variable that is not set`)
  const store = isPostgresUrl(url)
    ? { engine: (await import('dure/engines/postgres')).postgres({ url }) }
    : { connect }
  const events = brokers.length > 0 && { events: (await import('dure/engines/kafka')).kafka({ brokers }) }
  const dure = await open({ ...store, ...events, livenessTimeoutMs: LIVENESS_TIMEOUT_MS, ...options })
  if (options.registry) separated.add(dure)
  return dure
}

/** Logs one line for each warning or error. An application would pass pino. */
export const lineLogger = (write: (line: string) => void): Logger => ({
  warn: (_fields, message) => write(message),
  error: (_fields, message) => write(message),
})

/** Spreads a keyspace over partitions, by a hash of each key up to its first `/`. On PostgreSQL it stays ordinary. */
export async function createPartitioned(dure: Dure, name: string, partitions: number): Promise<void> {
  if (dure.store.guarantees.partitions)
    await dure.createKeyspace(name, { split: 'ring', until: '/', partitions })
}

/** Lets each of up to five nodes read and write a keyspace on its own. On PostgreSQL it stays ordinary. */
export async function createLeaderless(dure: Dure, name: string): Promise<void> {
  if (!dure.store.guarantees.leaderless) return
  // A keyspace with more replicas than the cluster has nodes would always be under-replicated.
  const copies = Math.min((await dure.store.replicas?.(name)) ?? REPLICAS_MAX, REPLICAS_MAX)
  try {
    await dure.createKeyspace(name, { copies, write: 1, read: 1 })
  } catch (error) {
    // The keyspace exists from a time when the cluster had another size, and keeps its number of replicas.
    if (!(error instanceof DureError && error.message.includes('created with other settings'))) throw error
  }
}
