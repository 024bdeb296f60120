import { type Dure, open } from 'dure'
import { cassandra } from 'dure/engines/cassandra'

/** Opens a table with one partition for each customer, so that no partition grows with the number of customers. */
export function openFeatureStore(endpoints: readonly string[]): Promise<Dure> {
  const copies = Math.min(3, endpoints.length)
  return open({
    engine: cassandra({ endpoints, keyspace: 'ml_features', partitionAt: '/', copies, write: 1, read: 1 }),
  })
}
