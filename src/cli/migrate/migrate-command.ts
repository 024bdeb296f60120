import type { Command } from 'commander'
import { isCurrentFormat, STORE_FORMAT } from '../../ports/key-value/store-format.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import { withExamples } from '../output/examples.ts'
import { NoStoreError } from '../store-advice.ts'
import { hasServers } from '../stores/servers.ts'
import type { MigrateOptions } from './migrate-cassandra.ts'

export function addMigrateCommand(program: Command, context: CommandContext): void {
  withExamples(program.command('migrate'), [
    ['dure migrate --engine postgres://owner@127.0.0.1/shop', 'create or upgrade the schema'],
    ['dure migrate --server a=postgres://app@one/shop --server b=…', 'all stores of openStores'],
    ['dure migrate --sql --role app > dure.sql', 'for your own migration tool'],
    ['dure migrate --sql --cassandra cassandra://10.0.0.5:9042/shop', 'the CQL for Cassandra'],
  ])
    .description("create or upgrade Dure's schema in PostgreSQL or Cassandra")
    .option('--sql', 'print the SQL instead of running it')
    .option('--schema <name>', 'the name of the schema (default: DURE_POSTGRES_SCHEMA, or dure)')
    .option('--role <name>', 'also grant this role the privileges to use the store')
    .action((_own, command) => migrate(context, command.optsWithGlobals()))
}

async function migrate(context: CommandContext, options: MigrateOptions): Promise<void> {
  if (options.cassandra !== undefined) {
    const { migrateCassandra } = await import('./migrate-cassandra.ts')
    return migrateCassandra(context, options.cassandra, options)
  }
  const { postgres: url, role, timeoutMs, json } = options
  const schema = options.schema ?? (context.shell.env.DURE_POSTGRES_SCHEMA || 'dure')
  const { migrationSql, openPostgresTarget } = await import('../../engines/postgres/migrate.ts')
  if (options.sql) {
    const sql = migrationSql({ schema, role })
    return json ? writeJson(context, { sql }) : writeData(context, sql)
  }
  if (url === undefined && (options.storeNumber !== undefined || hasServers(context.shell.env, options))) {
    const { migrateStores } = await import('./migrate-stores.ts')
    return migrateStores(context, options)
  }
  if (url === undefined) {
    const advice = 'name one with --engine postgres://…, or print the SQL with --sql'
    throw new NoStoreError('invalid', 'migrate needs a PostgreSQL database', advice)
  }
  const { checkMigration, migrateStore } = await import('../../app/migrate-store.ts')
  const call = { timeoutMs, signal: context.shell.interrupted }
  await using target = await openPostgresTarget({ url, schema })
  const found = await checkMigration(target, `the schema "${schema}"`, call)
  await migrateStore(target, { runtime: nodeTime, call })
  if (role !== undefined) await target.grant(role, call)
  if (json) return writeJson(context, { schema, before: found?.format ?? 0, format: STORE_FORMAT })
  const verb = found === undefined ? 'created' : isCurrentFormat(found) ? 'unchanged' : 'upgraded'
  const grants = role === undefined ? '' : `, and ${role} may use it`
  say(
    context,
    `${context.styles.stderr('good', verb)}  the schema ${schema} has format ${STORE_FORMAT}${grants}`,
  )
}
