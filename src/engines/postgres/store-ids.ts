import { STORE_FORMAT } from '../../ports/key-value/store-format.ts'
import { revisionSql } from './schema/migration.ts'
import { isRenamedSql, storeIdsSql } from './schema/origin.ts'
import { REVISION } from './schema/schema-sql.ts'
import type { Row } from './server.ts'

/**
 * Reads the ids of a store in the application's transaction. Returns undefined if the schema must first be created,
 * repaired or marked as a copy, which would hold the store's locks until that transaction ends.
 */
export async function readStoreIds(
  select: (text: string) => Promise<readonly Row[]>,
  name: string,
): Promise<string | undefined> {
  const schema = `"${name}"`
  // These read only the catalog, because an error would abort the transaction. The first avoids a lookup by name, whose
  // failure the transaction would remember even after the migration.
  if ((await select(`select 'exists' as found from pg_namespace where nspname = '${name}'`)).length === 0)
    return undefined
  const current = await select(
    `select 'current' as found where (${revisionSql(name)}) >= ${REVISION} and not ${isRenamedSql(schema)}`,
  )
  if (current.length === 0) return undefined
  const [row] = await select(`select ${storeIdsSql(schema)} as ids
    where ${schema}.compare_origin() in ('original', 'empty') and not exists (select from ${schema}.state where format <> ${STORE_FORMAT})`)
  return row?.ids as string | undefined
}
