import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { releasePreviousSessions } from '../../app/end-previous-sessions.ts'
import { checkMigration } from '../../app/migrate-store.ts'
import { IDENTITY_NAME } from '../../cluster/storage/identity/identity-file.ts'
import { etcdLogin } from '../../engines/etcd/etcd-login.ts'
import type { PostgresMigrationTarget } from '../../engines/postgres/migrate.ts'
import { withoutCertificates } from '../../foundation/clear-text.ts'
import { DureError } from '../../foundation/errors.ts'
import { namedList } from '../../foundation/text/counted.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { type MigrationTarget, STORE_FORMAT, type StoredFormat } from '../../ports/key-value/store-format.ts'
import { clientCertificatesIn } from '../../runtime/node/network/tls.ts'
import { requireRunning } from '../cluster/require-running.ts'
import { type CommandContext, say, writeData, writeJson } from '../command-context.ts'
import { storeAddresses } from '../options.ts'
import { hasServers } from '../stores/servers.ts'
import { callOf, type MigrateOptions, outcomeOf, runMigration } from './run-migration.ts'

/** `dure migrate`. `isNamed` says whether a flag names a cluster, etcd or a directory, which overrides `DURE_POSTGRES_SERVERS`. */
export async function migrate(
  context: CommandContext,
  options: MigrateOptions,
  isNamed: boolean,
): Promise<void> {
  if (options.etcd === undefined)
    refuse(options.keyPrefix, '--key-prefix is for etcd: add --etcd, or omit it')
  if (options.cassandra !== undefined) {
    const { migrateCassandra } = await import('./migrate-cassandra.ts')
    return migrateCassandra(context, options.cassandra, options)
  }
  if (options.sql || options.postgres !== undefined) return migratePostgres(context, options)
  if (options.storeNumber !== undefined || hasServers(isNamed ? {} : context.shell.env, options)) {
    const { migrateStores } = await import('./migrate-stores.ts')
    return migrateStores(context, options)
  }
  for (const name of ['schema', 'role'] as const)
    refuse(
      options[name],
      `--${name} is for PostgreSQL: name a database with --engine postgres://…, or omit it`,
    )
  if (options.etcd !== undefined) return migrateEtcd(context, options, options.etcd)
  const isDirectory = options.connect === undefined && existsSync(join(options.directory, IDENTITY_NAME))
  return isDirectory ? migrateDirectory(context, options) : migrateCluster(context, options)
}

function refuse(value: unknown, message: string): void {
  if (value !== undefined) throw new DureError('invalid', message)
}

async function migratePostgres(context: CommandContext, options: MigrateOptions): Promise<void> {
  const { postgres: url, role, json } = options
  const schema = options.schema ?? (context.shell.env.DURE_POSTGRES_SCHEMA || 'dure')
  const { migrationSql, openPostgresTarget } = await import('../../engines/postgres/migrate.ts')
  if (options.sql) {
    const sql = migrationSql({ schema, role })
    return json ? writeJson(context, { sql }) : writeData(context, sql)
  }
  await using target = await openPostgresTarget({ url: url!, schema })
  const name = `the schema "${schema}"`
  const isDefault = options.schema === undefined && !context.shell.env.DURE_POSTGRES_SCHEMA
  if (isDefault) await refuseWrongSchema(target, callOf(context, options))
  const found = await checkAndRun(context, options, target, name)
  if (role !== undefined) await target.grant(role, callOf(context, options))
  if (json) return writeJson(context, { schema, ...formatsOf(found) })
  const grants = role === undefined ? '' : `, and ${role} may use it`
  say(context, outcomeOf(context, name, found) + grants)
}

/** Creating an empty store would report success, while the one that the operator meant stays closed. */
async function refuseWrongSchema(target: PostgresMigrationTarget, call: CallOptions): Promise<void> {
  if ((await target.readFormat(call)) !== undefined) return
  const older = await target.findOlderSchemas(call)
  if (older.length === 0) return
  const found = `this database has no schema "dure", but it has unmigrated stores in ${namedList('schema', older)}`
  const advice =
    'name one with --schema, or the servers of openStores with --server. To create the schema, add --schema dure'
  throw new DureError('invalid', `${found}: ${advice}`)
}

async function migrateEtcd(
  context: CommandContext,
  options: MigrateOptions,
  endpoints: readonly string[],
): Promise<void> {
  const { openEtcdTarget } = await import('../../engines/etcd/migration-target.ts')
  const { keyPrefix = '', certificates } = options
  const tls = certificates === undefined ? {} : { tls: clientCertificatesIn(certificates).current() }
  await using target = openEtcdTarget({
    endpoints,
    keyPrefix,
    ...etcdLogin(context.shell.env, endpoints),
    ...tls,
  })
  await migrateAndReport(context, options, target, 'the store in etcd')
}

async function migrateCluster(context: CommandContext, options: MigrateOptions): Promise<void> {
  const addresses = storeAddresses(options, 'migrate')
  await requireRunning(options, 'migrate')
  const { openClusterTarget } = await import('../../cluster/client/remote/migration-target.ts')
  const { env } = context.shell
  await using target = await openClusterTarget({
    tls: withoutCertificates(env),
    ...addresses,
    token: env.DURE_USER_TOKEN,
  })
  await migrateAndReport(context, options, target, 'the cluster')
}

/** Opening the directory would migrate it too, but without showing the progress. */
async function migrateDirectory(context: CommandContext, options: MigrateOptions): Promise<void> {
  const { openDirectory } = await import('../../cluster/node/host/open-directory.ts')
  await using store = await openDirectory(options.directory)
  await releasePreviousSessions(store)
  const found = store.storedFormat()
  await runMigration(context, options, store.migrationTarget)
  await report(context, options, `the directory ${options.directory}`, found)
}

async function checkAndRun(
  context: CommandContext,
  options: MigrateOptions,
  target: MigrationTarget,
  name: string,
): Promise<StoredFormat | undefined> {
  const found = await checkMigration(target, name, callOf(context, options))
  await runMigration(context, options, target)
  return found
}

const migrateAndReport = async (
  context: CommandContext,
  options: MigrateOptions,
  target: MigrationTarget,
  name: string,
): Promise<void> => report(context, options, name, await checkAndRun(context, options, target, name))

async function report(
  context: CommandContext,
  { json }: MigrateOptions,
  name: string,
  found: StoredFormat | undefined,
): Promise<void> {
  if (json) await writeJson(context, formatsOf(found))
  else say(context, outcomeOf(context, name, found))
}

const formatsOf = (found: StoredFormat | undefined) => ({ before: found?.format ?? 0, format: STORE_FORMAT })
