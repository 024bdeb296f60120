import type { Connection } from 'mysql2'
import type { ShardState } from '../../../shards/discover-map.ts'
import { type ShardMap, SLOTS } from '../../../shards/shard-map.ts'
import type { Departure } from '../../../shards/verify-move.ts'
import type { Flavor } from '../flavor.ts'
import { rowsOf } from '../replicas/statement.ts'
import { ID_SETTINGS } from './id-settings.ts'
import { hexOf, type RunSql } from './sharded-tables.ts'

/**
 * The bookkeeping tables that Dure creates on each shard.
 *
 * - `slot` has a row for every hash slot, so that locking one never takes a gap lock. `since` is the shard map version
 *   at which the slot arrived, or null while another shard owns it. `id-settings.ts` may add two columns.
 * - `state` identifies the staged copy of the rows that last moved away from this shard.
 * - `staged` holds incoming rows until the shard owns their slots.
 */
const TABLES = [
  'dure_shards_slot (slot int primary key, since bigint)',
  'dure_shards_state (only_one int primary key, version bigint not null, copy char(36), parts bigint)',
  `dure_shards_staged (copy char(36), place bigint, version bigint not null, into_table varchar(64) character set utf8mb4 not null, content longblob not null,
    primary key (copy, place))`,
]

/**
 * Records the version and checksums of the latest move of rows away from this shard. The record is a row in the
 * existing staging table instead of a new table, so that upgrading Dure needs no new database privileges.
 */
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

/** Reads which hash slots the shard owns, and its shard map version. Undefined if Dure has never used the shard. */
export async function readState(runSql: RunSql): Promise<Omit<ShardState, 'position'> | undefined> {
  const rows = await runSql(
    'select version, slot from dure_shards_state left join dure_shards_slot on since is not null',
  ).catch((error) => (error.code === 'ER_NO_SUCH_TABLE' ? [] : Promise.reject(error)))
  if (rows[0] === undefined) return undefined
  const slots = rows.flatMap(({ slot }) => (slot === null ? [] : [Number(slot)]))
  return { version: Number(rows[0].version), slots, departure: await readDeparture(runSql) }
}

/** Identifies the database whatever its address. The end of a UUID distinguishes servers with equal settings. */
export async function readIdentity(runSql: RunSql): Promise<string> {
  return JSON.stringify(await runSql('select @@hostname, @@port, @@datadir, right(uuid(), 17), database()'))
}

/**
 * Creates Dure's bookkeeping tables on a shard unless they exist. A new shard starts with the hash slots that the shard
 * map assigns to it.
 */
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
    // If another process is initializing the shard too, one of them blocks here until the other commits, and then fails
    // with a duplicate key.
    await runSql(`insert into dure_shards_state (only_one, version) values (1, ${map.changedAt[shard] ?? 0})`)
    await runSql(`insert into dure_shards_slot values ${slots.join()}`)
    await runSql('commit')
  } catch (error) {
    if ((error as { readonly code?: unknown }).code !== 'ER_DUP_ENTRY') throw error
    await runSql('rollback')
  }
}

/**
 * Builds a query that returns a row if the shard has owned the hash slot continuously since shard map `version`. It
 * runs after a read. Checking only current ownership would miss a slot that moved away during the read and then moved
 * back.
 */
export const hasSlotSql = (slot: number, version: number): string =>
  `select 1 from dure_shards_slot where slot = ${slot} and since <= ${version}`

/**
 * Builds a query that locks the hash slot, so that its rows cannot move to another shard until the transaction ends.
 * `is_owned` is the condition of `hasSlotSql`. While the slot is moving, the query returns no row, unless it `waits`.
 * It passes `mark`, a result of `markOf`, to the write checks.
 */
export const lockSlotSql = (
  slot: number,
  version: number,
  flavor: Flavor,
  waits: boolean,
  mark: string,
): string =>
  `select since <= ${version} as is_owned, @dure_id := _binary '${mark}' as mark, ${ID_SETTINGS} from dure_shards_slot where slot = ${slot} ${waits ? 'lock in share mode' : flavor.shareOrSkip}`

/** Builds a query that returns a row for each of these hash slots that is not moving. */
export const slotStatesSql = (slots: readonly number[], flavor: Flavor): string =>
  `select slot, since is not null as is_owned from dure_shards_slot where slot in (${slots}) ${flavor.shareOrSkip}`

/**
 * Builds a query that returns a row if the shard has not gained or lost hash slots since shard map `version`. The row
 * also describes the connection's time zone, as the local times of two fixed instants in January and July.
 */
export const isUnchangedSql = (version: number): string =>
  `select concat(time(from_unixtime(1736899200)), ' ', time(from_unixtime(1752537600)), ' ', day(from_unixtime(1736899200))) as zone,
    crc32(@@time_zone) as zone_sum from dure_shards_state where version = ${version}`

/**
 * Builds an SQL condition that holds if the shard has not gained or lost hash slots since shard map `version`, and the
 * connection's time zone has not changed. MariaDB evaluates it once, in the snapshot of the statement that contains it.
 */
export const isUnchangedCondition = (version: number, zoneSum: number | undefined): string =>
  `(select version from dure_shards_state) = ${version}${zoneSum === undefined ? '' : ` and crc32(@@time_zone) = ${zoneSum}`}`
