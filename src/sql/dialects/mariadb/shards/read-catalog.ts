import type { CatalogRows } from '../../../shards/catalog.ts'
import type { RunSql } from './sharded-tables.ts'

const COLUMNS = `
select table_name as owner, column_name as name, is_nullable = 'NO' as required, (table_name, column_name) in (
  select table_name, min(column_name) from information_schema.statistics where table_schema = database() and not non_unique
  group by table_name, index_name having count(*) = 1
) as distinctive from information_schema.columns where table_schema = database()`

const REFERENCES = `
select table_name as child, min(column_name) as own, min(referenced_table_name) as parent, min(referenced_column_name) as other
from information_schema.key_column_usage where table_schema = database() and referenced_table_schema = database()
group by table_name, constraint_name having count(*) = 1`

const VIEWS =
  'select table_name as name, view_definition as definition from information_schema.views where table_schema = database()'

export async function readCatalog(runSql: RunSql): Promise<CatalogRows> {
  return { columns: await runSql(COLUMNS), references: await runSql(REFERENCES), views: await runSql(VIEWS) }
}
