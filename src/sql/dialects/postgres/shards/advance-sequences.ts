import {
  type GeneratedColumn,
  type IdCounter,
  passArrivedRows,
  passSourceCounters,
} from '../../../shards/id-counters.ts'
import type { MoveContext } from '../../../shards/shard-dialect.ts'
import type { ShardTables } from '../../../shards/shard-options.ts'
import { begin, type RunSql } from './move-session.ts'
import { readTables, type ShardedTable } from './sharded-tables.ts'

/** The sequences that fill integer columns of the table `$1`, as a default or as an identity. */
const SEQUENCES = `
select quote_ident(attname) as name, seqrelid as oid, seqrelid::regclass as relation, seqincrement as step,
  seqstart as start, case when seqincrement > 0 then seqmax else seqmin end as last,
  has_sequence_privilege(seqrelid, 'select') and has_schema_privilege(relnamespace, 'usage') as may_read,
  has_sequence_privilege(seqrelid, 'usage, update') as may_use, has_sequence_privilege(seqrelid, 'update') as may_set
from pg_attribute a join pg_sequence on seqrelid in (
  select refobjid from pg_attrdef f join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid
    where adrelid = a.attrelid and adnum = a.attnum and refclassid = 'pg_class'::regclass
  union all select objid from pg_depend
    where classid = 'pg_class'::regclass and refobjid = a.attrelid and refobjsubid = a.attnum and deptype = 'i'
) join pg_class c on c.oid = seqrelid where attrelid = $1 and atttypid = any('{int2,int4,int8}'::regtype[])`

/** Up to this many values are skipped with `nextval`, because `setval` would set back a sequence that overtakes it. */
const DRAWN_VALUES_MAX = 10_000n
const SEQUENCE_EXHAUSTED = '2200H'

/** Advances the target's sequences past the ids of the source. It runs in its own transactions, before a move. */
export async function passSourceIds(from: RunSql, to: RunSql, moving: MoveContext): Promise<void> {
  await begin(from)
  await begin(to)
  const isNew = (await to('select from dure_shards.slot limit 1')).length === 0
  const sources = await readTables(from, moving.from, moving.tables)
  for (const [i, table] of (await readTables(to, moving.to, moving.tables)).entries()) {
    const targets = await readGenerated(to, table)
    if (targets.length > 0)
      await passSourceCounters(await readGenerated(from, sources[i]!), targets, isNew, moving.onOverlap)
  }
  // A rollback does not undo changes of sequences, and the move's commit makes them durable.
  await from('rollback')
  await to('rollback')
}

/** Advances the sequences of a table past the rows that have moved in, so that later inserts do not collide with them. */
export async function advanceSequences(
  runSql: RunSql,
  table: ShardedTable,
  moving: MoveContext,
): Promise<void> {
  await passArrivedRows(await readGenerated(runSql, table), moving.onOverlap)
}

export async function useGenerated(
  runSql: RunSql,
  shard: string,
  tables: ShardTables,
  use: (columns: readonly GeneratedColumn[]) => Promise<void>,
): Promise<void> {
  await begin(runSql)
  for (const table of await readTables(runSql, shard, tables)) await use(await readGenerated(runSql, table))
  await runSql('rollback')
}

async function readGenerated(runSql: RunSql, table: ShardedTable): Promise<readonly GeneratedColumn[]> {
  return (await runSql(SEQUENCES, [table.oid])).map((sequence) => ({
    name: `${table.name}.${sequence.name}`,
    table: table.relation,
    column: sequence.name!,
    readCounter: () => readCounter(runSql, sequence),
    runSql,
  }))
}

async function readCounter(
  runSql: RunSql,
  { oid, relation, may_read, may_use, may_set, ...limits }: Readonly<Record<string, string | null>>,
): Promise<IdCounter | string> {
  const refusal = `the user needs the privileges select and update on the sequence ${relation}`
  if (may_read !== 't' && may_use !== 't') return refusal
  // Drop the values that this session has cached, so that `nextval` draws from the shared state.
  await runSql('discard sequences')
  const [state] =
    may_read === 't'
      ? await runSql(`select last_value, is_called from ${relation}`)
      : ((await draw(runSql, `select nextval(${oid}) as last_value, false as is_called`)) ?? [
          { last_value: limits.last, is_called: 't' },
        ])
  const step = BigInt(limits.step!)
  const next = BigInt(state!.last_value!) + (state!.is_called === 't' ? step : 0n)
  return {
    next,
    step,
    start: BigInt(limits.start!),
    end: BigInt(limits.last!),
    followsRows: false,
    async skipPast(last) {
      const count = (last - next) / step + 1n
      if (count <= DRAWN_VALUES_MAX && may_use === 't')
        await draw(runSql, `select count(nextval(${oid})) from generate_series(1, ${count})`)
      else if (may_set === 't')
        await draw(
          runSql,
          `select setval(${oid}, ${last}) where nextval(${oid}) ${step > 0n ? '<' : '>'} ${last}`,
        )
      else return refusal
      return undefined
    },
  }
}

/** Runs a statement that calls `nextval`. Returns undefined if the sequence is exhausted, which must not stop a move. */
async function draw(runSql: RunSql, text: string): Promise<Awaited<ReturnType<RunSql>> | undefined> {
  await runSql('savepoint drawing')
  const rows = await runSql(text).catch(async (error) => {
    if (error.code !== SEQUENCE_EXHAUSTED) throw error
    await runSql('rollback to drawing')
    return undefined
  })
  await runSql('release drawing')
  return rows
}
