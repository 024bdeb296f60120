import type { StoreSchemas } from '../../schema/store-schemas.ts'
import { type Findings, findObstacles, type Side } from './obstacles.ts'
import { checkOutsideObjects } from './outside-objects.ts'
import { compareServers } from './server-differences.ts'

const OWN_SQL = `with own as (select * from pg_class where relnamespace in (to_regnamespace($1), to_regnamespace($2)))`

const REFRESHES_SQL = `${OWN_SQL}
select format('the materialized view %s is refreshed by the move', oid::regclass) as text from own where relkind = 'm' and relispopulated`

/** What any move changes, whatever its target. */
const CHANGES_SQL = `${OWN_SQL}
select format('the subscription that fills %s does not move', oid::regclass) as text from own where oid in (select srrelid from pg_subscription_rel)
union all select format('the column %s of %s has the type %s, whose values mean something only on their own server', attname, attrelid::regclass, atttypid::regtype)
  from own join pg_attribute on attrelid = own.oid
  where relkind = 'r' and relnamespace = to_regnamespace($2) and attnum > 0 and atttypid = any('{xid, xid8, pg_snapshot, txid_snapshot, pg_lsn}'::regtype[])`

const MISSING_PRIVILEGES_SQL = `${OWN_SQL}
select format('row-level security hides rows of %s from this role: move with one that has BYPASSRLS', oid::regclass) as text
  from own where relkind in ('r', 'p') and row_security_active(oid)
union all select format('this role may not lock %s, or add a trigger to it: grant it TRUNCATE and TRIGGER for the move', oid::regclass)
  from own where relkind in ('r', 'p') and not (has_table_privilege(oid, 'update, delete, truncate') and has_table_privilege(oid, 'trigger'))
    -- From PostgreSQL 17 on, MAINTAIN allows the lock.
    and (current_setting('server_version_num')::int < 170000 or not has_table_privilege(oid, 'trigger'))
union all select format('this role may not create the schema for the kept copy: grant it CREATE on the database %I', current_database())
  where not has_database_privilege(current_database(), 'create')`

const WITHOUT_IDENTITY_SQL = `${OWN_SQL}
select oid::regclass::text as name, pg_stat_get_tuples_updated(oid) + pg_stat_get_tuples_deleted(oid) > 0 as is_updated
  from own where relkind = 'r' and relpersistence = 'p' and relreplident <> 'f'
    and not exists (select from pg_index where indrelid = own.oid and (indisreplident or indisprimary and relreplident = 'd'))`

/** Finds what a move would break or change. It only reads, and needs no session. */
export async function checkMove(source: Side, target: Side, schemas: StoreSchemas): Promise<Findings> {
  const textsOf = async (sql: string): Promise<string[]> =>
    (await source.query(sql, [schemas.schema, schemas.applicationSchema])).map(({ text }) => text as string)
  const findings: Findings[] = [
    {
      obstacles: [...(await findObstacles(source, schemas)), ...(await textsOf(MISSING_PRIVILEGES_SQL))],
      differences: await textsOf(CHANGES_SQL),
      warnings: await textsOf(REFRESHES_SQL),
    },
    await compareServers(source, target, schemas),
    await checkOutsideObjects(source, target, schemas),
    await checkPublications(source, target, schemas),
  ]
  return {
    obstacles: findings.flatMap(({ obstacles }) => obstacles),
    differences: findings.flatMap(({ differences }) => differences),
    warnings: findings.flatMap(({ warnings }) => warnings),
  }
}

/** A publication FOR ALL TABLES has no dependency on them, so `findObstacles` does not see it. */
async function checkPublications(
  source: Side,
  target: Side,
  { schema, applicationSchema }: StoreSchemas,
): Promise<Findings> {
  const text =
    'select pubname, pubupdate or pubdelete as needs_identity from pg_publication where puballtables'
  const [before, after] = [await source.query(text), await target.query(text)]
  const [from, to] = [source.host.server, target.host.server]
  const obstacles: string[] = []
  const differences = [
    ...before.map(
      ({ pubname }) =>
        `the subscribers of the publication ${pubname} on ${from} get no further changes of the store`,
    ),
    ...after.map(
      ({ pubname }) =>
        `the publication ${pubname} on ${to} sends all rows of the store, so its subscribers need the store's tables`,
    ),
  ]
  const [didNeed, willNeed] = [before, after].map((all) => all.some(({ needs_identity }) => needs_identity))
  if (didNeed || !willNeed) return { obstacles, differences, warnings: [] }
  for (const { name, is_updated } of await source.query(WITHOUT_IDENTITY_SQL, [schema, applicationSchema])) {
    const problem = `${to} publishes all tables, so updates and deletes of ${name} fail there: give it a primary key or a replica identity`
    if (is_updated) obstacles.push(problem)
    else differences.push(problem)
  }
  return { obstacles, differences, warnings: [] }
}
