import { DureError } from '../../foundation/errors.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import { errorText } from '../core/error-text.ts'

// Queries of PostgreSQL's catalog that keep the application's objects safe when a version's schema is replaced.

/** Everything that `drop schema $1 cascade` reaches. An internal part, such as a view's rule, leads to its owner. */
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
    select bool_and(xmin = pg_current_xact_id()::xid)::text as "isNew",
      bool_or(deptype = 'i' and refobjid <> id) as is_part
    from pg_depend where (classid, objid, objsubid) = (class, id, sub)) as edges
  where not is_part and type <> 'default acl' and schema is distinct from 'pg_toast' order by 1, 2`

/** The statements that give the objects of schema $2 the privileges of their namesakes in schema $1. */
const GRANTS_SQL = `with object (namespace, kind, name, columns, acl) as (
    select oid, 'schema', '', '', nspacl from pg_namespace
    union all select relnamespace, 'table', format('.%I', relname), '', relacl from pg_class
    union all select relnamespace, 'table', format('.%I', relname), format('(%I)', attname), attacl
      from pg_attribute join pg_class on oid = attrelid where not attisdropped
    union all select pronamespace, 'routine', format('.%I(%s)', proname, oidvectortypes(proargtypes)), '', proacl
      from pg_proc)
  select format('grant %s %s on %s %I%s to %s %s', privilege_type, columns, kind, $2::text, name,
    case grantee when 0 then 'public' else grantee::regrole::text end,
    case when is_grantable then 'with grant option' end) as statement
  from object as old join object as new using (kind, name, columns), aclexplode(old.acl)
  where old.namespace = to_regnamespace(quote_ident($1)) and new.namespace = to_regnamespace(quote_ident($2))
  union all select format('alter table %s enable row level security', new.oid::regclass)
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

/** Renames `live` to `retired` and `next` to `live`. Privileges and the views in other schemas follow the name. */
export async function switchSchemas(
  sql: SqlTransaction,
  { live, retired, next }: Readonly<Record<'live' | 'retired' | 'next', string>>,
): Promise<void> {
  const statements = [...(await sql.query(GRANTS_SQL, [live, next])).rows]
  statements.push({ statement: `alter schema "${live}" rename to "${retired}"` })
  statements.push({ statement: `alter schema "${next}" rename to "${live}"` })
  for (const { type, identity, isInside } of await dependentsOf(sql, live))
    if (type === 'view' && isInside === 'false')
      statements.push(...(await sql.query(VIEW_SQL, [identity])).rows)
  await execute(sql, statements, 'change or drop that object, so that the new version can go live')
}

/** An extension exists once in a database, so the next version needs it outside the schema of the previous one. */
export async function shareExtensions(sql: SqlTransaction, schema: string): Promise<void> {
  const statement = `select format('alter extension %I set schema public', extname) as statement
    from pg_extension where extnamespace = to_regnamespace(quote_ident($1))`
  const { rows } = await sql.query(statement, [schema])
  await execute(sql, rows, 'install the extension in the schema public, where every version can use it')
}

/** Runs `create`, and throws if it dropped an object: in an empty schema, a name resolves to the application's. */
export async function refuseDrops(sql: SqlTransaction, create: () => unknown): Promise<void> {
  const names = async (): Promise<unknown[]> =>
    (await sql.query(ON_SEARCH_PATH_SQL, [])).rows.map(({ name }) => name)
  const dropped = new Set(await names())
  await create()
  for (const name of await names()) dropped.delete(name)
  if (dropped.size === 0) return
  refuseArgument(
    `create was rolled back, because it would drop ${[...dropped].join(', ')}`,
    'remove the drop statement; each version starts with an empty schema',
  )
}

async function execute(
  sql: SqlTransaction,
  rows: readonly Record<string, unknown>[],
  advice: string,
): Promise<void> {
  for (const { statement } of rows) {
    await sql.query(String(statement), []).catch((cause: { readonly code?: string }) => {
      // Only these SQLSTATE classes concern the object. Others, such as a deadlock, may be transient.
      if (!/^(42|0A)/.test(cause.code ?? '')) throw cause
      throw new DureError('invalid', `cannot ${statement} (${errorText(cause)}): ${advice}`, { cause })
    })
  }
}
