import { DureError } from '../../foundation/errors.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import { errorText } from '../core/error-text.ts'

// Queries of PostgreSQL's catalog that keep the application's objects safe when a version's schema is replaced.

/**
 * Whether this transaction, or one of its savepoints or exception blocks, wrote a visible row. Their ids are not lower
 * than its own, and are not completed. `xmin` wraps around, so an id far in the future belongs to an old row.
 */
const IS_NEW_SQL = `(select case when xid < horizon then pg_xact_status(xid::text::xid8) = 'in progress'
    else xid < horizon + 100000 end
  from (select pg_current_xact_id()::text::bigint as own, pg_snapshot_xmax(pg_current_snapshot())::text::bigint as horizon) as now,
    lateral (select own + ((xmin::text::bigint - own) & 4294967295) as xid) as writer)`

/**
 * Everything that `drop schema $1 cascade` reaches, and the columns of its tables. An internal part, such as a view's
 * rule, leads to its owner.
 */
const DEPENDENTS_SQL = `with recursive reached (class, id, sub) as (
    select tableoid, oid, 0 from pg_namespace where nspname = $1::text
    union select next.* from reached, lateral (
      select classid, objid, objsubid from pg_depend
        where (refclassid, refobjid) = (class, id) and sub in (0, refobjsubid)
      union all select refclassid, refobjid, refobjsubid from pg_depend
        where (classid, objid, deptype) = (class, id, 'i')) as next)
  select type, identity,
    type || ' ' || regexp_replace(identity, '(?<!\\w)' || quote_ident($1) || '\\.', '', 'g') as key,
    coalesce(schema = $1, strpos(identity, ' ' || quote_ident($1) || '.') > 0)::text as "isInside", "isNew"
  from reached, pg_identify_object(class, id, sub), lateral (
    select bool_and(${IS_NEW_SQL})::text as "isNew",
      bool_or(deptype = 'i' and refobjid <> id) as is_part
    from pg_depend where (classid, objid, objsubid) = (class, id, sub)) as edges
  where not is_part and type <> 'default acl' and schema is distinct from 'pg_toast'
  union all select 'column', format('%I.%s', $1::text, name), 'column ' || name, 'true', ${IS_NEW_SQL}::text
  from pg_attribute, lateral (select format('%I.%I', relname, attname) from pg_class where oid = attrelid
    and relnamespace = to_regnamespace(quote_ident($1)) and relkind in ('r', 'p')) as named (name)
  where attnum > 0 and attislocal and not attisdropped order by 1, 2`

/** The statements that give the objects of schema $2, once it is named $3, the privileges of their namesakes in $1. */
const GRANTS_SQL = `with object (namespace, kind, name, columns, acl) as not materialized (
    select oid, 'schema', '', '', nspacl from pg_namespace
    union all select relnamespace, 'table', format('.%I', relname), '', relacl from pg_class
    union all select relnamespace, 'table', format('.%I', relname), format('(%I)', attname), attacl
      from pg_attribute join pg_class on oid = attrelid where not attisdropped
    union all select pronamespace, 'routine', format('.%I(%s)', proname, oidvectortypes(proargtypes)), '', proacl
      from pg_proc),
  kept as (select kind, name, columns, old.acl from object as old join object as new using (kind, name, columns)
    where old.namespace = to_regnamespace(quote_ident($1)) and new.namespace = to_regnamespace(quote_ident($2)))
  select format('grant %s %s on %s %I%s to %s %s', privilege_type, columns, kind, $3::text, name,
    case grantee when 0 then 'public' else grantee::regrole::text end,
    case when is_grantable then 'with grant option' end) as statement
  from kept, aclexplode(acl) where kind <> 'routine' or grantee <> 0
  union all select format('revoke execute on routine %I%s from public', $3::text, name) from kept
  where kind = 'routine' and acl is not null and 0 not in (select grantee from aclexplode(acl))
  union all select format('alter table %I.%I enable row level security', $3::text, relname)
  from pg_class as old join pg_class as new using (relname) where old.relrowsecurity
    and old.relnamespace = to_regnamespace(quote_ident($1)) and new.relnamespace = to_regnamespace(quote_ident($2))`

const VIEW_SQL = `select format('create or replace view %s %s as %s', oid::regclass,
  'with (' || array_to_string(reloptions, ', ') || ')', pg_get_viewdef(oid)) as statement
  from pg_class where oid = $1::regclass`

const ON_SEARCH_PATH_SQL = `select type || ' ' || identity as name from pg_namespace, lateral (
    select classid, objid from pg_depend where (refclassid, refobjid) = (pg_namespace.tableoid, pg_namespace.oid)
    union select tableoid, oid from pg_class where relnamespace = pg_namespace.oid) as member,
  pg_identify_object(classid, objid, 0) where nspname = any (current_schemas(false))`

export type Dependent = {
  readonly type: string
  readonly identity: string
  /** The type and the name without the schema, so that it survives a rename and `pg_dump`. */
  readonly key: string
  readonly isInside: 'true' | 'false'
  /** Whether the current transaction created it. */
  readonly isNew: 'true' | 'false'
}

export async function dependentsOf(sql: SqlTransaction, schema: string): Promise<readonly Dependent[]> {
  return (await sql.query(DEPENDENTS_SQL, [schema])).rows as readonly Dependent[]
}

export const listOf = (objects: readonly Dependent[]): string =>
  objects.map(({ type, identity }) => `${type} ${identity}`).join(', ')

/** What a version has made itself, as opposed to the application. It is unknown for a version of an earlier release. */
export interface Created {
  /** The keys of the database objects that `create` and `handle` have created. */
  readonly objects?: readonly string[] | undefined
  /** The privileges that `create` has set, from `grantsOf`. The next version decides about them itself. */
  readonly grants?: readonly string[] | undefined
}

export async function grantsOf(
  sql: SqlTransaction,
  { from, to, live }: Readonly<Record<'from' | 'to' | 'live', string>>,
): Promise<string[]> {
  return (await sql.query(GRANTS_SQL, [from, to, live])).rows.map(({ statement }) => String(statement))
}

/** Renames `live` to `retired` and `next` to `live`. The application's privileges and views follow the name. */
export async function switchSchemas(
  sql: SqlTransaction,
  { live, retired, next }: Readonly<Record<'live' | 'retired' | 'next', string>>,
  { objects = [], grants = [] }: Created,
): Promise<void> {
  const statements: Record<string, unknown>[] = [
    { statement: `alter schema "${live}" rename to "${retired}"` },
    { statement: `alter schema "${next}" rename to "${live}"` },
  ]
  for (const statement of await grantsOf(sql, { from: live, to: next, live }))
    if (!grants.includes(statement)) statements.push({ statement })
  for (const { type, identity, key, isInside } of await dependentsOf(sql, live))
    if (type === 'view' && isInside === 'false' && !objects.includes(key))
      statements.push(...(await sql.query(VIEW_SQL, [identity])).rows)
  await execute(sql, statements, 'change or drop that object, so that the new version can go live')
}

/**
 * Throws if this transaction wrote to the live tables. The version under construction would lack those rows. The action
 * of a foreign key, such as `on delete cascade`, is allowed if it reaches the tables of both versions.
 */
export async function refuseWritesTo(sql: SqlTransaction, live: string): Promise<void> {
  const statement = `with written as (select oid, relname, relnamespace from pg_locks join pg_class on oid = relation
      where pid = pg_backend_pid() and mode = 'RowExclusiveLock' and relkind in ('r', 'p'))
    select relname from written as live where relnamespace = to_regnamespace(quote_ident($1)) and not exists (
      select from pg_constraint, written as parent, written as namesake
      where conrelid = live.oid and confrelid = parent.oid and parent.oid <> live.oid
        and concat(confdeltype, confupdtype) ~ '[cnd]'
        and namesake.relname = live.relname and namesake.relnamespace = to_regnamespace(quote_ident(current_schema())))`
  const [table] = (await sql.query(statement, [live])).rows
  if (table === undefined) return
  const message = `a version that is not live wrote to ${live}.${table.relname}: name the table without its schema in create and handle`
  throw new DureError('invalid', message)
}

/** An extension exists once in a database, so the next version needs it outside the schema of the previous one. */
export async function shareExtensions(sql: SqlTransaction, schema: string): Promise<void> {
  const statement = `select format('alter extension %I set schema public', extname) as statement
    from pg_extension where extnamespace = to_regnamespace(quote_ident($1))`
  const { rows } = await sql.query(statement, [schema])
  await execute(sql, rows, 'install the extension in the schema public, where every version can use it')
}

/**
 * Runs `create`. In an empty schema, `drop table if exists` resolves to the application's table. If anything was dropped,
 * `create` therefore runs again with only its own schema on the search path, where it drops only what it qualifies.
 */
export async function createSafely(sql: SqlTransaction, create: () => unknown): Promise<void> {
  const names = async (): Promise<unknown[]> =>
    (await sql.query(ON_SEARCH_PATH_SQL, [])).rows.map(({ name }) => name)
  const dropped = new Set(await names())
  await sql.query('savepoint dure_create', [])
  await create()
  for (const name of await names()) dropped.delete(name)
  if (dropped.size === 0) return
  await sql.query('rollback to savepoint dure_create', [])
  const [before] = (await sql.query(`select current_setting('search_path') as path`, [])).rows
  await sql.query(`select set_config('search_path', quote_ident(current_schema()), true)`, [])
  try {
    await create()
  } catch (cause) {
    const message = `create was rolled back, because it would drop ${[...dropped].join(', ')}: remove the drop statement; each version starts with an empty schema`
    throw new DureError('invalid', message, { cause })
  }
  await sql.query(`select set_config('search_path', $1, true)`, [before!.path])
}

async function execute(
  sql: SqlTransaction,
  rows: readonly Record<string, unknown>[],
  advice: string,
): Promise<void> {
  for (const { statement } of rows) {
    await sql.query(String(statement), []).catch((cause: { readonly code?: string }) => {
      if (cause.code === '55P03') {
        const message = `the new version goes live when other transactions allow it to ${statement}`
        throw new DureError('unavailable', message, { cause, retryable: true })
      }
      // Only these SQLSTATE classes concern the object. Others, such as a deadlock, may be transient.
      if (!/^(42|0A)/.test(cause.code ?? '')) throw cause
      throw new DureError('invalid', `cannot ${statement} (${errorText(cause)}): ${advice}`, { cause })
    })
  }
}
