/**
 * `dure/engines/cassandra`: stores keyspaces in your Cassandra cluster.
 *
 * ```ts
 * import { cassandra } from 'dure/engines/cassandra'
 * ```
 */
export { cassandra } from '../engines/cassandra/cassandra.ts'
export type { CassandraOptions } from '../engines/cassandra/options.ts'
