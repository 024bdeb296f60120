import type { Benchmark } from './benchmark.ts'

const LOADERS: ReadonlyMap<string, () => Promise<Benchmark>> = new Map([
  ['summary', async () => (await import('../summary/summary.ts')).summary],
  ['postgres-steady', async () => (await import('./postgres-steady.ts')).postgresSteady],
  ['speed', async () => (await import('./speed.ts')).speed],
  ['processes', async () => (await import('./processes.ts')).processes],
  ['tls', async () => (await import('./tls.ts')).tls],
  ['dashboard', async () => (await import('./dashboard.ts')).dashboard],
  ['watch', async () => (await import('./watch.ts')).watch],
  ['leases', async () => (await import('./leases.ts')).leases],
  ['coordination', async () => (await import('./coordination.ts')).coordination],
  ['contended-lock', async () => (await import('./coordination.ts')).contendedLock],
  ['counter', async () => (await import('./counter.ts')).counter],
  ['counter-postgres', async () => (await import('./counter.ts')).counterOnPostgres],
  ['queue', async () => (await import('./queue.ts')).queue],
  ['overload', async () => (await import('./overload.ts')).overload],
  ['workers', async () => (await import('./workers.ts')).workers],
  ['sagas', async () => (await import('./sagas.ts')).sagas],
  ['saga-sizes', async () => (await import('./saga-sizes.ts')).sagaSizes],
  ['policies', async () => (await import('./policies.ts')).policies],
  ['spans', async () => (await import('./spans.ts')).spans],
  ['traces', async () => (await import('./traces.ts')).traces],
  ['postgres', async () => (await import('./postgres.ts')).postgres],
  ['postgres-backlog', async () => (await import('./postgres-backlog.ts')).postgresBacklog],
  ['postgres-clients', async () => (await import('./postgres-clients.ts')).postgresClients],
  ['postgres-events', async () => (await import('./postgres-events.ts')).postgresEvents],
  ['postgres-history', async () => (await import('./postgres-history.ts')).postgresHistory],
  ['postgres-servers', async () => (await import('./postgres-servers.ts')).postgresServers],
  ['postgres-soak', async () => (await import('./postgres-soak.ts')).postgresSoak],
  ['events', async () => (await import('./events.ts')).events],
  ['idle-groups', async () => (await import('./idle-groups.ts')).idleGroups],
  ['kafka', async () => (await import('./kafka.ts')).kafka],
  ['decide', async () => (await import('./decide.ts')).decide],
  ['indexes', async () => (await import('./indexes.ts')).indexes],
  ['node-costs', async () => (await import('./node-costs.ts')).nodeCosts],
  ['search', async () => (await import('./search.ts')).search],
  ['cache', async () => (await import('./cache.ts')).cache],
  ['partitions', async () => (await import('./partitions.ts')).partitions],
  ['replica-reads', async () => (await import('./replica-reads.ts')).replicaReads],
  ['feature-store', async () => (await import('./feature-store.ts')).featureStore],
  ['cassandra', async () => (await import('./cassandra.ts')).cassandra],
  ['cassandra-entities', async () => (await import('./cassandra-entities.ts')).cassandraEntities],
  ['failover', async () => (await import('./failover.ts')).failover],
  ['node-memory', async () => (await import('./node-memory.ts')).nodeMemory],
  ['stall', async () => (await import('./stall.ts')).stall],
  ['restart', async () => (await import('./restart.ts')).restart],
  ['rebuild', async () => (await import('./rebuild.ts')).rebuild],
  ['links', async () => (await import('./links.ts')).links],
  ['simulator', async () => (await import('./simulator.ts')).simulator],
  ['placement', async () => (await import('./placement.ts')).placement],
  ['databases', async () => (await import('./databases.ts')).databases],
  ['databases-mariadb', async () => (await import('./databases.ts')).databasesOnMariadb],
  ['shard-inserts', async () => (await import('./shard-inserts.ts')).shardInserts],
  ['rebalance', async () => (await import('./rebalance.ts')).rebalance],
  ['rebalance-mariadb', async () => (await import('./rebalance.ts')).rebalanceOnMariadb],
  ['two-databases', async () => (await import('./two-databases.ts')).twoDatabases],
  ['start-up', async () => (await import('./start-up.ts')).startUp],
  ['verify', async () => (await import('./verify.ts')).verify],
])

/** In the order in which `all` runs them. */
export const benchmarkNames: readonly string[] = [...LOADERS.keys()]

/** Loads one benchmark and only its dependencies. */
export async function loadBenchmark(name: string): Promise<Benchmark> {
  const load = LOADERS.get(name)
  if (load === undefined) throw new RangeError(`there is no benchmark '${name}'`)
  return load()
}
