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
import { begin, type RunSql } from './move-session.ts'
import { type KeyedTable, readKeys } from './sharded-tables.ts'

const SEQUENCE_FIELDS = `seqrelid as oid, seqrelid::regclass as relation, seqcache > 1 as is_cached,
  has_sequence_privilege(seqrelid, 'select') and has_schema_privilege(relnamespace, 'usage') as may_read,
  has_sequence_privilege(seqrelid, 'usage, update') as may_use, has_sequence_privilege(seqrelid, 'update') as may_set,
  pg_has_role(relowner, 'usage') as may_alter`

/** The relations that each column depends on by its default, or owns. `fills` is false for a mere `owned by`. */
const LINKS = `
select refobjid as linked, adrelid as table_oid, adnum as column_number, true as fills
  from pg_attrdef f join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid and refclassid = 'pg_class'::regclass
union all select objid, refobjid, refobjsubid, deptype = 'i' from pg_depend
  where classid = 'pg_class'::regclass and refclassid = 'pg_class'::regclass and deptype in ('i', 'a')`

/** The sequences of the columns of the table `$1`. `owned by` counts only if the column has no other sequence. */
const SEQUENCES = `
select quote_ident(attname) as column, fills, ${SEQUENCE_FIELDS},
  atttypid = any('{int2,int4,int8}'::regtype[]) and not row_security_active(attrelid) as is_searchable
from (
  select linked, column_number, bool_or(fills) as fills, count(*) over (partition by column_number) as sequences
  from (${LINKS}) links join pg_sequence on seqrelid = linked where table_oid = $1::regclass group by 1, 2
) own join pg_attribute on attrelid = $1::regclass and attnum = column_number
join pg_sequence on seqrelid = linked join pg_class c on c.oid = seqrelid where fills or sequences = 1 and not seqcycle`

/**
 * The sequences that may fill the tables `$1`, apart from `$2`: all but those of extensions and of other tables. One that
 * cycles repeats its values on purpose.
 */
const OTHER_SEQUENCES = `
select ${SEQUENCE_FIELDS}
from pg_sequence join pg_class c on c.oid = seqrelid join pg_namespace n on n.oid = relnamespace left join (
  select linked, bool_or(coalesce(pg_partition_root(table_oid), table_oid::regclass) = any($1::regclass[])) as is_sharded
  from (${LINKS}) links where linked in (select seqrelid from pg_sequence) group by 1
) used on linked = seqrelid
where is_sharded is not false and seqrelid <> all($2::oid[]) and not seqcycle and nspname !~ '^(pg_|dure)'
  and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = seqrelid and deptype = 'e')`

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

type SequenceColumn = GeneratedColumn & { readonly oid: string; readonly fills: boolean }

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
  const keyed = await readKeys(runSql, tables)
  const columns: SequenceColumn[] = []
  for (const table of keyed) columns.push(...(await readGenerated(runSql, shard, table, { isMoving: false })))
  // A sequence that a column only owns is listed again by its name, because another shard may lack the `owned by`.
  const others = await runSql(OTHER_SEQUENCES, [
    keyed.map(({ relation }) => relation),
    columns.filter(({ fills }) => fills).map(({ oid }) => oid),
  ])
  await use([...columns, ...others.map((row) => otherSequence(runSql, shard, row))])
  await runSql('commit')
}

function otherSequence(runSql: RunSql, shard: string, row: Sequence['row']): GeneratedColumn {
  const name = `the sequence ${row.relation}`
  const refuse = (problem: string) =>
    refuseCounter(
      { name, shard },
      `${problem}. If only a reference table uses it, make it "owned by" that table's column`,
    )
  return {
    ...UNKNOWN_COLUMN,
    shard,
    name,
    readCounter: () => readCounter({ runSql, row, isMoving: false, refuse }),
    runSql,
  }
}

async function readGenerated(
  runSql: RunSql,
  shard: string,
  table: KeyedTable,
  { isMoving }: Pick<Sequence, 'isMoving'>,
): Promise<readonly SequenceColumn[]> {
  const sequences = await runSql(SEQUENCES, [table.relation])
  if (sequences.length === 0) return []
  const keys = (await runSql(UNIQUE_KEYS, [table.relation])).map(({ columns }) => JSON.parse(columns!))
  return sequences.map((row) => {
    const name = `${table.name}.${row.column}`
    const refuse = (problem: string) => refuseCounter({ name, shard }, problem)
    const fills = row.fills === 't'
    const { isScoped, isUnique } = uniquenessOf(row.column!, table.key, keys)
    return {
      oid: row.oid!,
      fills,
      shard,
      name,
      table: table.relation,
      column: row.column!,
      // The application may draw a value on one shard, and insert it on another.
      isScoped: isScoped && fills,
      isUnique,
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
