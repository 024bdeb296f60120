import type { RunSql, TextRows } from './sharded-tables.ts'

// A promoted replica or a restarted server may lack its shard's `auto_increment` settings, so `rebalance` records them
// in the columns `id_step` and `id_offset` of `dure_shards_slot`. A writer reads them with the row that it locks.

/** The select list for `correctionOf`. The record is read with `*`, because its columns may not exist yet. */
export const ID_SETTINGS =
  '@@auto_increment_increment as session_step, @@auto_increment_offset as session_offset, dure_shards_slot.*'

type Row = Readonly<Record<string, unknown>>

const setSql = (step: unknown, offset: unknown): string =>
  `set session auto_increment_increment = ${Number(step)}, auto_increment_offset = ${Number(offset)}`

const followsRecord = (row: Row): boolean =>
  Number(row.id_step) === Number(row.session_step) && Number(row.id_offset) === Number(row.session_offset)

/** Returns the statement that gives a session the recorded settings, if there are any and it has others. */
export const correctionOf = (row: Row): string | undefined =>
  !row.id_step || followsRecord(row) ? undefined : setSql(row.id_step, row.id_offset)

/** Records the settings of the session, and returns whether the shard had others when `adoptSettings` was called. */
export type RecordSettings = (run: (text: string) => Promise<TextRows>) => Promise<boolean>

/** Gives the session of `rebalance` the server's settings, or the recorded ones if the server does not interleave. */
export async function adoptSettings(runSql: RunSql): Promise<RecordSettings> {
  const read = async () =>
    (
      await runSql(`select @@global.auto_increment_increment as global_step,
        @@global.auto_increment_offset as global_offset, ${ID_SETTINGS} from dure_shards_slot where slot = 0`)
    )[0]!
  const found = await read()
  // `set global` leaves open sessions alone.
  if (found.global_step !== '1') await runSql(setSql(found.global_step, found.global_offset))
  else if (found.session_step === '1' && found.id_step) await runSql(setSql(found.id_step, found.id_offset))
  const isChanged = !followsRecord(await read())
  return async (run) => {
    const row = await read()
    if (followsRecord(row)) return isChanged
    if (!('id_step' in row)) await run('alter table dure_shards_slot add id_step int, add id_offset int')
    // This waits for the writers that have read the former settings.
    await run(`update dure_shards_slot set id_step = ${row.session_step}, id_offset = ${row.session_offset}`)
    return true
  }
}
