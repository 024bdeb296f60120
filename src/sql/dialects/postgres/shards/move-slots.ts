import type { PoolClient } from 'pg'
import type { MoveContext } from '../../../shards/shard-dialect.ts'
import {
  checkSameColumns,
  checkStagedTables,
  refuseRecovery,
  refuseUnowned,
} from '../../../shards/verify-move.ts'
import { advanceSequences } from './generated-columns.ts'
import { insertStagedRows, literalOf, stage, stageAndDeleteRows, stagedDigests } from './move-rows.ts'
import { applySettings, begin, FORMATS, type RunSql, sqlRunner } from './move-session.ts'
import { readDeparture, writeDeparture } from './shard-schema.ts'
import { checkMovable, readTables, type ShardedTable } from './sharded-tables.ts'

// These functions leave transactions open when they fail. The caller then closes both connections.

const CLEAR_STAGED = 'delete from dure_shards.staged'

/** Throws if the schemas of the two shards would keep rows from being copied exactly. It changes nothing. */
export async function checkMove(
  leaving: PoolClient,
  arriving: PoolClient,
  moving: MoveContext,
): Promise<void> {
  const read = async (runSql: RunSql, shard: string) => {
    await begin(runSql)
    const tables = await readTables(runSql, shard, moving.tables)
    await checkMovable(runSql, shard, tables)
    await runSql('rollback')
    return tables
  }
  const [here, there] = [
    await read(sqlRunner(leaving), moving.from),
    await read(sqlRunner(arriving), moving.to),
  ]
  for (const [i, { name, shape }] of here.entries()) checkSameColumns(name, moving, shape, there[i]!.shape)
}

/**
 * Moves hash slots and their rows from one shard to another. The source commits its deletes only after the target has
 * inserted and verified the rows. DESIGN.md has the steps.
 */
export async function moveSlots(
  leaving: PoolClient,
  arriving: PoolClient,
  moving: MoveContext,
): Promise<void> {
  const { slots, version } = moving
  const [from, to] = [sqlRunner(leaving), sqlRunner(arriving)]
  await lockState(from)
  const released = await from('delete from dure_shards.slot where slot = any($1) returning slot', [slots])
  if (released.length !== slots.length) refuseUnowned(moving)
  await lockState(to)
  await to(CLEAR_STAGED)
  const digests = await stageAndDeleteRows(
    from,
    to,
    await readTables(from, moving.from, moving.tables),
    moving,
  )
  await from(`update dure_shards.state set version = ${version}`)
  await writeDeparture(from, { version, to: moving.to, slots, digests })
  await to('commit')

  await lockState(to)
  const tables = await readTables(to, moving.to, moving.tables)
  await insertStagedRows(to, moving.to, tables, digests)
  await advanceAll(
    to,
    tables.filter(({ name }) => digests[name]!.count > 0),
    moving,
  )
  await acceptSlots(to, moving)
  await from('commit')
  await to('commit')
}

/**
 * Recovers from an interrupted move between shards, so that its hash slots have an owner again. The rows go back to the
 * source shard, or to the target if the source rejects them.
 */
export async function recoverMove(
  leaving: PoolClient,
  arriving: PoolClient,
  moving: MoveContext,
): Promise<void> {
  const [from, to] = [sqlRunner(leaving), sqlRunner(arriving)]
  const names = Object.keys(FORMATS).map((name) => `current_setting('${name}') as "${name}"`)
  const [ownFormats] = await from(`select ${names}`)
  const version = await lockState(from)
  await lockState(to)
  const owns = async (runSql: RunSql) =>
    (await runSql('select from dure_shards.slot where slot = any($1) limit 1', [moving.slots])).length > 0
  if ((await owns(from)) || (await owns(to))) await to(CLEAR_STAGED)
  else if (version === moving.version) {
    const departure = await readDeparture(from)
    const digests = departure?.version === version ? departure.digests : undefined
    // A move without checksums was started by Dure 0.2, which wrote the rows in the date and number formats of the
    // source's session. Parse them with those settings.
    if (digests === undefined)
      for (const runSql of [from, to]) await applySettings(runSql, ownFormats as Record<string, string>)
    const staged = (await to('select distinct into_table from dure_shards.staged')).map(
      (row) => row.into_table!,
    )
    const place = async (runSql: RunSql, shard: string) => {
      const tables = await readTables(runSql, shard, moving.tables)
      checkStagedTables(staged, tables)
      if (runSql === from) await copyStaged(to, from, staged)
      await insertStagedRows(runSql, shard, tables, digests ?? (await stagedDigests(runSql, tables)))
      if (runSql === to) await advanceAll(to, tables, moving)
      await acceptSlots(runSql, moving)
    }
    await from('savepoint returning_rows')
    try {
      await place(from, moving.from)
      await to(CLEAR_STAGED)
    } catch (returning) {
      // The rows could not be restored on the source shard, so roll back to the savepoint and insert them on the
      // target. If the rollback fails, the lock on the source is lost, so give up: completing the move without it is
      // unsafe.
      await from('rollback to returning_rows').catch(() => Promise.reject(returning))
      await place(to, moving.to).catch((forwarding) => refuseRecovery(moving, returning, forwarding))
    }
  }
  // Commit the source first, so that the target's staging rows are deleted only after a shard has committed the rows.
  await from('commit')
  await to('commit')
}

async function advanceAll(
  runSql: RunSql,
  tables: readonly ShardedTable[],
  moving: MoveContext,
): Promise<void> {
  for (const table of tables) await advanceSequences(runSql, moving.to, table)
}

async function copyStaged(from: RunSql, to: RunSql, tables: readonly string[]): Promise<void> {
  await to(CLEAR_STAGED)
  for (const table of tables)
    await stage(
      from,
      to,
      table,
      `select content from dure_shards.staged where into_table = ${literalOf(table)}`,
    )
}

/**
 * Begins a transaction, locks the shard's state row and returns its shard map version. The lock makes a second attempt
 * of a move wait for the first.
 */
async function lockState(runSql: RunSql): Promise<number> {
  await begin(runSql)
  return Number((await runSql('select version from dure_shards.state for update'))[0]!.version)
}

async function acceptSlots(runSql: RunSql, { slots, version }: MoveContext): Promise<void> {
  await runSql(`insert into dure_shards.slot (slot, since) select unnest($1::int[]), ${version}`, [slots])
  await runSql(`update dure_shards.state set version = ${version}; ${CLEAR_STAGED}`)
}
