import type { RowCounts } from '../../../shards/existing-rows.ts'
import type { KeyCount } from '../../../shards/shard-dialect.ts'
import { slotOf } from '../../../shards/shard-map.ts'
import type { ShardTables } from '../../../shards/shard-options.ts'
import { fetchAll } from './move-rows.ts'
import { begin, type RunSql } from './move-session.ts'
import { type KeyedTable, readKeys } from './sharded-tables.ts'

const KEYS_PER_BATCH = 5_000

async function forEachTable(
  runSql: RunSql,
  tables: ShardTables,
  read: (table: KeyedTable) => Promise<void>,
): Promise<void> {
  await begin(runSql)
  // Nothing is moved here, so it is enough to check the rows that the role can see.
  await runSql('set local row_security = on')
  for (const table of await readKeys(runSql, tables)) await read(table)
  await runSql('rollback')
}

/** Calls `onKey` for the shard keys in these hash slots that have rows. */
export function countKeysIn(
  runSql: RunSql,
  tables: ShardTables,
  slots: readonly number[],
  onKey: (found: KeyCount) => void,
): Promise<void> {
  const wanted = new Set(slots)
  return forEachTable(runSql, tables, async ({ name, relation, key: column }) => {
    const text = `${column}::text collate "C"`
    const counts = `select count(*) || ' ' || ${text} as value from ${relation} where ${text} is not null group by ${text}`
    for await (const batch of fetchAll(runSql, counts, KEYS_PER_BATCH)) {
      for (const value of batch) {
        const key = value.slice(value.indexOf(' ') + 1)
        if (wanted.has(slotOf(key))) onKey({ table: name, key, count: Number.parseInt(value, 10) })
      }
    }
  })
}

export async function countNullKeys(runSql: RunSql, tables: ShardTables): Promise<RowCounts> {
  const counts = new Map<string, number>()
  await forEachTable(runSql, tables, async ({ name, relation, key }) => {
    const [row] = await runSql(`select count(*) from ${relation} where ${key} is null`)
    counts.set(name, Number(row!.count))
  })
  return counts
}
