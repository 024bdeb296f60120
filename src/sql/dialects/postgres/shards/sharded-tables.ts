import { COUNTED_ROWS_MAX, type RowCounts } from '../../../shards/existing-rows.ts'
import { checkTablesNamed, type ShardTables } from '../../../shards/shard-options.ts'
import { refuseSchema, unmovedReference } from '../../../shards/verify-move.ts'
import { begin, digestSql, type RunSql } from './move-session.ts'

export interface ShardedTable {
  /** The table's name as the application wrote it in the `tables` argument of `rebalance`. */
  readonly name: string
  readonly oid: string
  /** The quoted, schema-qualified name. */
  readonly relation: string
  /** The quoted shard key column. */
  readonly key: string
  /** The type of the shard key, if its values are equal exactly when their texts are. */
  readonly exactKeyType: string | undefined
  /** The quoted column names, without generated columns. */
  readonly columns: readonly string[]
  /** A description of the schema, which must be equal on both shards. */
  readonly shape: string
}

export interface ForeignKey {
  readonly name: string
  /** The names of the referencing and the referenced table. For a partition, the name of its root table. */
  readonly child: string
  readonly parent: string
  /** The SQL join condition of the foreign key, written with the table aliases `child` and `parent`. */
  readonly condition: string
  /** Whether deleting the parent deletes or updates the child. */
  readonly cascades: boolean
}

export const TABLES = `
select c.oid::regclass::text as name, c.oid, format('%I.%I', n.nspname, c.relname) as relation, n.oid as schema, (
  select coalesce(json_agg(json_build_object(
    'name', attname, 'quoted', quote_ident(attname), 'type', format_type(atttypid, atttypmod), 'hasDefault', atthasdef or attidentity <> '',
    'isKeyPart', exists (select from pg_index where indrelid = c.oid and indisunique and attnum = any(indkey)),
    'isReadable', has_column_privilege(c.oid, attnum, 'select'),
    'generated', (select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = c.oid and adnum = attnum and attgenerated <> '')
  ) order by attnum), '[]') from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped
) as columns
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.relkind in ('r', 'p') and not c.relispartition and n.nspname !~ '^(pg_|information_schema$|dure)'`

const READABLE_TABLES = `select * from (${TABLES}) listed
where has_schema_privilege(schema, 'usage') and has_any_column_privilege(oid, 'select')`

const rootOf = (oid: string): string => `coalesce(pg_partition_root(${oid}), ${oid}::regclass)`

const FOREIGN_KEYS = `
select conname as name, ${rootOf('conrelid')}::text as child, ${rootOf('confrelid')}::text as parent, confdeltype not in ('a', 'r') as cascades, (
  select string_agg(format('parent.%I = child.%I', p.attname, c.attname), ' and ') from unnest(conkey, confkey) pair (own, other)
  join pg_attribute c on c.attrelid = conrelid and c.attnum = own join pg_attribute p on p.attrelid = confrelid and p.attnum = other
) as condition
from pg_constraint where contype = 'f' and conparentid = 0 and ${rootOf('confrelid')}::oid = any($1::oid[])`

/**
 * Queries the schema features that would make moving rows unsafe, such as row-level security or triggers, with advice
 * for each. Bits 4 and 8 of `tgtype` mean insert and delete, as do the `ev_type` values 3 and 4.
 */
const OBSTACLES = `
with moved as (select oid, oid::regclass::text as name, relkind from pg_class c where ${rootOf('c.oid')}::oid = any($1::oid[]))
select format('row-level security on %s may hide rows from %I: call rebalance as a role with BYPASSRLS, or as the owner of a table that does not force it', name, current_user) as problem
  from moved where oid = any($1::oid[]) and row_security_active(oid)
union all select format('%s inherits from %s, so rows would move twice or change their table: use declarative partitioning, or "alter table %1$s no inherit %2$s"', inhrelid::regclass, inhparent::regclass)
  from pg_inherits join pg_class child on child.oid = inhrelid where not relispartition and (inhrelid = any($1::oid[]) or inhparent = any($1::oid[]))
union all select format('the partition %s is a foreign table, which a move cannot roll back: detach it', name) from moved where relkind = 'f'
union all select format('the trigger %I on %s would run for moved rows: disable it, or give it the condition "when (current_setting(''dure.moving'', true) is distinct from ''on'')"', tgname, name)
  from moved join pg_trigger t on tgrelid = moved.oid join pg_proc p on p.oid = tgfoid
  where not tgisinternal and tgenabled in ('O', 'A') and tgtype & 12 <> 0 and strpos(pg_get_triggerdef(t.oid) || prosrc, 'dure.moving') = 0
union all select format('%s.%I may refer to large objects, which do not move: store the contents as bytea', name, attname)
  from moved join pg_attribute on attrelid = moved.oid and attnum > 0 join pg_type t on t.oid = atttypid left join pg_type e on e.oid = t.typelem
  where 'oid'::regtype in (t.oid, t.typbasetype, e.oid, e.typbasetype) and exists (select from pg_largeobject_metadata)
union all select format('the rule %I on %s would rewrite the move: drop or disable it', rulename, name)
  from moved join pg_rewrite on ev_class = moved.oid where ev_type in ('3', '4') and ev_enabled in ('O', 'A')`

interface Column {
  readonly name: string
  readonly quoted: string
  readonly type: string
  readonly hasDefault: boolean
  readonly isKeyPart: boolean
  readonly isReadable: boolean
  readonly generated: string | null
}

/** Types that print with decimals. Queries would be routed by the hash of `1`, but rows placed by that of `1.00`. */
export const PRINTS_DECIMALS = /^(money|numeric\(\d+,[1-9]\d*\))$/

export type KeyedTable = Pick<ShardedTable, 'name' | 'relation' | 'key'>

/** The sharded tables that exist, and have a shard key by which rows can be placed. */
export async function readKeys(runSql: RunSql, tables: ShardTables): Promise<readonly KeyedTable[]> {
  return (await runSql(READABLE_TABLES)).flatMap(({ name, relation, columns }) => {
    const by = (JSON.parse(columns!) as readonly Column[]).find((column) => column.name === tables[name!])
    return by && !PRINTS_DECIMALS.test(by.type) ? [{ name: name!, relation: relation!, key: by.quoted }] : []
  })
}

export async function readKeyTypes(
  runSql: RunSql,
  tables: ShardTables,
): Promise<ReadonlyMap<string, string | undefined>> {
  await begin(runSql)
  const found = await runSql(TABLES)
  await runSql('rollback')
  return new Map(
    found.map(({ name, columns }) => [
      name!,
      (JSON.parse(columns!) as readonly Column[]).find((column) => column.name === tables[name!])?.type,
    ]),
  )
}

/**
 * Reads the schemas of the sharded tables. `tables` must list every table, because a forgotten one would leave its rows
 * behind.
 */
export async function readTables(
  runSql: RunSql,
  shard: string,
  tables: ShardTables,
): Promise<ShardedTable[]> {
  const found = new Map((await runSql(TABLES)).map((row) => [row.name!, row]))
  checkTablesNamed(tables, [...found.keys()])
  return Object.entries(tables).flatMap(([name, key]) => {
    if (key === null) return []
    const row = found.get(name)!
    const all = JSON.parse(row.columns!) as readonly Column[]
    const by = all.find((column) => column.name === key)
    if (by === undefined) refuseSchema(shard, [`${name} has no column ${key}: name the column with the id`])
    if (PRINTS_DECIMALS.test(by!.type)) {
      refuseSchema(shard, [
        `the id ${key} of ${name} is ${by!.type}, which is printed with decimals: use an integer or text column`,
      ])
    }
    const shape = all.map(
      ({ quoted, type, generated }) => `${quoted} ${type}${generated === null ? '' : ` as ${generated}`}`,
    )
    const columns = all.filter(({ generated }) => generated === null).map(({ quoted }) => quoted)
    const exactKeyType = /^(smallint|integer|bigint|uuid)$/.exec(by!.type)?.[0]
    return {
      name,
      oid: row.oid!,
      relation: row.relation!,
      key: by!.quoted,
      exactKeyType,
      columns,
      shape: shape.join(', '),
    }
  })
}

/** The foreign keys that refer to these tables. */
export async function readForeignKeys(
  runSql: RunSql,
  tables: readonly ShardedTable[],
): Promise<ForeignKey[]> {
  const rows = await runSql(FOREIGN_KEYS, [tables.map(({ oid }) => oid)])
  return rows.map((row) => ({ ...row, cascades: row.cascades === 't' }) as ForeignKey)
}

/** Throws if anything in the schema would cause a move between shards to hide, change, add or delete rows. */
export async function checkMovable(
  runSql: RunSql,
  shard: string,
  tables: readonly ShardedTable[],
): Promise<void> {
  const obstacles = await runSql(OBSTACLES, [tables.map(({ oid }) => oid)])
  const unmoved = (await readForeignKeys(runSql, tables)).filter(
    ({ child }) => !tables.some(({ name }) => name === child),
  )
  refuseSchema(shard, [
    ...obstacles.map(({ problem }) => problem!),
    ...unmoved.map(({ child, parent, name }) => unmovedReference(child, parent, name)),
  ])
}

/** Counts the rows of the tables that the role may read. Under row-level security, a table with any data counts as 1. */
export async function countRows(runSql: RunSql): Promise<RowCounts> {
  const counts = new Map<string, number>()
  const tables = await runSql(`select name, relation, case when row_security_active(oid) then
    sign(pg_relation_size(oid) + (select coalesce(sum(pg_relation_size(relid)), 0) from pg_partition_tree(oid))) end as count
    from (${READABLE_TABLES}) readable`)
  for (const { name, relation, count } of tables) {
    const counting = `select count(*) from (select from ${relation} limit ${COUNTED_ROWS_MAX}) counted`
    counts.set(name!, Number(count ?? (await runSql(counting))[0]!.count))
  }
  return counts
}

const isTimestamp = ({ type }: Column): boolean => type.startsWith('timestamp')

export const checksumRows = (runSql: RunSql, table: string): Promise<string> =>
  checksumOf(runSql, table, (column) => !column.hasDefault && !isTimestamp(column), COUNTED_ROWS_MAX)

export const checksumReference = (runSql: RunSql, table: string): Promise<string> =>
  checksumOf(
    runSql,
    table,
    (column) => column.generated === null && (column.isKeyPart || !isTimestamp(column)),
    'all',
  )

async function checksumOf(
  runSql: RunSql,
  table: string,
  isCompared: (column: Column) => boolean,
  limit: number | 'all',
): Promise<string> {
  await begin(runSql)
  await runSql(
    'set local row_security = on; set local synchronize_seqscans = off; set local max_parallel_workers_per_gather = 0',
  )
  const [found] = await runSql(`${READABLE_TABLES} and name = $1`, [table])
  const compared = (JSON.parse(found?.columns ?? '[]') as readonly Column[])
    .filter((column) => column.isReadable && isCompared(column))
    .map(({ quoted }) => quoted)
  const rows = `select row(${compared.sort()})::text as content from ${found?.relation} limit ${limit}`
  const [row] = found ? await runSql(`select (${digestSql(rows)}) as digest`) : []
  await runSql('rollback')
  return row?.digest ?? ''
}
