import { codeOf } from '../../../../foundation/error-details.ts'
import { DureError } from '../../../../foundation/errors.ts'
import type { ShardState } from '../../../shards/discover-map.ts'
import { type ShardMap, SLOTS } from '../../../shards/shard-map.ts'
import type { Departure } from '../../../shards/verify-move.ts'
import type { ExtraStatement } from '../pipeline.ts'
import type { RunSql } from './move-session.ts'

/**
 * The bookkeeping tables that Dure creates on each shard.
 *
 * - `slot` has a row for each hash slot that the shard owns. A writer locks that row, as a foreign key locks the
 *   referenced row, and it is deleted when the slot moves away. `since` is the shard map version at which the slot
 *   arrived; shards created by an earlier release lack that column.
 * - `staged` holds incoming rows until the shard owns their slots.
 */
const TABLES = `
create schema if not exists dure_shards;
create table if not exists dure_shards.slot (slot int primary key);
alter table dure_shards.slot add column if not exists since bigint not null default 0;
create table if not exists dure_shards.state (only_one boolean primary key default true check (only_one), version bigint not null);
create table if not exists dure_shards.staged (place bigserial primary key, into_table text not null, content text not null);`

/**
 * Records the version and checksums of the latest move of rows away from this shard. The record is row 0 of the
 * existing staging table instead of a new table, so that upgrading Dure needs no new database privileges.
 */
export async function writeDeparture(runSql: RunSql, departure: Departure): Promise<void> {
  await runSql(
    "insert into dure_shards.staged values (0, '', $1) on conflict (place) do update set content = excluded.content",
    [JSON.stringify(departure)],
  )
}

export async function readDeparture(runSql: RunSql): Promise<Departure | undefined> {
  const [row] = await runSql('select content from dure_shards.staged where place = 0')
  return row && JSON.parse(row.content!)
}

/** Reads which hash slots the shard owns, and its shard map version. Undefined if Dure has never used the shard. */
export async function readState(runSql: RunSql): Promise<Omit<ShardState, 'position'> | undefined> {
  const made = await runSql("select from pg_tables where schemaname = 'dure_shards' and tablename = 'state'")
  if (made.length === 0) return undefined
  const [row] = await runSql(
    'select version, array_to_json(array(select slot from dure_shards.slot)) as slots from dure_shards.state',
  )
  if (row === undefined) return undefined
  const slots = JSON.parse(row.slots!) as number[]
  return { version: Number(row.version), slots, departure: await readDeparture(runSql) }
}

export const NO_PRIVILEGE = '42501'

/** Rethrows an error of `readState`, with advice if the role may not read Dure's tables. */
export function explainDenied(shard: string, error: Error): never {
  if (codeOf(error) !== NO_PRIVILEGE) throw error
  throw new DureError(
    'invalid',
    `the role can't read which ids the shard ${shard} owns (${error.message}): on each shard, run "grant usage on schema dure_shards to ROLE; grant select on all tables in schema dure_shards to ROLE", and for a role that writes, "grant update on dure_shards.slot to ROLE"`,
    { cause: error },
  )
}

/** Identifies the database whatever its address. The system identifier would not do, because clones share it. */
export async function readIdentity(runSql: RunSql): Promise<string> {
  return JSON.stringify(
    await runSql('select extract(epoch from pg_postmaster_start_time()), current_database()'),
  )
}

/** A query that returns a row if the shard has the current version of Dure's bookkeeping tables. */
export const SCHEMA_EXISTS_SQL = `select from pg_attribute where attrelid = to_regclass('dure_shards.slot') and attname = 'since'`

/**
 * Builds the SQL that creates Dure's bookkeeping tables on a shard unless they exist. A new shard starts with the hash
 * slots that the shard map assigns to it.
 */
export function createShardSql(map: ShardMap, shard: string): string {
  const slots = map.slots.flatMap((owner, slot) => (owner === shard ? [`(${slot})`] : []))
  const isNew = 'not exists (select from dure_shards.state)'
  const given =
    slots.length === 0
      ? ''
      : `insert into dure_shards.slot (slot) select * from (values ${slots.join()}) given where ${isNew};`
  return `begin;
select pg_advisory_xact_lock(hashtextextended('dure_shards', 0));
${TABLES}
${given}
insert into dure_shards.state (version) select ${map.changedAt[shard] ?? 0} where ${isNew};
commit`
}

/**
 * Builds a query that returns a row if the shard has owned the hash slot continuously since shard map `version`. It
 * runs after a read. Checking only current ownership would miss a slot that moved away during the read and then moved
 * back.
 */
export const hasSlotSql = (slot: number, version: number): ExtraStatement => ({
  name: 'dure_has_slot',
  text: 'select from dure_shards.slot where slot = $1 and since <= $2',
  values: [String(slot), String(version)],
})

/**
 * Like `hasSlotSql`, the query returns a row if the shard owns the hash slot. It also locks the slot, so that its rows
 * cannot move to another shard until the transaction ends. While the slot is moving, the query returns no row, unless it
 * `waits`. It passes `mark`, a result of `markOf`, to the write checks.
 */
export const lockSlotSql = (slot: number, version: number, waits: boolean, mark: string): string =>
  `select pg_catalog.set_config('dure.id', '${mark}', true) from dure_shards.slot where slot = ${checked(slot)} and since <= ${version} for key share${waits ? '' : ' skip locked'}`

/** Like `hasSlotSql`, the query returns a row if the shard owns the hash slot. It has the transaction's timeouts. */
export const lockTimeoutsSql = (slot: number, version: number): string =>
  `select 1000 * extract(epoch from current_setting('lock_timeout')::interval) as lock_ms,
  1000 * extract(epoch from current_setting('statement_timeout')::interval) as statement_ms
  from dure_shards.slot where slot = ${checked(slot)} and since <= ${version}`

/** Builds a query for the `SlotState` of those of these hash slots that are not absent. */
export const slotStatesSql = (slots: readonly number[]): string =>
  `select slot, coalesce((select 'owned' from dure_shards.slot where slot = asked.slot for key share skip locked), 'moving') as state
  from dure_shards.slot asked where slot in (${slots.map(checked)})`

/** Builds a query that returns a row if the shard has not gained or lost hash slots since shard map `version`. */
export const isUnchangedSql = (version: number): ExtraStatement => ({
  name: 'dure_is_unchanged',
  text: 'select from dure_shards.state where version = $1',
  values: [String(version)],
})

function checked(slot: number): number {
  if (!(Number.isInteger(slot) && slot >= 0 && slot < SLOTS)) throw new RangeError(`there is no slot ${slot}`)
  return slot
}
