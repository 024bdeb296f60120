import { parseCassandraAddress } from '../../engines/cassandra/address.ts'
import { settingsOf } from '../../engines/cassandra/options.ts'
import { schemaCql } from '../../engines/cassandra/schema.ts'
import { DureError } from '../../foundation/errors.ts'
import { type CommandContext, say, withStore, writeData, writeJson } from '../command-context.ts'
import type { MigrateOptions } from './run-migration.ts'

/** Creating a table waits for all nodes to agree on the schema, which takes longer than a request. */
const TIMEOUT_MS_MIN = 60_000

/** `dure migrate --cassandra`: creates the keyspace and the table, or prints their CQL. */
export async function migrateCassandra(
  context: CommandContext,
  address: string,
  options: MigrateOptions,
): Promise<void> {
  if (options.schema !== undefined)
    throw new DureError(
      'invalid',
      '--schema is for PostgreSQL: name the Cassandra keyspace in the address instead',
    )
  if (options.role !== undefined)
    throw new DureError(
      'invalid',
      '--role is for PostgreSQL: on Cassandra, grant SELECT and MODIFY on the table items',
    )
  const settings = settingsOf(parseCassandraAddress(address, context.shell.env))
  if (options.sql) {
    const sql = schemaCql(settings)
    return options.json ? writeJson(context, { sql }) : writeData(context, sql)
  }
  const call = { timeoutMs: Math.max(options.timeoutMs, TIMEOUT_MS_MIN), signal: context.shell.interrupted }
  // The first call of a store creates what is missing, and checks the rest.
  await withStore(context, options, 'migrate', (store) => store.get(Uint8Array.of(0), call))
  if (options.json) return writeJson(context, { keyspace: settings.keyspace })
  say(
    context,
    `${context.styles.stderr('good', 'ready')}  the table ${settings.table} exists, and fits the options`,
  )
}
