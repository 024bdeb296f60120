import {
  alignedTo,
  type GeneratedColumn,
  type IdCounter,
  passArrivedRows,
  refuseCounter,
  uniquenessOf,
} from '../../../shards/id-counters.ts'
import type { ShardTables } from '../../../shards/shard-options.ts'
import { begin, type RunSql } from './move-session.ts'
import { type KeyedTable, readKeys } from './sharded-tables.ts'

/** The sequences that fill columns of the table `$1`, as a default or as an identity. */
const SEQUENCES = `
select quote_ident(attname) as column, seqrelid as oid, seqrelid::regclass as relation, seqcache > 1 as is_cached,
  atttypid = any('{int2,int4,int8}'::regtype[]) and not row_security_active(attrelid) as is_searchable,
  has_sequence_privilege(seqrelid, 'select') and has_schema_privilege(relnamespace, 'usage') as may_read,
  has_sequence_privilege(seqrelid, 'usage, update') as may_use, has_sequence_privilege(seqrelid, 'update') as may_set,
  pg_has_role(relowner, 'usage') as may_alter
from pg_attribute a join pg_sequence on seqrelid in (
  select refobjid from pg_attrdef f join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid
    where adrelid = a.attrelid and adnum = a.attnum and refclassid = 'pg_class'::regclass
  union all select objid from pg_depend
    where classid = 'pg_class'::regclass and refobjid = a.attrelid and refobjsubid = a.attnum and deptype = 'i'
) join pg_class c on c.oid = seqrelid where attrelid = $1::regclass`

const UNIQUE_KEYS = `
select array_to_json(array(
  select coalesce(quote_ident(attname), '') from unnest(indkey[0:indnkeyatts - 1]) part
  left join pg_attribute on attrelid = indrelid and attnum = part
)) as columns from pg_index where indrelid = $1::regclass and indisunique`

/** Up to this many values are skipped with `nextval`, because `setval` would set back a sequence that overtakes it. */
const DRAWN_VALUES_MAX = 10_000n
const SEQUENCE_EXHAUSTED = '2200H'
const LOCK_NOT_AVAILABLE = '55P03'

interface Sequence {
  readonly runSql: RunSql
  readonly row: Readonly<Record<string, string | null>>
  /** Whether it is read within the transaction of a move, which `alter sequence` must not commit. */
  readonly isMoving: boolean
  readonly refuse: (problem: string) => never
}

/** Advances the sequences of a table past the rows that have moved in, so that later inserts do not collide with them. */
export async function advanceSequences(runSql: RunSql, shard: string, table: KeyedTable): Promise<void> {
  await passArrivedRows(await readGenerated(runSql, shard, table, { isMoving: true }))
}

export async function useGenerated(
  runSql: RunSql,
  shard: string,
  tables: ShardTables,
  use: (columns: readonly GeneratedColumn[]) => Promise<void>,
): Promise<void> {
  await begin(runSql)
  const columns: GeneratedColumn[] = []
  for (const table of await readKeys(runSql, tables))
    columns.push(...(await readGenerated(runSql, shard, table, { isMoving: false })))
  await use(columns)
  await runSql('commit')
}

async function readGenerated(
  runSql: RunSql,
  shard: string,
  table: KeyedTable,
  { isMoving }: Pick<Sequence, 'isMoving'>,
): Promise<readonly GeneratedColumn[]> {
  const sequences = await runSql(SEQUENCES, [table.relation])
  if (sequences.length === 0) return []
  const keys = (await runSql(UNIQUE_KEYS, [table.relation])).map(({ columns }) => JSON.parse(columns!))
  return sequences.map((row) => {
    const name = `${table.name}.${row.column}`
    const refuse = (problem: string) => refuseCounter({ name, shard }, problem)
    return {
      shard,
      name,
      table: table.relation,
      column: row.column!,
      ...uniquenessOf(row.column!, table.key, keys),
      isSearchable: row.is_searchable === 't',
      readCounter: () => readCounter({ runSql, row, isMoving, refuse }),
      runSql,
    }
  })
}

async function readCounter(sequence: Sequence): Promise<IdCounter> {
  const { runSql, row, isMoving, refuse } = sequence
  const { oid, relation, may_read, may_use, may_set, may_alter, is_cached } = row
  const refusal = `grant the user select and update on the sequence ${relation}`
  if (may_read !== 't' && may_use !== 't') refuse(refusal)
  const [limits] = await runSql(`select seqincrement as step,
    case when seqincrement > 0 then seqmax else seqmin end as last from pg_sequence where seqrelid = ${oid}`)
  // Drop the values that this session has cached, so that `nextval` draws from the shared state.
  await runSql('discard sequences')
  const [state] =
    may_read === 't'
      ? await runSql(`select last_value, is_called from ${relation}`)
      : ((await draw(runSql, `select nextval(${oid}) as last_value, false as is_called`)) ?? [
          { last_value: limits!.last, is_called: 't' },
        ])
  const step = BigInt(limits!.step!)
  const next = BigInt(state!.last_value!) + (state!.is_called === 't' ? step : 0n)
  return {
    next,
    step,
    end: BigInt(limits!.last!),
    async skipPast(last) {
      const count = (last - next) / step + 1n
      if (count <= DRAWN_VALUES_MAX && may_use === 't')
        await draw(runSql, `select count(nextval(${oid})) from generate_series(1, ${count})`)
      else if (may_set === 't')
        await draw(
          runSql,
          `select setval(${oid}, ${last}) where nextval(${oid}) ${step > 0n ? '<' : '>'} ${last}`,
        )
      else refuse(refusal)
      // Only `alter sequence` makes other sessions drop the skipped values that they have cached.
      if (is_cached === 't' && may_alter === 't' && !isMoving) await alterSequence(sequence, step, next)
    },
    changeStep: (newStep, offset = next) => alterSequence(sequence, newStep, offset),
  }
}

/** Makes a sequence continue with `offset` plus multiples of `step`, and commits. */
async function alterSequence({ runSql, row, refuse }: Sequence, step: bigint, offset: bigint): Promise<void> {
  const { oid, relation, may_alter } = row
  if (may_alter !== 't')
    refuse(
      `another shard generates the same values, and only the owner of the sequence ${relation} may change it. Call rebalance as that role, or give each shard's sequence the same increment and a different start`,
    )
  // This waits for the transactions that have called `nextval`, and blocks further calls until the commit.
  await runSql(`set local lock_timeout = '3s'; alter sequence ${relation} increment by ${step}`).catch(
    (error) =>
      error.code === LOCK_NOT_AVAILABLE
        ? refuse(
            `an open transaction has used the sequence ${relation}. Call rebalance again when it has ended`,
          )
        : Promise.reject(error),
  )
  const [state] = await runSql(
    `select last_value, is_called, seqstart from ${relation}, pg_sequence where seqrelid = ${oid}`,
  )
  const unused = BigInt(state!.last_value!) + (state!.is_called !== 't' ? 0n : step > 0n ? 1n : -1n)
  // `truncate … restart identity` returns to the start, so that needs the offset too.
  const [start, next] = [BigInt(state!.seqstart!), unused].map((value) => alignedTo(value, step, offset))
  await runSql(`alter sequence ${relation} start with ${start} restart with ${next}; commit`)
  await begin(runSql)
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
