import { codeOf } from '../../../../foundation/error-details.ts'
import { hashText } from '../../../../protocols/placement/hash.ts'
import { SLOTS } from '../../../shards/shard-map.ts'
import type { ShardTables } from '../../../shards/shard-options.ts'
import { WAITED_FOR_MOVE } from '../../../shards/slot-locks.ts'
import {
  type CheckChange,
  refuseMissingKey,
  refusePrivileges,
  TABLE_LOCK_SECONDS_MAX,
  type WriteChecks,
} from '../../../shards/write-checks.ts'
import { begin, FORMATS, type RunSql } from './move-session.ts'
import { NO_PRIVILEGE } from './shard-schema.ts'
import { PRINTS_DECIMALS, TABLES } from './sharded-tables.ts'

const LOCK_NOT_AVAILABLE = '55P03'

const addUnit = (unit: string): string => `((hash # (${unit})) * 16777619) & 4294967295`
const NEXT_BITS = '(get_byte(bytes, i + 1) & 63)'

/**
 * `slot_of` is `slotOf`. It decodes UTF-8 itself, so that it does not depend on the database's encoding. The factors of
 * the finalizer are signed, so that the products fit a `bigint`.
 *
 * `check_key` runs as its owner, so that other roles need no privileges in `dure_shards`. It accepts every row until
 * the shard has a state, as in a database that is being restored.
 */
const FUNCTIONS = `
create or replace function dure_shards.slot_of(id text) returns int language plpgsql stable strict as $$
declare
  bytes bytea := convert_to(id, 'UTF8');
  hash bigint := 2166136261;
  point int;
begin
  for i in 0 .. length(bytes) - 1 loop
    point := get_byte(bytes, i);
    if point < 128 then
      hash := ${addUnit('point')};
    elsif point >= 240 then
      point := ((point & 7) << 18) + (${NEXT_BITS} << 12) + ((get_byte(bytes, i + 2) & 63) << 6) + (get_byte(bytes, i + 3) & 63) - 65536;
      hash := ${addUnit('55296 + (point >> 10)')};
      hash := ${addUnit('56320 + (point & 1023)')};
    elsif point >= 224 then
      hash := ${addUnit(`((point & 15) << 12) + (${NEXT_BITS} << 6) + (get_byte(bytes, i + 2) & 63)`)};
    elsif point >= 192 then
      hash := ${addUnit(`((point & 31) << 6) + ${NEXT_BITS}`)};
    end if;
  end loop;
  hash := ((hash # (hash >> 16)) * ${0x85ebca6b | 0}) & 4294967295;
  hash := ((hash # (hash >> 13)) * ${0xc2b2ae35 | 0}) & 4294967295;
  return (hash # (hash >> 16)) % ${SLOTS};
end $$;

create or replace function dure_shards.key_text(id anyelement) returns text language plpgsql stable strict
${Object.entries(FORMATS)
  .map(([name, value]) => `set ${name} = '${value}'`)
  .join(' ')} as $$ begin return id::text; end $$;

create or replace function dure_shards.check_key(id text, written oid) returns boolean language plpgsql strict
security definer set search_path = pg_catalog, pg_temp as $$
declare
  wanted int;
begin
  if current_setting('dure.moving', true) = 'on' then return true; end if;
  wanted := dure_shards.slot_of(id);
  perform from dure_shards.slot where slot = wanted for key share skip locked;
  if found or not exists (select from dure_shards.state) then return true; end if;
  if exists (select from dure_shards.slot where slot = wanted) then
    raise lock_not_available using message = format('%s cannot store the id %L now: ${WAITED_FOR_MOVE}', written::regclass, id);
  end if;
  raise check_violation using constraint = 'dure_shard_key', message = format(
    '%s cannot store the id %L on this shard, which does not own it: write the row through on(id), with the id spelled as the database prints it. To change a shard key, delete the row and insert it through on(newId)',
    written::regclass, id);
end $$;

create or replace function dure_shards.refuse_one_shard() returns trigger language plpgsql as $$
begin
  raise check_violation using message = format(
    '%s is a reference table, and on(id) would change it on only one shard: write it through each(), or give it a shard key in rebalance',
    tg_relid::regclass);
end $$;

grant execute on function dure_shards.key_text, dure_shards.check_key, dure_shards.refuse_one_shard to public`

/** Identifies the text of the functions, so that `rebalance` replaces those of another release. */
const FUNCTIONS_VERSION = `Dure write checks ${hashText(FUNCTIONS).toString(36)}`

/** Types whose text does not depend on the session's settings. */
const PRINTS_ALIKE = /^(smallint|integer|bigint|uuid|text|citext|character|numeric)\b/

/**
 * The application's tables with their present checks. `checked` is the column of the constraint, which follows renames.
 * A statement trigger is not inherited, so `relations` also lists the partitions.
 */
const CHECKED_TABLES = `
select name, relation, columns, pg_has_role(relowner, 'usage') as is_owner, (
  select attname from pg_constraint join pg_attribute on attrelid = conrelid and attnum > 0 and attnum = any(conkey)
  where conrelid = listed.oid and conname = 'dure_shard_key' and conislocal
) as checked, (
  select json_agg(json_build_object('relation', relid::text, 'hasTrigger',
    exists (select from pg_trigger where tgrelid = relid and tgname = 'dure_reference_table')))
  from (select listed.oid::regclass as relid union select relid from pg_partition_tree(listed.oid)) tree
) as relations
from (${TABLES}) listed join pg_class on pg_class.oid = listed.oid order by name`

type Row = Readonly<Record<string, string | null>>
type Column = Readonly<Record<'name' | 'quoted' | 'type', string>>

/**
 * A constraint, unlike a trigger, follows a renamed column and allows `alter column type`. It is `not valid`, so that
 * neither adding nor restoring it reads the existing rows. The server omits the cast of a `text` column from the stored
 * definition, so without the concatenation, the column could not change to another type.
 */
function addConstraintSql(relation: string, { quoted, type }: Column): string {
  const id = `${PRINTS_ALIKE.test(type) ? `(''::text || ${quoted}::text)` : `dure_shards.key_text(${quoted})`} collate "C"`
  return `alter table ${relation} add constraint dure_shard_key
    check ('=' || ${id} = current_setting('dure.id', true) or dure_shards.check_key(${id}, tableoid)) not valid`
}

const createTriggerSql = (relation: string): string =>
  `create trigger dure_reference_table before insert or update or delete or truncate on ${relation} for each statement
  when (current_setting('dure.id', true) <> '' and current_setting('dure.moving', true) is distinct from 'on')
  execute function dure_shards.refuse_one_shard()`

function statementsFor(shard: string, table: Row, key: string | null): readonly string[] {
  const columns: readonly Column[] = JSON.parse(table.columns!)
  if (key && !columns.some(({ name }) => name === key)) refuseMissingKey(shard, table.name!, key)
  const column = columns.find(({ name, type }) => name === key && !PRINTS_DECIMALS.test(type))
  const statements: string[] = []
  if (table.checked !== (column?.name ?? null)) {
    if (table.checked !== null)
      statements.push(`alter table ${table.relation} drop constraint dure_shard_key`)
    if (column !== undefined) statements.push(addConstraintSql(table.relation!, column))
  }
  for (const { relation, hasTrigger } of JSON.parse(table.relations!)) {
    if (key === null && !hasTrigger) statements.push(createTriggerSql(relation))
    if (key !== null && hasTrigger) statements.push(`drop trigger dure_reference_table on ${relation}`)
  }
  return statements
}

async function plan(runSql: RunSql, shard: string, tables: ShardTables): Promise<readonly CheckChange[]> {
  await begin(runSql)
  const changes: CheckChange[] = []
  const unowned: string[] = []
  for (const table of await runSql(CHECKED_TABLES)) {
    const name = table.name!
    // A table that is not declared keeps its check, because the store may have lost the declaration.
    const statements = Object.hasOwn(tables, name) ? statementsFor(shard, table, tables[name]!) : []
    if (statements.length === 0) continue
    changes.push({ table: name, statements })
    if (table.is_owner !== 't') unowned.push(name)
  }
  const advice = 'call rebalance once as their owner, with the same tables'
  if (unowned.length > 0) refusePrivileges(shard, `the role does not own ${unowned.join(' and ')}`, advice)
  const [installed] = await runSql(
    "select obj_description(to_regprocedure('dure_shards.check_key(text, oid)'), 'pg_proc') as version",
  )
  if (installed!.version !== FUNCTIONS_VERSION) {
    const statements = [FUNCTIONS, `comment on function dure_shards.check_key is '${FUNCTIONS_VERSION}'`]
    changes.unshift({ table: 'dure_shards', statements })
    // A trial, which is rolled back. The functions will run with this role's privileges.
    await runSql(
      `${FUNCTIONS}; select from dure_shards.slot, dure_shards.state where false for key share`,
    ).catch((error: Error) => {
      if (codeOf(error) !== NO_PRIVILEGE) throw error
      const grant =
        'grant the role "create" on the schema dure_shards, and "select" and "update" on its tables'
      refusePrivileges(shard, `the server said "${error.message}"`, grant)
    })
  }
  await runSql('rollback')
  return changes
}

export const postgresWriteChecks = (
  onShard: <Result>(shard: string, run: (runSql: RunSql) => Promise<Result>) => Promise<Result>,
): WriteChecks => ({
  plan: (shard, tables) => onShard(shard, (runSql) => plan(runSql, shard, tables)),
  apply: (shard, { statements }) =>
    onShard(shard, async (runSql) => {
      await begin(runSql)
      await runSql(`set local lock_timeout = '${TABLE_LOCK_SECONDS_MAX}s'; ${statements.join('; ')}; commit`)
    }),
  isLockTimeout: (error) => codeOf(error) === LOCK_NOT_AVAILABLE,
})
