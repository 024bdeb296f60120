import { lastTakenSql } from '../../../shards/sequence-gap.ts'
import type { RunSql } from './move-session.ts'
import type { ShardedTable } from './sharded-tables.ts'

/** The ascending sequences that fill integer columns of the table `$1`, as a default or as an identity. */
const SEQUENCES = `
select quote_ident(attname) as name, seqrelid as oid, seqincrement as step, seqmax as max,
  has_sequence_privilege(seqrelid, 'update') as is_allowed
from pg_attribute a join pg_sequence on seqincrement > 0 and seqrelid in (
  select refobjid from pg_attrdef f join pg_depend on classid = 'pg_attrdef'::regclass and objid = f.oid
    where adrelid = a.attrelid and adnum = a.attnum and refclassid = 'pg_class'::regclass
  union all select objid from pg_depend
    where classid = 'pg_class'::regclass and refobjid = a.attrelid and refobjsubid = a.attnum and deptype = 'i'
) where attrelid = $1 and atttypid = any('{int2,int4,int8}'::regtype[])`

/**
 * Advances the sequences of a table past the rows that have moved in, so that later inserts do not collide with them.
 * Returns the columns whose values may repeat across shards.
 */
export async function advanceSequences(runSql: RunSql, table: ShardedTable): Promise<readonly string[]> {
  const overlapping: string[] = []
  for (const { name, oid, step, max, is_allowed } of await runSql(SEQUENCES, [table.oid])) {
    if (is_allowed === 't') {
      const [next] = await runSql(`select nextval(${oid}) as current`)
      const sequence = { current: next!.current!, step: step!, max: max! }
      const [last] = await runSql(lastTakenSql(table.relation, name!, sequence))
      if (last!.value === null) continue
      await runSql(`select setval(${oid}, ${last!.value}) where nextval(${oid}) < ${last!.value}`)
    }
    overlapping.push(`${table.name}.${name}`)
  }
  return overlapping
}
