import { lastTakenSql } from '../../../shards/sequence-gap.ts'
import { hexOf, quoted, type RunSql, type ShardedTable } from './sharded-tables.ts'

/**
 * Advances the sequences of a table past the rows that have moved in, as the server does for `auto_increment`. Returns
 * the columns whose values may repeat across shards.
 */
export async function advanceSequences(runSql: RunSql, table: ShardedTable): Promise<readonly string[]> {
  const columns = await runSql(`select column_name as name, column_default as preset,
    extra like '%auto_increment%' and @@auto_increment_increment = 1 as repeats from information_schema.columns
    where table_schema = database() and table_name = _utf8mb4 ${hexOf(table.name)} and data_type like '%int'`)
  const overlapping: string[] = []
  for (const { name, preset, repeats } of columns) {
    const sequence = /^nextval\(((?:`[^`]+`\.)?`[^`]+`)\)$/.exec(preset ?? '')?.[1]
    if (repeats === '1' || (sequence && (await advance(runSql, sequence, table.name, name!))))
      overlapping.push(`${table.name}.${name}`)
  }
  return overlapping
}

async function advance(runSql: RunSql, sequence: string, table: string, column: string): Promise<boolean> {
  const [limits] = await runSql(
    `select if(increment = 0, @@auto_increment_increment, increment) as step, maximum_value as max from ${sequence}`,
  )
  if (Number(limits!.step) < 0) return false
  const [next] = await runSql(`select nextval(${sequence}) as current`)
  const state = { current: next!.current!, step: limits!.step!, max: limits!.max! }
  const [last] = await runSql(lastTakenSql(quoted(table), quoted(column), state))
  if (last!.value === null) return false
  await runSql(`select setval(${sequence}, ${last!.value})`)
  return true
}
