import { errorText } from '../../../../blocks/core/error-text.ts'
import {
  alignedTo,
  type GeneratedColumn,
  type IdCounter,
  passArrivedRows,
  refuseCounter,
  UNKNOWN_COLUMN,
  uniquenessOf,
} from '../../../shards/id-counters.ts'
import type { ShardTables } from '../../../shards/shard-options.ts'
import { adoptSettings, type RecordSettings } from './id-settings.ts'
import { hexOf, type KeyedTable, quoted, type RunSql, readKeys, type TextRows } from './sharded-tables.ts'

const AUTO_INCREMENT_MAX = 2n ** 64n - 1n
const ER_SEQUENCE_RUN_OUT = 4084
const ER_LOCK_WAIT_TIMEOUT = 1205
const ER_LOCK_DEADLOCK = 1213
/** The errors for a missing privilege on a database, table or column. */
const ACCESS_DENIED = [1044, 1142, 1143]
/** The servers ignore an offset that exceeds the increment, so such a setting interleaves nothing. */
const interleavingOf = (scope: '@@session' | '@@global'): string => `${scope}.auto_increment_offset as first,
  if(${scope}.auto_increment_offset > ${scope}.auto_increment_increment, 1, ${scope}.auto_increment_increment) as stride`

/** Runs a statement on a counter, and explains a missing privilege or a busy table. */
type RunOnCounter = (text: string) => Promise<TextRows>

/** Advances the sequences of a table past the rows that have moved in, as the server does for `auto_increment`. */
export async function advanceSequences(runSql: RunSql, shard: string, table: KeyedTable): Promise<void> {
  await passArrivedRows((await readGenerated(runSql, shard, table)).filter(({ isSequence }) => isSequence))
}

export async function useGenerated(
  runSql: RunSql,
  shard: string,
  tables: ShardTables,
  use: (columns: readonly GeneratedColumn[]) => Promise<void>,
): Promise<void> {
  const record = await adoptSettings(runSql)
  // While an `alter` waits for its metadata lock, every other statement on the table waits behind it.
  await runSql('set session lock_wait_timeout = 3, innodb_lock_wait_timeout = 3')
  const columns: GeneratedColumn[] = []
  for (const table of await readKeys(runSql, tables))
    columns.push(...(await readGenerated(runSql, shard, table, record)))
  await use([...columns, ...(await readOtherSequences(runSql, shard))])
}

/** The sequences that are no column's default. One that cycles repeats its values on purpose. */
async function readOtherSequences(runSql: RunSql, shard: string): Promise<readonly GeneratedColumn[]> {
  const sequences =
    await runSql(`select table_schema as owner, table_name as name from information_schema.tables
    where table_schema = database() and table_type = 'SEQUENCE'`)
  if (sequences.length === 0) return []
  const defaults = await runSql(`select column_default as preset from information_schema.columns
    where table_schema = database() and column_default like '%nextval(%'`)
  const used = new Set(defaults.map(({ preset }) => sequenceOf(preset)))
  const others: GeneratedColumn[] = []
  for (const row of sequences) {
    const [name, sequence] = [`the sequence ${row.name}`, quoted(row.name!)]
    if (used.has(sequence) || used.has(`${quoted(row.owner!)}.${sequence}`)) continue
    const run = counterRunner(runSql, { name, shard })
    if ((await run(`select 1 from ${sequence} where cycle_option`)).length > 0) continue
    others.push({ ...UNKNOWN_COLUMN, shard, name, readCounter: () => readSequence(run, sequence), runSql })
  }
  return others
}

const sequenceOf = (preset: string | null | undefined): string | undefined =>
  /nextval\(((?:`[^`]+`\.)?`[^`]+`)\)/.exec(preset ?? '')?.[1]

const counterRunner =
  (runSql: RunSql, generated: Pick<GeneratedColumn, 'name' | 'shard'>): RunOnCounter =>
  (text) =>
    runSql(text).catch((error) => {
      const isBusy = error.errno === ER_LOCK_WAIT_TIMEOUT || error.errno === ER_LOCK_DEADLOCK
      if (!isBusy && !ACCESS_DENIED.includes(error.errno)) throw error
      const advice = isBusy
        ? 'Call rebalance again when the open transactions have ended'
        : 'Grant that privilege'
      return refuseCounter(generated, `"${text}" failed: ${errorText(error)}. ${advice}`)
    })

const whereTable = (name: string): string =>
  `where table_schema = database() and table_name = _utf8mb4 ${hexOf(name)}`

async function readGenerated(
  runSql: RunSql,
  shard: string,
  table: KeyedTable,
  record?: RecordSettings,
): Promise<readonly (GeneratedColumn & { readonly isSequence: boolean })[]> {
  const found = await runSql(`select column_name as part, column_default as preset, data_type as type
    from information_schema.columns ${whereTable(table.name)}
    and (extra like '%auto_increment%' or column_default like '%nextval(\`%')`)
  if (found.length === 0) return []
  const parts = await runSql(`select index_name as name, coalesce(column_name, '') as part
    from information_schema.statistics ${whereTable(table.name)} and non_unique = 0`)
  const keys = [...Map.groupBy(parts, ({ name }) => name).values()].map((key) =>
    key.map(({ part }) => quoted(part!)),
  )
  return found.map(({ part, preset, type }) => {
    const [name, column] = [`${table.name}.${part}`, quoted(part!)]
    const sequence = sequenceOf(preset)
    const run = counterRunner(runSql, { name, shard })
    return {
      shard,
      name,
      table: quoted(table.name),
      column,
      ...uniquenessOf(column, table.key, keys),
      isSearchable: type!.endsWith('int'),
      isSequence: sequence !== undefined,
      readCounter: () => (sequence ? readSequence(run, sequence) : readAutoIncrement(run, table.name)),
      recordSettings: sequence || !record ? undefined : () => record(run),
      runSql,
    }
  })
}

/** The settings of a move turn off MySQL's cache of table statistics, which would return a counter of up to a day ago. */
async function readAutoIncrement(run: RunOnCounter, table: string): Promise<IdCounter> {
  const [state] = await run(
    `select auto_increment as counter, ${interleavingOf('@@session')} from information_schema.tables ${whereTable(table)}`,
  )
  const step = BigInt(state!.stride!)
  return {
    next: alignedTo(BigInt(state!.counter ?? 1), step, BigInt(state!.first!)),
    step,
    end: AUTO_INCREMENT_MAX,
    async skipPast(last) {
      await run(`alter table ${quoted(table)} auto_increment = ${last + 1n}, algorithm = inplace`)
    },
    changeStep: undefined,
  }
}

async function readSequence(run: RunOnCounter, sequence: string): Promise<IdCounter> {
  const [state] =
    await run(`select next_not_cached_value as uncached, start_value as start, increment as step,
    if(increment < 0, minimum_value, maximum_value) as last, ${interleavingOf('@@global')} from ${sequence}`)
  // With the increment 0, a sequence follows the global settings of `auto_increment`.
  const isLikeAutoIncrement = state!.step === '0'
  const step = BigInt(isLikeAutoIncrement ? state!.stride! : state!.step!)
  const start = BigInt(state!.start!)
  const end = BigInt(state!.last!)
  // Only `nextval` shows how many of the cached values were used. An unused sequence stays unused.
  const next = state!.uncached === state!.start ? start : ((await draw(run, sequence)) ?? end) + step
  return {
    next: isLikeAutoIncrement ? alignedTo(next, step, BigInt(state!.first!)) : next,
    step,
    end,
    async skipPast(last) {
      await run(`select setval(${sequence}, ${last})`)
    },
    changeStep: isLikeAutoIncrement
      ? undefined
      : (newStep, offset) => alterSequence(run, sequence, newStep, offset),
  }
}

/** `restart with` could set back a sequence that is in use, so the offset is set with `setval`, which cannot. */
async function alterSequence(
  run: RunOnCounter,
  sequence: string,
  step: bigint,
  offset: bigint | undefined,
): Promise<void> {
  await run(`alter sequence ${sequence} increment by ${step}`)
  if (offset === undefined) return
  // Inserts may overtake the value, so each attempt aims further ahead.
  for (let margin = 0n; ; margin = 2n * margin + 100n) {
    // The sequence continues from this value after a restart of the server, so it must have the offset as well.
    const [state] = await run(`select next_not_cached_value as uncached,
      next_not_cached_value between minimum_value and maximum_value as has_values from ${sequence}`)
    const uncached = BigInt(state!.uncached!)
    if ((uncached - offset) % step === 0n || state!.has_values === '0') return
    await run(`select setval(${sequence}, ${alignedTo(uncached, step, offset) + margin * step})`)
  }
}

/** Returns the next value of a sequence, or undefined if it is exhausted. */
const draw = (run: RunOnCounter, sequence: string): Promise<bigint | undefined> =>
  run(`select nextval(${sequence}) as drawn`).then(
    ([row]) => BigInt(row!.drawn!),
    (error) => (error.errno === ER_SEQUENCE_RUN_OUT ? undefined : Promise.reject(error)),
  )
