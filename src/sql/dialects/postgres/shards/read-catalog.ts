import type { CatalogRows } from '../../../shards/catalog.ts'
import type { RunSql } from './move-session.ts'

const RELATIONS = `pg_class c join pg_namespace n on n.oid = relnamespace and nspname !~ '^(pg_|information_schema$)'`

const COLUMNS = `
select c.oid::regclass as owner, attname as name, attnotnull::int as required, exists (
  select from pg_index where indrelid = c.oid and indisunique and indisvalid and indnkeyatts = 1 and indkey[0] = attnum and indpred is null
)::int as distinctive
from ${RELATIONS} join pg_attribute on attrelid = c.oid and attnum > 0 and not attisdropped
where relkind in ('r', 'p', 'f', 'v', 'm')`

const REFERENCES = `
select conrelid::regclass as child, c.attname as own, confrelid::regclass as parent, p.attname as other
from pg_constraint join pg_attribute c on c.attrelid = conrelid and conkey = array[c.attnum]
join pg_attribute p on p.attrelid = confrelid and confkey = array[p.attnum] where contype = 'f' and convalidated`

const VIEWS = `select c.oid::regclass as name, pg_get_viewdef(c.oid) as definition from ${RELATIONS} where relkind in ('v', 'm')`

export async function readCatalog(runSql: RunSql): Promise<CatalogRows> {
  return { columns: await runSql(COLUMNS), references: await runSql(REFERENCES), views: await runSql(VIEWS) }
}
