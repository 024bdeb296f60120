import type { FieldDef, Pool } from 'pg'
import type { MergePlan } from '../../../shards/mergeable.ts'
import { refuseMerge } from '../../../shards/refuse-merge.ts'

/** Types whose values are equal on the server exactly if the merge finds them equal, also as array elements. */
const EXACT =
  'bool,bytea,char,name,int2,int4,int8,oid,text,varchar,uuid,time,money,inet,cidr,macaddr,bit,varbit,jsonb'
/** Types whose values the merge normalizes, but not inside an array. */
const NORMALIZED = 'float4,float8,numeric,bpchar,date,timestamp,timestamptz'

/** Finds other types among `$1`, and nondeterministic collations that the words `$2` name or whose columns they name. */
const INEXACT = `
select 'the type ' || t.typname::text as problem from pg_type t left join pg_type e on e.typarray = t.oid
  where t.oid = any($1::oid[]) and coalesce(e.typtype, t.typtype) <> 'e'
  and coalesce(e.typname, t.typname) <> all('{${EXACT}}') and t.typname <> all('{${NORMALIZED}}')
union all select 'the nondeterministic collation ' || collname::text from pg_collation l
  where not collisdeterministic and exists (select from pg_type where oid = any($1::oid[]) and typcollation <> 0)
  and (collname = any($2::name[]) or exists (
    select from pg_attribute join pg_class c on c.oid = attrelid
    where attcollation = l.oid and relname = any($2::name[]) and attname = any($2::name[])))`

/** The types for which each plan has passed, so that a repeated search needs no catalog query. */
const passed = new WeakMap<MergePlan, string>()

/** Rejects grouping by values that may be equal although they are spelled differently, such as those of `citext`. */
export async function checkGroupedTypes(
  pool: Pool,
  plan: MergePlan,
  fields: readonly FieldDef[],
): Promise<void> {
  const types = fields.map(({ dataTypeID }) => dataTypeID)
  if (types.length === 0 || passed.get(plan) === types.join()) return
  const { rows } = await pool.query<{ problem: string }>(INEXACT, [types, plan.collatable ?? []])
  if (rows[0] !== undefined)
    refuseMerge(
      `it groups by a value with ${rows[0].problem}, so shards may spell one group differently`,
      `select and group by a normalized value, as in 'lower(name::text) collate "C"'`,
    )
  passed.set(plan, types.join())
}
