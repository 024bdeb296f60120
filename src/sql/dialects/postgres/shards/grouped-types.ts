import type { FieldDef, Pool } from 'pg'
import type { MergePlan } from '../../../shards/mergeable.ts'
import { refuseMerge } from '../../../shards/refuse-merge.ts'
import type { ShardResult } from '../../../shards/shard-result.ts'
import { postgresValues } from './order-values.ts'

/** Types whose values are equal on the server exactly if the merge finds them equal, also as array elements. */
const EXACT =
  'bool,bytea,char,name,int2,int4,int8,oid,text,varchar,uuid,time,money,inet,cidr,macaddr,macaddr8,bit,varbit,jsonb,timetz,int4range,int8range,daterange,ltree'
/** Types whose values the merge normalizes, but not inside an array. */
const NORMALIZED = 'float4,float8,numeric,bpchar,date,timestamp,timestamptz'

/** Finds other types among `$1`, and nondeterministic collations that the words `$2` name or whose columns they name. */
const INEXACT = `
select t.oid::text as type, 'the type ' || t.typname::text as problem from pg_type t left join pg_type e on e.typarray = t.oid
  where t.oid = any($1::oid[]) and coalesce(e.typtype, t.typtype) <> 'e'
  and coalesce(e.typname, t.typname) <> all('{${EXACT}}') and t.typname <> all('{${NORMALIZED}}')
union all select t.oid::text, 'the nondeterministic collation ' || collname::text from pg_collation l, pg_type t
  where not collisdeterministic and t.oid = any($1::oid[]) and typcollation <> 0
  and (collname = any($2::name[]) or exists (
    select from pg_attribute join pg_class c on c.oid = attrelid
    where attcollation = l.oid and relname = any($2::name[]) and attname = any($2::name[])))`

interface InexactType {
  readonly type: string
  readonly problem: string
}

/** The findings for each plan, so that a repeated search needs no catalog query. */
const known = new WeakMap<MergePlan, { readonly types: string; readonly inexact: readonly InexactType[] }>()

/**
 * Rejects groups of different shards that differ only in values that may be equal although they are spelled
 * differently, such as those of `citext`. `fields` are the grouped columns.
 */
export async function checkGroupedTypes(
  pool: Pool,
  plan: MergePlan,
  fields: readonly FieldDef[],
  results: readonly ShardResult[],
): Promise<void> {
  const types = fields.map(({ dataTypeID }) => dataTypeID)
  if (types.length === 0) return
  if (known.get(plan)?.types !== types.join()) {
    const { rows } = await pool.query<InexactType>(INEXACT, [types, plan.collatable ?? []])
    known.set(plan, { types: types.join(), inexact: rows })
  }
  const { inexact } = known.get(plan)!
  if (inexact[0] === undefined) return
  const exact = fields.filter(({ dataTypeID }) => !inexact.some(({ type }) => Number(type) === dataTypeID))
  const groups = new Map<string, { readonly shards: Set<string>; readonly spellings: Set<string> }>()
  for (const { shard, rows } of results) {
    for (const row of rows) {
      const keyOf = (columns: readonly FieldDef[]) =>
        JSON.stringify(columns.map((field) => postgresValues.groupKeyOf(row[field.name], field)))
      const group = groups.get(keyOf(exact)) ?? { shards: new Set(), spellings: new Set() }
      groups.set(keyOf(exact), group)
      group.shards.add(shard)
      // A library may have renamed the columns, so the spelling is unknown if one is missing.
      group.spellings.add(fields.every(({ name }) => name in row) ? keyOf(fields) : shard)
      if (group.shards.size === 1 || group.spellings.size === 1) continue
      refuseMerge(
        `it groups by a value with ${inexact[0].problem}, so shards may spell one group differently`,
        `select and group by a normalized value, as in 'lower(name::text) collate "C"'`,
      )
    }
  }
}
