import { DureError } from '../../../../foundation/errors.ts'
import type { StoreSchemas } from '../../schema/store-schemas.ts'
import type { StoreSession } from '../store-session.ts'

/** The source or the target of a move. */
export type Side = Pick<StoreSession, 'host' | 'query'>

export interface Findings {
  /** What is sure to break the store. */
  readonly obstacles: readonly string[]
  /** What can change a result, lose a commit or expose rows. A move needs `acceptDifferences` for these. */
  readonly differences: readonly string[]
  /** What the operator should know, although it makes no result wrong. */
  readonly warnings: readonly string[]
}

/** `member` has the objects in the two schemas, and all that exists only as a part of them, such as triggers and defaults. */
export const membersSql = ({ schema, applicationSchema }: StoreSchemas): string => `with recursive
  own as (select oid from pg_namespace where nspname in ('${schema}', '${applicationSchema}')),
  member (class, id) as (
    select 'pg_namespace'::regclass::oid, oid from own
    union select classid, objid from member join pg_depend on refclassid = class and refobjid = id
      where class = 'pg_namespace'::regclass or deptype <> 'n')`

const obstaclesSql = (schemas: StoreSchemas): string => `${membersSql(schemas)},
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
union select format('the column %s of %s may refer to large objects: use bytea', attname, attrelid::regclass)
  from own_table join pg_attribute on attrelid = own_table.oid join pg_type on pg_type.oid = atttypid
  where attnum > 0 and 'oid'::regtype in (atttypid, typbasetype) and own_table.oid <> '"${schemas.schema}".origin'::regclass
order by 1`

/** Lists what ties a store to its server, or would be lost in a dump of its schemas. */
export async function findObstacles(source: Side, schemas: StoreSchemas): Promise<string[]> {
  return (await source.query(obstaclesSql(schemas))).map(({ obstacle }) => obstacle as string)
}

export const obstaclesError = (problem: string, obstacles: readonly string[]): DureError =>
  new DureError('unsupported', [`${problem}:`, ...obstacles.map((obstacle) => `  ${obstacle}`)].join('\n'))
