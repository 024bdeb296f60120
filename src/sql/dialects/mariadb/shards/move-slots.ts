import { randomUUID } from 'node:crypto'
import type { Connection, TypeCastField } from 'mysql2'
import type { RunningStatement } from '../../../shards/running-statements.ts'
import type { MoveContext } from '../../../shards/shard-dialect.ts'
import { checkSameColumns, refuseRecovery, refuseUnowned } from '../../../shards/verify-move.ts'
import { flavorOf, VERSION_SQL } from '../flavor.ts'
import { PLAIN_ROWS, send } from '../replicas/statement.ts'
import { insertStagedRows, STRICT_MODE, stageAndDeleteRows } from './move-rows.ts'
import { readDeparture, writeDeparture } from './shard-schema.ts'
import { checkMovable, type RunSql, readTables } from './sharded-tables.ts'

// The functions in this file change session settings, and leave transactions open when they fail. So callers must close
// the connections afterwards.

const LOCK_SECONDS_MAX = 10

/**
 * Fixed session settings for moving rows between shards, so that rows are copied exactly however the servers are
 * configured. The lock timeout keeps a transaction that the application left open from blocking the move forever.
 */
const SETTINGS = `set names utf8mb4, session sql_mode = '${STRICT_MODE}', time_zone = '+00:00', autocommit = 1,
  foreign_key_checks = 1, unique_checks = 1, sql_auto_is_null = 0, sql_big_selects = 1, sql_quote_show_create = 1,
  completion_type = 'NO_CHAIN', sql_select_limit = 18446744073709551615, sql_safe_updates = 0, innodb_lock_wait_timeout = ${LOCK_SECONDS_MAX}, @dure_moving = 1`

export async function sqlRunner(connection: Connection): Promise<RunSql> {
  const typeCast = (field: TypeCastField) => field.string()
  const runSql = (async (text: string) => {
    const options = { sql: text, ...PLAIN_ROWS, typeCast, namedPlaceholders: false }
    return (await send(connection, { method: 'query', text, options, values: undefined })).rows
  }) as RunSql
  await runSql(SETTINGS)
  const flavor = flavorOf((await runSql(VERSION_SQL))[0]!.version!)
  await runSql(`set session ${flavor.moveSettings}`)
  // Use `read committed`, so that the move sees the commits of the writers it waited for, and takes no gap locks.
  await runSql('set session transaction isolation level read committed')
  return Object.assign(runSql, { flavor })
}

/** MySQL has no identifier for a statement, and reports its age in whole seconds. */
export async function readStatements(runSql: RunSql): Promise<readonly RunningStatement[]> {
  const rows =
    await runSql(`select concat(id, ' ', crc32(info)) as id, time as seconds from information_schema.processlist
    where db = database() and info is not null and id <> connection_id()`)
  return rows.map(({ id, seconds }) => ({ id: id!, ageMs: 1_000 * Number(seconds) }))
}

/** Throws if the schemas of the two shards would keep rows from being copied exactly. It changes nothing. */
export async function checkMove(
  leaving: Connection,
  arriving: Connection,
  moving: MoveContext,
): Promise<void> {
  const read = async (connection: Connection, shard: string) => {
    const runSql = await sqlRunner(connection)
    const tables = await readTables(runSql, moving.tables)
    await checkMovable(runSql, shard, tables)
    return tables
  }
  const [here, there] = [await read(leaving, moving.from), await read(arriving, moving.to)]
  for (const [i, { name, shape }] of here.entries()) checkSameColumns(name, moving, shape, there[i]!.shape)
}

/**
 * Moves hash slots and their rows from one shard to another. The source commits its deletes only after the target has
 * inserted and verified the rows. DESIGN.md has the steps.
 */
export async function moveSlots(
  leaving: Connection,
  arriving: Connection,
  moving: MoveContext,
): Promise<void> {
  const { slots, version } = moving
  const [from, to] = [await sqlRunner(leaving), await sqlRunner(arriving)]
  const tables = await readTables(from, moving.tables)
  // Turn off foreign key checks, because a cascading delete would remove rows that were not copied.
  await from('set session foreign_key_checks = 0')
  await lockState(from)
  await markSlots(from, moving, 'null', 'not null')
  const copy = { name: randomUUID(), parts: 0 }
  const digests = await stageAndDeleteRows(from, to, tables, copy, moving)
  await from(
    `update dure_shards_state set version = ${version}, copy = '${copy.name}', parts = ${copy.parts}`,
  )
  await writeDeparture(from, { version, to: moving.to, slots, digests })

  await lockState(to)
  await insertStagedRows(to, moving.to, moving, tables, { staging: to, copy, digests })
  await acceptSlots(to, moving)
  await clearStaged(to, moving)
  await from('commit')
  await to('commit')
}

/**
 * Recovers from an interrupted move between shards, so that its hash slots have an owner again. The rows go back to the
 * source shard, or to the target if the source rejects them.
 */
export async function recoverMove(
  leaving: Connection,
  arriving: Connection,
  moving: MoveContext,
): Promise<void> {
  const [from, to] = [await sqlRunner(leaving), await sqlRunner(arriving)]
  // Turn off foreign key checks, so that the rows can be restored in any order.
  await from('set session foreign_key_checks = 0')
  const left = await lockState(from)
  await lockState(to)
  const owned = `select 1 from dure_shards_slot where slot in (${moving.slots}) and since is not null limit 1`
  if ((await from(owned)).length === 0 && (await to(owned)).length === 0) {
    if (Number(left.version) !== moving.version) return
    const departure = await readDeparture(from)
    const digests = departure?.version === moving.version ? departure.digests : undefined
    const copy = { name: left.copy!, parts: Number(left.parts) }
    const place = async (runSql: RunSql, shard: string) => {
      await insertStagedRows(runSql, shard, moving, await readTables(runSql, moving.tables), {
        staging: to,
        copy,
        digests,
      })
      await acceptSlots(runSql, moving)
    }
    await from('savepoint returning_rows')
    try {
      await place(from, moving.from)
      await clearStaged(from, moving)
    } catch (returning) {
      // The rows could not be restored on the source shard, so roll back to the savepoint and insert them on the
      // target. If the rollback fails, the lock on the source is lost, so give up: completing the move without it is
      // unsafe.
      await from('rollback to returning_rows').catch(() => Promise.reject(returning))
      await place(to, moving.to).catch((forwarding) => refuseRecovery(moving, returning, forwarding))
    }
  }
  await clearStaged(to, moving)
  // Commit the source first, so that the target's staging rows are deleted only after a shard has committed the rows.
  await from('commit')
  await to('commit')
}

/** Begins a transaction and locks the shard's state row, so that a second attempt of a move waits for the first. */
async function lockState(runSql: RunSql) {
  await runSql('start transaction')
  return (await runSql('select version, copy, parts from dure_shards_state for update'))[0]!
}

async function markSlots(runSql: RunSql, moving: MoveContext, since: string, was: string): Promise<void> {
  const { affectedRows } = await runSql(
    `update dure_shards_slot set since = ${since} where slot in (${moving.slots}) and since is ${was}`,
  )
  if (affectedRows !== moving.slots.length) refuseUnowned(moving)
}

async function acceptSlots(runSql: RunSql, moving: MoveContext): Promise<void> {
  await markSlots(runSql, moving, String(moving.version), 'null')
  await runSql(`update dure_shards_state set version = ${moving.version}`)
}

const clearStaged = (runSql: RunSql, { version }: MoveContext) =>
  runSql(`delete from dure_shards_staged where version <= ${version}`)
