// A sealed store answers like a replica: every read and write fails with a transient error. See stores/DESIGN.md.

import { setTimeout as sleep } from 'node:timers/promises'
import { isStatementAborted } from '../../drivers/postgres/server-errors.ts'
import { DureError } from '../../foundation/errors.ts'
import { lockKeySql } from './schema/lock-function.ts'
import { findBlocker, type RunSql } from './schema/migration.ts'
import { STAGED_NOTIFICATION, tryNotifySql } from './schema/notifications.ts'
import { leadsSql } from './schema/timeline.ts'

/** How long each attempt waits for open transactions. All exceed `deadlock_timeout`, after which autovacuum yields. */
const WAITS_MS = [1_500, 1_500, 3_000, 3_000, 6_000, 12_000]
/** A wait for a table while the commit lock is held may be a deadlock, in which the seal must be the one to yield. */
const TABLE_LOCK_MS = 400
const RETRY_MS = 250

export interface Sealing {
  /** The name of the store's schema. */
  readonly schema: string
  /** A schema whose tables belong to the store. With it, all tables in the store's own schema are sealed too. */
  readonly applicationSchema?: string
  /** The message of the error that clients get. */
  readonly message: string
  /** Statements that run before the seal takes its locks. They prevent it by failing. */
  readonly firstSql?: string
}

/**
 * Seals a store, and runs the statements `alsoSql` in the same transaction. Nothing commits in the store afterwards.
 *
 * Errors: `timeout` if transactions stay open for too long; those of `run`.
 */
export async function seal(run: RunSql, sealing: Sealing, alsoSql = '', signal?: AbortSignal): Promise<void> {
  for (const waitMs of WAITS_MS) {
    signal?.throwIfAborted()
    try {
      await run(`set transaction isolation level read committed; ${sealSql(sealing, waitMs)}; ${alsoSql}`)
      return
    } catch (error) {
      if (!isStatementAborted(error)) throw error
    }
    await sleep(RETRY_MS)
  }
  const blocker = await findBlocker(run, sealing.schema, sealing.applicationSchema)
  throw new DureError(
    'timeout',
    `the schema ${sealing.schema} was not sealed, because it is in use by ${blocker}`,
    {
      retryable: true,
    },
  )
}

/** The statement with which a transaction makes a seal wait for it. It fails at once while a seal is waiting. */
export const holdOffSealSql = (name: string): string => `lock table "${name}".origin in row share mode nowait`

export function sealSql(sealing: Sealing, waitMs: number): string {
  const { schema: name, applicationSchema, message, firstSql = '' } = sealing
  const schema = `"${name}"`
  const isOwn = `relnamespace = '${schema}'::regnamespace`
  // Without an application's schema, the store may share its own with tables that stay in use.
  const belongs =
    applicationSchema === undefined
      ? `${isOwn} and relname in ('state', 'entry', 'lease', 'staged', 'fence')`
      : `${isOwn} and relpersistence = 'p' or relnamespace = to_regnamespace('"${applicationSchema}"')`
  const tables = `select oid from pg_class where relkind in ('r', 'p') and (
    ${belongs}) order by oid`
  const refuse = `raise read_only_sql_transaction using message = '${message.replaceAll("'", "''")}';`
  return `set local lock_timeout = ${waitMs}; ${firstSql};
${triggerFunctionSql(schema, 'return null;')};
do $seal$ declare target regclass; begin
  for target in ${tables} loop execute format('lock table only %s in share update exclusive mode', target); end loop;
  -- Older revisions lack some tables.
  if to_regclass('${schema}.origin') is not null then lock table ${schema}.origin in exclusive mode; end if;
  perform pg_advisory_xact_lock(${lockKeySql(`'${name}'`)});
  set local lock_timeout = ${TABLE_LOCK_MS};
  for target in ${tables} loop
    -- This waits for the table's remaining writers, and later ones meet the trigger.
    execute format('lock table only %s in share row exclusive mode', target);
    continue when exists (select from pg_trigger where tgrelid = target and tgname = 'dure_sealed');
    execute format('create trigger dure_sealed before insert or update or delete or truncate on %1$s execute function ${schema}.sealed();
      alter table %1$s enable always trigger dure_sealed', target);
  end loop;
  if to_regclass('${schema}.staged') is not null then
    if exists (select from ${schema}.staged) then perform ${schema}.commit(gen_random_uuid(), 1, '[]'); end if;
  end if;
  -- Idle clients then send a statement, and find the seal.
  if to_regclass('${schema}.watcher') is not null then
    perform ${tryNotifySql('channel', `'${STAGED_NOTIFICATION}'`)} from ${schema}.watcher;
  end if;
end $seal$;
${triggerFunctionSql(schema, refuse)};
create or replace function ${schema}.leads() returns boolean language plpgsql stable as $function$ begin ${refuse} end $function$`
}

/** Opens a sealed store. It does not wait for readers, such as a backup. */
export const unsealSql = (name: string): string => `set local lock_timeout = ${TABLE_LOCK_MS};
${leadsSql(`"${name}"`)}
${triggerFunctionSql(`"${name}"`, 'return null;')};
do $unseal$ begin
  drop function "${name}".sealed cascade;
exception when lock_not_available then
  -- A long transaction has read a table. The triggers stay, and do nothing.
end $unseal$`

/** An SQL condition on the row of `pg_proc` for a store's function `sealed`, which can outlive the seal. */
export const refusesWritesSql = (row: string): string =>
  `strpos(${row}.prosrc, 'read_only_sql_transaction') > 0`

const triggerFunctionSql = (schema: string, body: string): string =>
  `create or replace function ${schema}.sealed() returns trigger language plpgsql as $function$ begin ${body} end $function$`
