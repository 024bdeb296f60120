import type { ShardState } from '../../../shards/discover-map.ts'
import { type ShardMap, SLOTS } from '../../../shards/shard-map.ts'
import type { Departure } from '../../../shards/verify-move.ts'
import type { ExtraStatement } from '../pipeline.ts'
import type { RunSql } from './move-session.ts'

/**
 * What a shard knows of itself. Whoever writes locks the row of its slot, as a foreign key does with what it refers to; a slot that leaves takes its row with it.
 * `since` is the version of the map with which it came; shards of an earlier release lack that column. `staged` holds rows that arrive, until their slots do.
 */
const TABLES = `
create schema if not exists dure_shards;
create table if not exists dure_shards.slot (slot int primary key);
alter table dure_shards.slot add column if not exists since bigint not null default 0;
create table if not exists dure_shards.state (only_one boolean primary key default true check (only_one), version bigint not null);
create table if not exists dure_shards.staged (place bigserial primary key, into_table text not null, content text not null);`

/** The last departure from a shard is row 0 of its own staging table, which needs no privileges beyond those of earlier releases. */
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

/** Undefined if Dure has never used the shard. */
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

/** A row if the shard has these tables as they are now. */
export const SCHEMA_EXISTS_SQL = `select from pg_attribute where attrelid = to_regclass('dure_shards.slot') and attname = 'since'`

/** Makes them once; the slots are those that the map gives to this shard when it is new. */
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

/** A row while the shard has the slot, and has had it since that version of the map: a slot that has just come back may have been away during the read. */
export const hasSlotSql = (slot: number, version: number): ExtraStatement => ({
  name: 'dure_has_slot',
  text: 'select from dure_shards.slot where slot = $1 and since <= $2',
  values: [String(slot), String(version)],
})

/** The same, and the slot stays until the transaction has ended. */
export const lockSlotSql = (slot: number, version: number): string =>
  `select from dure_shards.slot where slot = ${checked(slot)} and since <= ${version} for key share`

/** A row while the shard has got and lost nothing since that version of the map. */
export const isUnchangedSql = (version: number): ExtraStatement => ({
  name: 'dure_is_unchanged',
  text: 'select from dure_shards.state where version = $1',
  values: [String(version)],
})

function checked(slot: number): number {
  if (!(Number.isInteger(slot) && slot >= 0 && slot < SLOTS)) throw new RangeError(`there is no slot ${slot}`)
  return slot
}
