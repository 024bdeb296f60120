import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { readDatabases } from '../../sql/replicas/inspect.ts'
import type { Metric } from './metric.ts'

/** A scrape reads no more reports than this, one for each process and database. */
const READING = { consistency: 'eventual', timeoutMs: 1_000, limit: 1_000 } as const

const READS =
  'Reads that the server has answered for the processes that use it now. Every node tells the same.'
const BEHIND = 'How long ago the primary was where this replica is.'
const LEFT_OUT =
  '1 for a replica that answers no reads: it is away, too far behind, or follows another primary.'

/** Databases that programs use, as they told the store. Nothing, where this node cannot read yet. */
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
