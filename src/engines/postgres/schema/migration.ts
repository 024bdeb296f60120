import { codeOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { STORE_FORMAT, type StoredFormat, UNNUMBERED_FORMAT } from '../../../ports/key-value/store-format.ts'
import { MIGRATING_FORMAT, OTHER_FORMAT, UNFINISHED_FORMAT } from './format.ts'
import { grantsSql } from './grants.ts'
import { isRenamedSql } from './origin.ts'
import { hasUnnumberedRoutinesSql } from './retire-format.ts'
import { REVISION, schemaSql } from './schema-sql.ts'
import { catalogNameOf } from './store-schemas.ts'
import { countSessionsSql, NEEDS_MIGRATION, storedFormatOf } from './stored-format.ts'
import { stateSql } from './tables.ts'

/** Runs SQL. Without bind parameters (`values`), `text` can hold several statements, which run in one transaction. */
export type RunSql = (
  text: string,
  values?: readonly unknown[],
) => Promise<readonly Readonly<Record<string, unknown>>[]>

const LOCK_NOT_AVAILABLE = '55P03'
const INSUFFICIENT_PRIVILEGE = '42501'
const LIVE_SESSIONS = 'DU007'

const lockKey = (name: string): string => `hashtextextended('dure ${name}', 0)`

/**
 * Returns an SQL expression for the schema's revision, which is stored as the comment of the function `commit`. It is 0
 * if the schema is missing, and 1 if the function has no comment.
 */
export const revisionSql = (name: string): string => `case when to_regclass('"${name}".state') is null then 0
  else coalesce(obj_description(to_regprocedure('"${name}".commit(uuid, bigint, jsonb)'), 'pg_proc'), '1')::int end`

/**
 * Takes the locks of a migration:
 * 1. A lock on each table that blocks no reads or writes. Waiting for it longer than `deadlock_timeout` (1 s by default)
 *    cancels a running autovacuum.
 * 2. The commit lock, so that no commit runs during the migration.
 *
 * Later waits for table locks block other statements, so they are short. They also end before `deadlock_timeout`, so
 * that the migration yields in a deadlock.
 */
const lockSql = (name: string, commitLockMs: number, tableLockMs: number): string =>
  `set local statement_timeout = 0; set local lock_timeout = ${commitLockMs};
do $lock$ declare target regclass; begin
  for target in select oid from pg_class where relnamespace = to_regnamespace('"${name}"') and relkind = 'r' order by oid loop
    execute format('lock table %s in share update exclusive mode', target);
  end loop;
end $lock$;
select pg_advisory_xact_lock(${lockKey(name)});
set local lock_timeout = ${tableLockMs};`

/**
 * Refuses a newer store, and an older one on which a process works. It follows `lockSql`, so no session can start meanwhile.
 * It also waits for the transactions that have staged rows, because those must be there before the rows are migrated.
 */
const guardSql = (name: string): string => {
  const schema = `"${name}"`
  return `do $guard$ begin
  if to_regclass('${schema}.state') is null then return; end if;
  if (${revisionSql(name)}) > ${REVISION} or exists (select from ${schema}.state where abs(format) > ${STORE_FORMAT}) then
    raise sqlstate '${OTHER_FORMAT}' using message = 'the schema ${schema} belongs to a newer release of Dure than this script, which has format ${STORE_FORMAT}: upgrade Dure';
  end if;
  if exists (select from ${schema}.state where ${NEEDS_MIGRATION}) then
    if (${countSessionsSql(schema)}) > 0 then
      raise sqlstate '${LIVE_SESSIONS}' using message =
        'a process is still working on the schema ${schema}, so nothing was changed: stop the applications, and try again';
    end if;
    if to_regclass('${schema}.staged') is not null then lock table ${schema}.staged, ${schema}.fence in share mode; end if;
  end if;
end $guard$;`
}

const upgradeSql = (name: string): string => `${guardSql(name)}\n${schemaSql(`"${name}"`, `'${name}'`)}`

/** Builds the script that `dure migrate --sql` prints. `name` is a validated schema name. */
export const migrationScript = (name: string, role: string | undefined): string =>
  `-- Creates the schema "${name}" of Dure, or begins its migration to format ${STORE_FORMAT}. It is safe to run again.
-- Run it in one transaction (psql --single-transaction). After a lock timeout, run it again.
-- For a store of an older format, stop the applications first. Afterwards run dure migrate, which then needs no DDL privileges.
${lockSql(name, 10_000, 500)}
${upgradeSql(name)}${role === undefined ? '' : grantsSql(name, role)}`

/** What a database has of a store. */
export interface SchemaState {
  /** Undefined if the schema is missing. */
  readonly stored: StoredFormat | undefined
  /** Whether a copy or a restore is filling the schema. */
  readonly isUnfinished: boolean
  readonly isRenamed: boolean
  readonly revision: number
}

/** A query for the names of the database's schemas that an earlier release has set up. */
export const OLDER_SCHEMAS_SQL = `select nspname as name from pg_proc join pg_namespace on pg_namespace.oid = pronamespace
  where proname = 'commit' and pg_get_function_identity_arguments(pg_proc.oid) like '% uuid, % bigint, % jsonb' and pronargs = 3
    and coalesce(substring(obj_description(pg_proc.oid, 'pg_proc') from '^\\d+$')::int, 1) < ${REVISION} order by 1`

/** Changes nothing, and works on every revision. Like every read, it fails on a replica and in a sealed store. */
export async function readSchemaState(run: RunSql, name: string): Promise<SchemaState> {
  const schema = `"${name}"`
  const select = (text: string): ReturnType<RunSql> =>
    run(text).catch((error: unknown) => {
      throw explainPrivileges(error, name)
    })
  const [row] = await select(`select ${revisionSql(name)} as revision, ${isRenamedSql(schema)} as is_renamed,
    ${hasUnnumberedRoutinesSql(schema)} as is_unnumbered`)
  const found = { revision: Number(row!.revision), isRenamed: row!.is_renamed === true }
  if (found.revision === 0) return { ...found, stored: undefined, isUnfinished: false }
  const [state] = await select(`select (select format from ${stateSql(schema)}) where ${schema}.leads()`)
  const value = state!.format as number | null
  const isUnfinished = value === UNFINISHED_FORMAT
  // Without a number, as after a truncation, the routines decide.
  const fallback = row!.is_unnumbered ? UNNUMBERED_FORMAT : STORE_FORMAT
  return { ...found, stored: storedFormatOf(value === null || isUnfinished ? fallback : value), isUnfinished }
}

const needsScript = ({ revision, isRenamed }: SchemaState): boolean => revision < REVISION || isRenamed

/**
 * Creates a missing schema, and repairs the functions of a renamed or copied one. The caller has
 * checked the format. If another session holds a lock that it needs, it throws a transient error that names the session.
 */
export async function setUpSchema(run: RunSql, name: string, found: SchemaState): Promise<void> {
  if (!needsScript(found)) return
  // Another process may have done it in the meantime. An older store that has appeared since is left to `dure migrate`.
  const isDue = `((${revisionSql(name)}) < ${REVISION} or ${isRenamedSql(`"${name}"`)})`
  const isAllowed = found.stored !== undefined ? 'true' : `not ${hasUnnumberedRoutinesSql(`"${name}"`)}`
  await change(run, name, found, conditionalSql(`${isDue} and ${isAllowed}`, upgradeSql(name)))
}

/** Brings the objects of an existing store up to date, and marks it as migrating, in one transaction. */
export function markMigrating(run: RunSql, name: string, found: SchemaState): Promise<void> {
  const schema = `"${name}"`
  const script = needsScript(found) ? upgradeSql(name) : guardSql(name)
  const mark = `select ${schema}.check_origin(); update ${schema}.state set format = ${MIGRATING_FORMAT}`
  return change(run, name, found, `${script}\n${mark}`)
}

export async function markMigrated(run: RunSql, name: string): Promise<void> {
  await run(`set transaction isolation level read committed; select pg_advisory_xact_lock(${lockKey(name)});
    update "${name}".state set format = ${STORE_FORMAT} where format = ${MIGRATING_FORMAT}`)
}

const conditionalSql = (condition: string, script: string): string =>
  `do $migration$ begin if ${condition} then execute $script$${script}$script$; end if; end $migration$`

async function change(run: RunSql, name: string, found: SchemaState, script: string): Promise<void> {
  const { stored, isRenamed } = found
  if (stored === undefined) await refuseStoreOfCatalog(run, name)
  // Without DDL, the commit lock is enough, and the role may lack the privileges to lock some tables.
  const locks = needsScript(found)
    ? lockSql(name, 1_500, 100)
    : `set local lock_timeout = 1500; select pg_advisory_xact_lock(${lockKey(name)}); set local lock_timeout = 100;`
  try {
    await run(`set transaction isolation level read committed; ${locks}\n${script}`)
  } catch (cause) {
    const { message } = cause as Error
    const state = `the schema "${name}" ${isRenamed ? 'was renamed' : stored === undefined ? 'is missing' : `has format ${stored.format}`}`
    switch (codeOf(cause)) {
      case LOCK_NOT_AVAILABLE: {
        const waiting = `${state}, and the migration is waiting for ${await findBlocker(run, name)}`
        throw Object.assign(new Error(waiting, { cause }), { code: LOCK_NOT_AVAILABLE })
      }
      case LIVE_SESSIONS:
        throw new DureError('unavailable', message, { cause })
      case OTHER_FORMAT:
        throw new DureError('data-directory', message, { cause })
      case INSUFFICIENT_PRIVILEGE: {
        const advice = `${adviceFor(name)}. Leave out --role if this role should only read`
        throw new DureError('invalid', `${state}, but this role may not change it (${message}): ${advice}`, {
          cause,
        })
      }
      default:
        throw cause
    }
  }
}

/** Only `openStores` and its moves create its stores. An empty one on the wrong server would accept jobs that nobody runs. */
async function refuseStoreOfCatalog(run: RunSql, name: string): Promise<void> {
  const [, prefix, number] = /^(.+)_(\d+)$/.exec(name) ?? []
  if (prefix === undefined) return
  const text = `select from pg_class join pg_namespace on pg_namespace.oid = relnamespace where nspname = $1 and relname = 'store_layout'`
  if ((await run(text, [catalogNameOf(prefix)])).length === 0) return
  const problem = `the schema "${name}" belongs to store ${number} of openStores, which is not on this server`
  throw new DureError('invalid', `${problem}: dure stores status shows where it is`)
}

/**
 * Adds advice about the required privileges to a "permission denied" error from opening a schema. Other errors are
 * returned unchanged.
 */
export function explainPrivileges(error: unknown, name: string): unknown {
  if (!isPrivilegeError(error)) return error
  const problem = `this role may not use the schema "${name}" (${(error as Error).message})`
  const advice = `${adviceFor(name)}, which lets the role write. ${READER_ADVICE}`
  return new DureError('invalid', `${problem}: ${advice}`, { cause: error })
}

export const isPrivilegeError = (error: unknown): boolean => codeOf(error) === INSUFFICIENT_PRIVILEGE

const READER_ADVICE =
  'A role that only reads needs USAGE on the schema, SELECT on its tables, and EXECUTE on its functions except add_job'

const adviceFor = (name: string): string =>
  `have its owner apply the output of dure migrate --sql${name === 'dure' ? '' : ` --schema ${name}`} --role ROLE`

/** Describes the oldest transaction that holds the commit lock, or a lock on a table of either schema. */
export async function findBlocker(run: RunSql, name: string, otherName = name): Promise<string> {
  const [row] = await run(`
    select pid, application_name, state, round(extract(epoch from now() - xact_start)) as seconds
    from pg_locks left join pg_stat_activity using (pid)
    where granted and pid is distinct from pg_backend_pid() and database = (select oid from pg_database where datname = current_database())
      and (relation in (select oid from pg_class where relnamespace in (to_regnamespace('"${name}"'), to_regnamespace('"${otherName}"')))
        or (locktype = 'advisory' and (classid::bigint << 32 | objid::bigint) = ${lockKey(name)}))
    order by locktype = 'advisory' desc, xact_start nulls first limit 1`)
  if (row === undefined) return 'a lock that another session held'
  if (row.pid === null) return 'a prepared transaction (see pg_prepared_xacts)'
  // PostgreSQL hides the state and the age of another role's session, so they may be missing.
  const details = [row.application_name, row.state, row.seconds && `open for ${row.seconds} s`].filter(
    Boolean,
  )
  const described = details.length === 0 ? '' : ` (${details.join(', ')})`
  return `the transaction of session ${row.pid}${described}: let it end, or run select pg_terminate_backend(${row.pid})`
}
