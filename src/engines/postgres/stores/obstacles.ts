import { DureError } from '../../../foundation/errors.ts'
import type { StoreSchemas } from '../schema/store-schemas.ts'
import type { StoreSession } from './store-session.ts'

/** Leases and expiry go by the server's clock. */
const CLOCK_SKEW_MS_MAX = 2_000

/** `member` has the objects in the two schemas, and all that exists only as a part of them, such as triggers and defaults. */
const OBSTACLES_SQL = `with recursive
  own as (select oid from pg_namespace where nspname in ($1, $2)),
  member (class, id) as (
    select 'pg_namespace'::regclass::oid, oid from own
    union select classid, objid from member join pg_depend on refclassid = class and refobjid = id
      where class = 'pg_namespace'::regclass or deptype <> 'n'),
  own_table as (select * from pg_class where relnamespace in (select oid from own) and relkind in ('r', 'p'))
select format('%s depends on %s, which would move away', pg_describe_object(classid, objid, 0), pg_describe_object(refclassid, refobjid, 0)) as obstacle
  from member join pg_depend on refclassid = class and refobjid = id where (classid, objid) not in (select * from member)
union select format('%s depends on %s, which would stay behind', pg_describe_object(classid, objid, 0), pg_describe_object(refclassid, refobjid, 0))
  from member join pg_depend on classid = class and objid = id
  where refclassid in ('pg_class'::regclass, 'pg_publication'::regclass) and (refclassid, refobjid) not in (select * from member)
union select format('the partition %s is in another schema', oid::regclass)
  from member join pg_class on class = 'pg_class'::regclass and oid = id where relispartition and relnamespace not in (select oid from own)
union select format('the extension %s is installed in the store: create it with schema public', extname)
  from pg_extension where extnamespace in (select oid from own)
union select format('row-level security hides rows of %s from this role', oid::regclass) from own_table where row_security_active(oid)
union select format('the column %s of %s may refer to large objects: use bytea', attname, attrelid::regclass)
  from own_table join pg_attribute on attrelid = own_table.oid join pg_type on pg_type.oid = atttypid
  where attnum > 0 and 'oid'::regtype in (atttypid, typbasetype) and own_table.oid <> format('%I.origin', $1)::regclass
order by 1`

/** Lists what ties a store to its server, or would be lost in a dump of its schemas. */
export async function findObstacles(
  session: StoreSession,
  { schema, applicationSchema }: StoreSchemas,
): Promise<string[]> {
  const rows = await session.query(OBSTACLES_SQL, [schema, applicationSchema])
  return rows.map(({ obstacle }) => obstacle as string)
}

/** Lists the differences between two servers that would change a store's behaviour, and that a restore does not notice. */
export async function findDifferences(source: StoreSession, target: StoreSession): Promise<string[]> {
  const [from, to] = [await inspect(source), await inspect(target)]
  const skewMs = Math.abs(from.offsetMs - to.offsetMs) - from.errorMs - to.errorMs
  return [
    ...(from.encoding === to.encoding
      ? []
      : [`the databases have the encodings ${from.encoding} and ${to.encoding}`]),
    ...(skewMs <= CLOCK_SKEW_MS_MAX ? [] : [`the clocks of the servers differ by ${Math.round(skewMs)} ms`]),
  ]
}

async function inspect(session: StoreSession) {
  const startMs = performance.now()
  const [row] = await session.query(
    `select current_setting('server_encoding') as encoding, (1000 * extract(epoch from clock_timestamp()))::text as now_ms`,
  )
  const errorMs = (performance.now() - startMs) / 2
  return { encoding: row!.encoding, offsetMs: Number(row!.now_ms) - startMs - errorMs, errorMs }
}

export const obstaclesError = (problem: string, obstacles: readonly string[]): DureError =>
  new DureError('unsupported', [`${problem}:`, ...obstacles.map((obstacle) => `  ${obstacle}`)].join('\n'))
