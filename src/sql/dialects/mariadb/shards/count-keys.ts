import type { RowCounts } from '../../../shards/existing-rows.ts'
import type { KeyCount } from '../../../shards/shard-dialect.ts'
import type { ShardTables } from '../../../shards/shard-options.ts'
import { exactOf, idOf, pagesOf } from './moving-pages.ts'
import { quoted, type RunSql, readKeys } from './sharded-tables.ts'

/** Calls `onKey` for the shard keys in these hash slots that have rows. */
export async function countKeysIn(
  runSql: RunSql,
  tables: ShardTables,
  slots: readonly number[],
  onKey: (found: KeyCount) => void,
): Promise<void> {
  for (const table of await readKeys(runSql, tables)) {
    for await (const rowsOf of pagesOf(runSql, table, slots)) {
      const rows = await runSql(
        `select ${exactOf(table)} as dure_id, count(*) as count from ${rowsOf} group by 1`,
      )
      for (const { dure_id: exact, count } of rows)
        onKey({ table: table.name, key: idOf(table, exact!), count: Number(count) })
    }
  }
}

export async function countNullKeys(runSql: RunSql, tables: ShardTables): Promise<RowCounts> {
  const counts = new Map<string, number>()
  for (const { name, key } of await readKeys(runSql, tables)) {
    const [row] = await runSql(`select count(*) as count from ${quoted(name)} where ${key} is null`)
    counts.set(name, Number(row!.count))
  }
  return counts
}
