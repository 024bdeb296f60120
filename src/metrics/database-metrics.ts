import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { readDatabases } from '../sql/replicas/inspect.ts'
import type { Metric } from './metric.ts'

/**
 * The options for reading the SQL database status reports that applications store, one per process and database.
 * `limit` bounds how many of them a metrics scrape reads.
 */
const READING = { consistency: 'eventual', timeoutMs: 1_000, limit: 1_000 } as const

const READS =
  'Reads that the server has served for the processes that currently use it. Every node reports the same value.'
const BEHIND = 'Replication lag of the replica.'
const LEFT_OUT =
  '1 if the replica serves no reads, because it is unreachable, too far behind, or follows another primary.'

/** Returns metrics of the SQL databases whose status applications have reported. Empty if the store cannot be read. */
export async function databaseMetrics(store: KeyValueStore): Promise<Metric[]> {
  try {
    const all = (await readDatabases(store, READING)).flatMap(({ name, servers }) =>
      servers.map((server) => ({ ...server, labels: { database: name, server: server.name } })),
    )
    const replicas = all.filter(({ role }) => role !== 'primary')
    return [
      ...all.map(({ reads, labels }) => gauge('dure_database_reads', READS, reads, labels)),
      ...replicas.flatMap(({ lagMs, labels }) =>
        lagMs === undefined ? [] : [gauge('dure_database_behind_seconds', BEHIND, lagMs / 1_000, labels)],
      ),
      ...replicas.map(({ leftOut, labels }) =>
        gauge('dure_database_left_out', LEFT_OUT, leftOut === undefined ? 0 : 1, labels),
      ),
    ]
  } catch {
    return []
  }
}

const gauge = (name: string, help: string, value: number, labels: Metric['labels'] & object): Metric => ({
  name,
  help,
  kind: 'gauge',
  value,
  labels,
})
