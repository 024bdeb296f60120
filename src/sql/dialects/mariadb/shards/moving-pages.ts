import { slotOf } from '../../../shards/shard-map.ts'
import { type KeyedTable, quoted, type RunSql } from './sharded-tables.ts'

const LISTED_ROWS = 20_000
const IDS_PER_PAGE = 500

/** Keys are compared bytewise: 'Kim' and 'kim' hash to different slots, but are equal in most collations. */
const exactOf = ({ key, isKeyInteger }: KeyedTable): string =>
  isKeyInteger ? key : `hex(convert(${key} using utf8mb4))`

const idOf = ({ isKeyInteger }: KeyedTable, exact: string): string =>
  isKeyInteger ? exact : Buffer.from(exact, 'hex').toString()

/** Pages through a table's rows in these hash slots, yielding an SQL fragment (table and condition) for each page. */
export async function* pagesOf(
  runSql: RunSql,
  table: KeyedTable,
  slots: readonly number[],
): AsyncIterable<string> {
  const { name, key, isKeyInteger, literalOf } = table
  const moving = new Set(slots)
  for await (const listed of listKeys(runSql, table)) {
    const keys = [...new Set(listed.filter((exact) => moving.has(slotOf(idOf(table, exact)))))]
    for (let start = 0; start < keys.length; start += IDS_PER_PAGE) {
      const page = keys.slice(start, start + IDS_PER_PAGE)
      const rowsOf = `${quoted(name)} where ${key} in (${page.map((exact) => literalOf(idOf(table, exact)))})`
      yield isKeyInteger
        ? rowsOf
        : `${rowsOf} and ${exactOf(table)} in (${page.map((exact) => `'${exact}'`)})`
    }
  }
}

/** Lists the exact shard keys by ranges. A key may be repeated, but only within its range. */
async function* listKeys(runSql: RunSql, table: KeyedTable): AsyncIterable<readonly string[]> {
  const { name, key, literalOf } = table
  for (let after = `${key} is not null`; ; ) {
    const [last] = await runSql(
      `select ${exactOf(table)} as dure_id from ${quoted(name)} where ${after} order by ${key} limit 1 offset ${LISTED_ROWS - 1}`,
    )
    if (last === undefined) return yield await joinedKeys(runSql, table, after)
    const end = literalOf(idOf(table, last.dure_id!))
    // The last key of a range may have any number of rows.
    yield [
      ...(await joinedKeys(runSql, table, `${after} and ${key} < ${end}`)),
      ...(await distinctKeys(runSql, table, `${key} = ${end}`)),
    ]
    after = `${key} > ${end}`
  }
}

/**
 * Every part of a move lists all keys while writes wait, and one string takes a fraction of the time of a result row
 * for each key. The server truncates a string that is too long, and then the count differs.
 */
async function joinedKeys(runSql: RunSql, table: KeyedTable, condition: string): Promise<readonly string[]> {
  const [row] = await runSql(
    `select count(*) as count, group_concat(${exactOf(table)}, ',' separator '') as joined from ${quoted(table.name)} where ${condition}`,
  )
  const keys = (row!.joined ?? '').split(',').slice(0, -1)
  return keys.length === Number(row!.count) ? keys : distinctKeys(runSql, table, condition)
}

async function distinctKeys(
  runSql: RunSql,
  table: KeyedTable,
  condition: string,
): Promise<readonly string[]> {
  const rows = await runSql(
    `select distinct ${exactOf(table)} as dure_id from ${quoted(table.name)} where ${condition}`,
  )
  return rows.map((row) => row.dure_id!)
}
