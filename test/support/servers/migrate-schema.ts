import { checkMigration, migrateStore } from '../../../src/app/migrate-store.ts'
import { openPostgresTarget } from '../../../src/engines/postgres/migrate.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'

/** Does what `dure migrate` does to one schema of PostgreSQL, and throws its error. */
export async function migrateSchema(url: string, schema = 'dure', timeoutMs = 30_000): Promise<void> {
  await using target = await openPostgresTarget({ url, schema })
  await checkMigration(target, `the schema "${schema}"`, { timeoutMs })
  await migrateStore(target, { runtime: nodeTime, call: { timeoutMs } })
}
