import { codeOf } from '../../../../foundation/error-details.ts'
import { hashText } from '../../../../protocols/placement/hash.ts'
import { SLOTS } from '../../../shards/shard-map.ts'
import type { ShardTables } from '../../../shards/shard-options.ts'
import {
  type CheckChange,
  refuseMissingKey,
  refusePrivileges,
  TABLE_LOCK_SECONDS_MAX,
  type WriteChecks,
} from '../../../shards/write-checks.ts'
import { COLUMNS, quoted, type RunSql, readKeys, TABLES } from './sharded-tables.ts'

const PREFIX = 'dure_shards_check_'
const SET_LOCK_TIMEOUT = `set session lock_wait_timeout = ${TABLE_LOCK_SECONDS_MAX}`

// MySQL allows 128 characters in a message.
const NOT_OWNED =
  "this shard does not own the row''s id: write it through on(id), spelled as stored. To change an id, delete and insert the row"
const ONE_SHARD = 'on(id) would change a reference table on only one shard: write it through each()'

/** The advice for each error by which a server refuses to create a trigger. */
const PRIVILEGE_ADVICE: Readonly<Record<string, string>> = {
  ER_TABLEACCESS_DENIED_ERROR: 'grant the user the TRIGGER privilege on the database',
  ER_BINLOG_CREATE_ROUTINE_NEED_SUPER:
    'set log_bin_trust_function_creators = 1 on the server, or call rebalance once as a user with SUPER',
}

interface Trigger {
  readonly table: string
  /** Derived from the table and the definition, so that a trigger is up to date if its name is. */
  readonly name: string
  readonly sql: string
}

function triggerOf(table: string, event: string, body: string): Trigger {
  const definition = `${event} on ${quoted(table)} for each row ${body}`
  const name = PREFIX + [definition, table].map((text) => hashText(text).toString(36)).join('_')
  return { table, name, sql: `create trigger ${name} ${definition}` }
}

const bytesOf = (value: string, charset = 'utf8mb4'): string =>
  `cast(convert(${value} using ${charset}) as binary)`

/**
 * Computes `slotOf`, and locks that slot or refuses the row. It is not a stored function, which would need another
 * privilege, and which `mysqldump` omits by default. A database without the slot's row is not a shard yet.
 */
const checkKeySql = (id: string): string => `begin
  declare units blob default ${bytesOf(id, 'utf16')};
  declare mixed bigint unsigned default 2166136261;
  declare is_foreign int;
  while length(units) > 0 do
    set mixed = ((mixed ^ (ascii(units) * 256 + ascii(substr(units, 2)))) * 16777619) & 4294967295, units = substr(units, 3);
  end while;
  set mixed = ((mixed ^ (mixed >> 16)) * ${0x85ebca6b}) & 4294967295;
  set mixed = ((mixed ^ (mixed >> 13)) * ${0xc2b2ae35}) & 4294967295;
  set mixed = (mixed ^ (mixed >> 16)) % ${SLOTS};
  select count(*) - count(since) into is_foreign from dure_shards_slot where slot = mixed lock in share mode;
  if is_foreign then signal sqlstate '45000' set message_text = '${NOT_OWNED}'; end if;
end`

/** These run after the write, when generated values are known and other triggers can no longer change the key. */
function keyTriggers(table: string, key: string): readonly Trigger[] {
  const id = `new.${key}`
  const isUnchecked = `not (concat('=', ${bytesOf(id)}) <=> @dure_id) and ${id} is not null and @dure_moving is null`
  const isChanged = `not (${bytesOf(id)} <=> ${bytesOf(`old.${key}`)})`
  return [
    triggerOf(table, 'after insert', `if ${isUnchecked} then ${checkKeySql(id)}; end if`),
    triggerOf(table, 'after update', `if ${isChanged} and ${isUnchecked} then ${checkKeySql(id)}; end if`),
  ]
}

const referenceTriggers = (table: string): readonly Trigger[] =>
  ['insert', 'update', 'delete'].map((event) =>
    triggerOf(
      table,
      `before ${event}`,
      `if @dure_id is not null and @dure_moving is null then signal sqlstate '45000' set message_text = '${ONE_SHARD}'; end if`,
    ),
  )

/** Tries to create a trigger that is invalid. The server checks the privileges first, and nothing changes. */
async function checkPrivileges(runSql: RunSql, shard: string, table: string): Promise<void> {
  await runSql(triggerOf(table, 'after insert', 'do new.dure_no_such_column').sql).catch((error: Error) => {
    const advice = PRIVILEGE_ADVICE[codeOf(error)]
    if (advice !== undefined) refusePrivileges(shard, `the server said "${error.message}"`, advice)
    if (codeOf(error) !== 'ER_BAD_FIELD_ERROR') throw error
  })
}

const readTriggers = async (runSql: RunSql) =>
  (await runSql(`select event_object_table as \`table\`, trigger_name as name from information_schema.triggers
    where trigger_schema = database() and locate('${PREFIX}', trigger_name) = 1`)) as readonly Omit<
    Trigger,
    'sql'
  >[]

async function plan(runSql: RunSql, shard: string, tables: ShardTables): Promise<readonly CheckChange[]> {
  for (const [table, columns] of Map.groupBy(await runSql(COLUMNS), ({ owner }) => owner!)) {
    const key = Object.hasOwn(tables, table) && tables[table]
    if (key && !columns.some(({ name }) => name!.toLowerCase() === key.toLowerCase()))
      refuseMissingKey(shard, table, key)
  }
  const wanted = [
    ...(await readKeys(runSql, tables)).flatMap(({ name, key }) => keyTriggers(name, key)),
    ...(await runSql(TABLES)).flatMap(({ name }) => (tables[name!] === null ? referenceTriggers(name!) : [])),
  ]
  const found = await readTriggers(runSql)
  const isMissingFrom = (others: typeof found) => (trigger: (typeof found)[number]) =>
    !others.some(({ table, name }) => table === trigger.table && name === trigger.name)
  // Drop first, because a renamed table keeps the trigger names that its successor needs. A table that is not declared
  // loses no other trigger. Each statement is a change of its own, because it commits.
  const changes = [
    ...found
      .filter(isMissingFrom(wanted))
      .filter(
        ({ table, name }) => Object.hasOwn(tables, table) || wanted.some((other) => other.name === name),
      )
      .map(({ table, name }) => ({ table, statements: [`drop trigger ${quoted(name)}`] })),
    ...wanted.filter(isMissingFrom(found)).map(({ table, sql }) => ({ table, statements: [sql] })),
  ]
  await runSql(SET_LOCK_TIMEOUT)
  for (const table of new Set(changes.map((change) => change.table)))
    await checkPrivileges(runSql, shard, table)
  return changes
}

export const mariadbWriteChecks = (
  onShard: <Result>(shard: string, run: (runSql: RunSql) => Promise<Result>) => Promise<Result>,
): WriteChecks => ({
  plan: (shard, tables) => onShard(shard, (runSql) => plan(runSql, shard, tables)),
  apply: (shard, { statements }) =>
    onShard(shard, async (runSql) => {
      for (const statement of [SET_LOCK_TIMEOUT, ...statements]) await runSql(statement)
    }),
  isLockTimeout: (error) => codeOf(error) === 'ER_LOCK_WAIT_TIMEOUT',
})
