import type { Connection } from 'mysql2'
import type { ShardState } from '../../../shards/discover-map.ts'
import { type ShardMap, SLOTS } from '../../../shards/shard-map.ts'
import type { Departure } from '../../../shards/verify-move.ts'
import { rowsOf } from '../replicas/statement.ts'
import { hexOf, type RunSql } from './sharded-tables.ts'

/**
 * What a shard knows of itself. Every slot has a row, so that a lock never falls into a gap: `since` is the version of the map with which it came, and null while it is
 * elsewhere. `state` names the copy of the rows that left last. `staged` holds rows that arrive, until their slots do.
 */
const TABLES = [
  'dure_shards_slot (slot int primary key, since bigint)',
  'dure_shards_state (only_one int primary key, version bigint not null, copy char(36), parts bigint)',
  `dure_shards_staged (copy char(36), place bigint, version bigint not null, into_table varchar(64) character set utf8mb4 not null, content longblob not null,
    primary key (copy, place))`,
]

/** The last departure from a shard is a row of its own staging table, which needs no privileges beyond those of earlier releases. */
export async function writeDeparture(runSql: RunSql, departure: Departure): Promise<void> {
  const content = hexOf(JSON.stringify(departure))
  await runSql(
    `replace into dure_shards_staged values ('departure', 0, ${departure.version}, '', ${content})`,
  )
}

export async function readDeparture(runSql: RunSql): Promise<Departure | undefined> {
  const [row] = await runSql("select hex(content) as hex from dure_shards_staged where copy = 'departure'")
  return row && JSON.parse(Buffer.from(row.hex!, 'hex').toString())
}

/** Undefined if Dure has never used the shard. */
export async function readState(runSql: RunSql): Promise<Omit<ShardState, 'position'> | undefined> {
  const rows = await runSql(
    'select version, slot from dure_shards_state left join dure_shards_slot on since is not null',
  ).catch((error) => (error.code === 'ER_NO_SUCH_TABLE' ? [] : Promise.reject(error)))
  if (rows[0] === undefined) return undefined
  const slots = rows.flatMap(({ slot }) => (slot === null ? [] : [Number(slot)]))
  return { version: Number(rows[0].version), slots, departure: await readDeparture(runSql) }
}

/** Makes our tables once. The slots are those that the map gives to this shard when it is new. */
export async function createShard(connection: Connection, map: ShardMap, shard: string): Promise<void> {
  const runSql = (text: string) => rowsOf(connection, text)
  const isMade = await runSql('select 1 from dure_shards_state').then(
    (rows) => rows.length > 0,
    (error) => (error.code === 'ER_NO_SUCH_TABLE' ? false : Promise.reject(error)),
  )
  if (isMade) return
  for (const table of TABLES) await runSql(`create table if not exists ${table} engine = InnoDB`)
  const slots = Array.from(
    { length: SLOTS },
    (_, slot) => `(${slot}, ${map.slots[slot] === shard ? 0 : 'null'})`,
  )
  await runSql('start transaction')
  try {
    // A second process waits here for the first one, and finds the row.
    await runSql(`insert into dure_shards_state (only_one, version) values (1, ${map.changedAt[shard] ?? 0})`)
    await runSql(`insert into dure_shards_slot values ${slots.join()}`)
    await runSql('commit')
  } catch (error) {
    if ((error as { readonly code?: unknown }).code !== 'ER_DUP_ENTRY') throw error
    await runSql('rollback')
  }
}

/** A row while the shard has the slot, and has had it since that version of the map: a slot that has just come back may have been away during the read. */
export const hasSlotSql = (slot: number, version: number): string =>
  `select 1 from dure_shards_slot where slot = ${slot} and since <= ${version}`

/** The same, and the slot stays until the transaction has ended. */
export const lockSlotSql = (slot: number, version: number): string =>
  `${hasSlotSql(slot, version)} lock in share mode`

/** A row while the shard has got and lost nothing since that version of the map. It tells what time the connection shows at midnight UTC in January and in July. */
export const isUnchangedSql = (version: number): string =>
  `select concat(time(from_unixtime(1736899200)), ' ', time(from_unixtime(1752537600)), ' ', day(from_unixtime(1736899200))) as zone,
    crc32(@@time_zone) as zone_sum from dure_shards_state where version = ${version}`

/** The same as a condition for another statement, which also fails if the time zone has changed. MariaDB computes it once, in the snapshot of that statement. */
export const isUnchangedCondition = (version: number, zoneSum: number | undefined): string =>
  `(select version from dure_shards_state) = ${version}${zoneSum === undefined ? '' : ` and crc32(@@time_zone) = ${zoneSum}`}`
