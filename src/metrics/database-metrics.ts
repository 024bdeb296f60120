import type { BlockContext } from '../blocks/core/block-context.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { readDatabases } from '../sql/replicas/inspect.ts'
import { gauge, type Metric } from './metric.ts'

const READS = 'Reads that the server has served for the processes that currently use it.'
const BEHIND = 'Replication lag of the replica.'
const LEFT_OUT =
  '1 if the replica serves no reads, because it is unreachable, too far behind, or follows another primary.'

/** Returns metrics of the SQL databases whose status applications have reported. */
export async function databaseMetrics({ store }: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const all = (await readDatabases(store, options)).flatMap(({ name, servers }) =>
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
}
