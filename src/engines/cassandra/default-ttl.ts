import type { Client } from 'cassandra-driver'
import type { Settings } from './options.ts'

const FIND_DEFAULT_TTL =
  "select default_time_to_live as seconds from system_schema.tables where keyspace_name = ? and table_name = 'items'"

/** The table's `default_time_to_live`. It is 0 if there is none, or if the node does not know the new table yet. */
export async function readDefaultTtl(client: Client, { keyspace }: Settings): Promise<number> {
  return (await client.execute(FIND_DEFAULT_TTL, [keyspace])).first()?.seconds ?? 0
}

/**
 * The TTL of a strong row's version, which must not expire before its value. Within that rule, the table's default
 * applies, so that an operator can have the rows of deleted and expired keys removed. A TTL of 0 means none.
 */
export function versionTtlSeconds(defaultSeconds: number, valueSeconds: number | 'deleted'): number {
  if (valueSeconds === 'deleted') return defaultSeconds
  return defaultSeconds === 0 || valueSeconds === 0 ? 0 : Math.max(defaultSeconds, valueSeconds)
}
