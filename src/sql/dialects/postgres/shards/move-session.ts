import type { CustomTypesConfig, PoolClient } from 'pg'
import type { RunningStatement } from '../../../shards/running-statements.ts'

/**
 * Runs a statement for a move of rows between shards. Every returned value is a string or null, whatever type parsers
 * the application has installed.
 */
export type RunSql = (
  text: string,
  values?: unknown[],
) => Promise<readonly Readonly<Record<string, string | null>>[]>

const STRING_PARSERS = { getTypeParser: () => (value: string) => value } as unknown as CustomTypesConfig

/** The settings that decide how values are written as text and parsed. */
export const FORMATS: Readonly<Record<string, string>> = {
  DateStyle: 'ISO, YMD',
  IntervalStyle: 'postgres',
  TimeZone: 'UTC',
  extra_float_digits: '3',
  bytea_output: 'hex',
  lc_monetary: 'C',
  xmloption: 'content',
  array_nulls: 'on',
}

const SETTINGS: Readonly<Record<string, string>> = {
  ...FORMATS,
  client_encoding: 'UTF8',
  standard_conforming_strings: 'on',
  quote_all_identifiers: 'off',
  // Raise an error if a row-level security policy would hide rows, instead of silently skipping them.
  row_security: 'off',
  // Do not wait forever for the locks of a transaction that the application left open.
  lock_timeout: '10s',
  // Disable the statement and idle timeouts: a move can take long, and one shard's transaction is idle while the other
  // works. If the machine that runs the move dies, TCP keepalives still close its connections and release the locks.
  statement_timeout: '0',
  idle_in_transaction_session_timeout: '0',
  tcp_keepalives_idle: '30',
  tcp_keepalives_interval: '10',
  tcp_keepalives_count: '3',
  // Keys are listed by ranges of pages. Compiling the statements would add to the pause of every part.
  enable_tidscan: 'on',
  jit: 'off',
  // With the default cost, each statement of a part scans the table instead of following the shard key's index.
  random_page_cost: '1.1',
  'dure.moving': 'on',
}

/**
 * Adjusts two settings for a move of rows. `pg_catalog` goes first in `search_path`, so that nothing shadows built-ins;
 * the application's schemas stay, because constraints may call functions there. `synchronous_commit` is turned on if it
 * was off, because every commit must be durable before the move's next step.
 */
const DEPENDENT_SETTINGS = `select
  pg_catalog.set_config('search_path', pg_catalog.concat_ws(', ', 'pg_catalog', nullif(pg_catalog.current_setting('search_path'), ''), 'pg_temp'), true),
  pg_catalog.set_config('synchronous_commit', coalesce(nullif(pg_catalog.current_setting('synchronous_commit'), 'off'), 'on'), true)`

export const sqlRunner =
  (client: PoolClient): RunSql =>
  async (text, values = []) =>
    [await client.query({ text, values, types: STRING_PARSERS })].flat().at(-1)!.rows

/** Applies settings to the current transaction only, so that it also works behind a connection pooler. */
export async function applySettings(
  runSql: RunSql,
  settings: Readonly<Record<string, string>>,
): Promise<void> {
  await runSql(
    'select pg_catalog.set_config(key, value, true) from pg_catalog.json_each_text($1::pg_catalog.json)',
    [JSON.stringify(settings)],
  )
}

/**
 * Begins a transaction for moving rows. It uses `read committed`, so that it sees the commits of the writers whose
 * locks it has waited for.
 */
export async function begin(runSql: RunSql): Promise<void> {
  await runSql(`begin isolation level read committed, read write; ${DEPENDENT_SETTINGS}`)
  await applySettings(runSql, SETTINGS)
}

/** Builds a query for the `Digest` of the column `content` of the query `rows`. */
export const digestSql = (rows: string): string =>
  `select json_build_object('count', count(*), 'checksum', coalesce(sum(('x' || left(md5(convert_to(content, 'UTF8')), 15))::bit(60)::bigint), 0)::text) from (${rows}) digested`

export async function readStatements(runSql: RunSql): Promise<readonly RunningStatement[]> {
  const rows =
    await runSql(`select pid || ' ' || extract(epoch from query_start) as id, extract(epoch from now() - query_start) as seconds
    from pg_catalog.pg_stat_activity
    where datname = current_database() and state = 'active' and backend_type = 'client backend' and pid <> pg_backend_pid()`)
  return rows.map(({ id, seconds }) => ({ id: id!, ageMs: Math.max(0, 1_000 * Number(seconds)) }))
}
