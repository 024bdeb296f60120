import { errorText } from '../../../../blocks/core/error-text.ts'
import {
  type GeneratedColumn,
  type IdCounter,
  passArrivedRows,
  passSourceCounters,
} from '../../../shards/id-counters.ts'
import type { MoveContext } from '../../../shards/shard-dialect.ts'
import type { ShardTables } from '../../../shards/shard-options.ts'
import { hexOf, quoted, type RunSql, readTables, type ShardedTable } from './sharded-tables.ts'

const AUTO_INCREMENT_MAX = 2n ** 64n - 1n
const ER_SEQUENCE_RUN_OUT = 4084
/** The servers ignore an offset that exceeds the increment, so such a setting interleaves nothing. */
const INTERLEAVING = `@@auto_increment_offset as first,
  if(@@auto_increment_offset > @@auto_increment_increment, 1, @@auto_increment_increment) as stride`

/** Advances the target's counters past the ids of the source. `alter table` commits, so this precedes a move. */
export async function passSourceIds(
  from: RunSql,
  to: RunSql,
  tables: readonly ShardedTable[],
  moving: MoveContext,
): Promise<void> {
  const isNew = (await to('select 1 from dure_shards_slot where since is not null limit 1')).length === 0
  for (const table of tables) {
    const targets = await readGenerated(to, table)
    if (targets.length > 0)
      await passSourceCounters(await readGenerated(from, table), targets, isNew, moving.onOverlap)
  }
}

/** Advances the sequences of a table past the rows that have moved in, as the server does for `auto_increment`. */
export async function advanceSequences(
  runSql: RunSql,
  table: ShardedTable,
  moving: MoveContext,
): Promise<void> {
  await passArrivedRows(await readGenerated(runSql, table), moving.onOverlap)
}

export async function useGenerated(
  runSql: RunSql,
  tables: ShardTables,
  use: (columns: readonly GeneratedColumn[]) => Promise<void>,
): Promise<void> {
  for (const table of await readTables(runSql, tables)) await use(await readGenerated(runSql, table))
}

const whereTable = (name: string): string =>
  `where table_schema = database() and table_name = _utf8mb4 ${hexOf(name)}`

async function readGenerated(runSql: RunSql, { name }: ShardedTable): Promise<readonly GeneratedColumn[]> {
  const found = await runSql(`select column_name as name, column_default as preset, extra as extra
    from information_schema.columns ${whereTable(name)} and data_type like '%int'`)
  const columns: GeneratedColumn[] = []
  for (const { name: column, preset, extra } of found) {
    const sequence = /^nextval\(((?:`[^`]+`\.)?`[^`]+`)\)$/.exec(preset ?? '')?.[1]
    if (sequence === undefined && !extra?.includes('auto_increment')) continue
    const readCounter = () =>
      sequence === undefined
        ? readAutoIncrement(runSql, name)
        : readSequence(runSql, sequence).catch((error) => `${sequence} cannot be read: ${errorText(error)}`)
    columns.push({
      name: `${name}.${column}`,
      table: quoted(name),
      column: quoted(column!),
      readCounter,
      runSql,
    })
  }
  return columns
}

/** The settings of a move turn off MySQL's cache of table statistics, which would return a counter of up to a day ago. */
async function readAutoIncrement(runSql: RunSql, table: string): Promise<IdCounter> {
  const [state] = await runSql(
    `select auto_increment as counter, ${INTERLEAVING} from information_schema.tables ${whereTable(table)}`,
  )
  const step = BigInt(state!.stride!)
  return {
    next: roundUp(BigInt(state!.counter ?? 1), step, BigInt(state!.first!)),
    step,
    start: 1n,
    end: AUTO_INCREMENT_MAX,
    followsRows: true,
    async skipPast(last) {
      // While `alter table` waits for its metadata lock, every other statement on the table waits behind it.
      await runSql('set @dure_metadata_wait = @@lock_wait_timeout, session lock_wait_timeout = 1')
      const alter = `alter table ${quoted(table)} auto_increment = ${last + 1n}`
      const failure = await failureOf(runSql, `${alter}, algorithm = inplace`)
      await runSql('set session lock_wait_timeout = @dure_metadata_wait')
      return failure
    },
  }
}

async function readSequence(runSql: RunSql, sequence: string): Promise<IdCounter> {
  const [state] =
    await runSql(`select next_not_cached_value as uncached, start_value as start, increment as step,
    if(increment < 0, minimum_value, maximum_value) as last, ${INTERLEAVING} from ${sequence}`)
  // With the increment 0, a sequence follows the settings of `auto_increment`.
  const isLikeAutoIncrement = state!.step === '0'
  const step = BigInt(isLikeAutoIncrement ? state!.stride! : state!.step!)
  const start = BigInt(state!.start!)
  const end = BigInt(state!.last!)
  // Only `nextval` shows how many of the cached values were used. An unused sequence stays unused.
  const next = state!.uncached === state!.start ? start : ((await draw(runSql, sequence)) ?? end) + step
  return {
    next: isLikeAutoIncrement ? roundUp(next, step, BigInt(state!.first!)) : next,
    step,
    start,
    end,
    followsRows: false,
    skipPast: (last) => failureOf(runSql, `select setval(${sequence}, ${last})`),
  }
}

/** Returns the next value of a sequence, or undefined if it is exhausted. */
const draw = (runSql: RunSql, sequence: string): Promise<bigint | undefined> =>
  runSql(`select nextval(${sequence}) as drawn`).then(
    ([row]) => BigInt(row!.drawn!),
    (error) => (error.errno === ER_SEQUENCE_RUN_OUT ? undefined : Promise.reject(error)),
  )

/** Returns the first value from `value` on that is `offset` plus a multiple of `step`. */
const roundUp = (value: bigint, step: bigint, offset: bigint): bigint =>
  value + ((((offset - value) % step) + step) % step)

/** A missing privilege or a busy table does not stop a move. Its error becomes part of the warning. */
const failureOf = (runSql: RunSql, text: string): Promise<string | undefined> =>
  runSql(text).then(
    () => undefined,
    (error) => `"${text}" failed on the target: ${errorText(error)}`,
  )
