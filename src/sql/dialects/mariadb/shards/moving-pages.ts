import { slotOf } from '../../../shards/shard-map.ts'
import { type KeyedTable, quoted, type RunSql } from './sharded-tables.ts'

const LISTED_ROWS = 20_000
const IDS_PER_PAGE = 500

/** Keys are compared bytewise: 'Kim' and 'kim' hash to different slots, but are equal in most collations. */
export const exactOf = ({ key, isKeyInteger }: KeyedTable): string =>
  isKeyInteger ? key : `hex(convert(${key} using utf8mb4))`

export const idOf = ({ isKeyInteger }: KeyedTable, exact: string): string =>
  isKeyInteger ? exact : Buffer.from(exact, 'hex').toString()

/** Pages through a table's rows in these hash slots, yielding an SQL fragment (table and condition) for each page. */
export async function* pagesOf(
  runSql: RunSql,
  table: KeyedTable,
  slots: readonly number[],
): AsyncIterable<string> {
  const { name, key, isKeyInteger, literalOf } = table
  const moving = new Set(slots)
  for await (const listed of (isKeyInteger ? listIntegerKeys : listTextKeys)(runSql, table)) {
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

/** Lists the keys in one pass, which skips through the key's index where an ID has many rows. */
async function* listIntegerKeys(runSql: RunSql, { name, key }: KeyedTable): AsyncIterable<readonly string[]> {
  for (let after = `${key} is not null`; ;) {
    const keys = await readKeys(
      runSql,
      `select distinct ${key} as dure_id from ${quoted(name)} where ${after} order by ${key} limit ${LISTED_ROWS}`,
    )
    yield keys.all
    if (keys.all.length < LISTED_ROWS) return
    after = `${key} > ${keys.highest}`
  }
}

/** Lists the exact keys by ranges, because `distinct` on the column would merge keys that its collation equates. */
async function* listTextKeys(runSql: RunSql, table: KeyedTable): AsyncIterable<readonly string[]> {
  const { name, key, literalOf } = table
  const from = `${exactOf(table)} as dure_id from ${quoted(name)}`
  const list = async (query: string) => (await readKeys(runSql, query)).all
  for (let after = `${key} is not null`; ;) {
    const [last] = await runSql(
      `select ${from} where ${after} order by ${key} limit 1 offset ${LISTED_ROWS - 1}`,
    )
    if (last === undefined) return yield await list(`select ${from} where ${after}`)
    const end = literalOf(idOf(table, last.dure_id!))
    // The last key of a range may have any number of rows.
    yield [
      ...(await list(`select ${from} where ${after} and ${key} < ${end}`)),
      ...(await list(`select distinct ${from} where ${key} = ${end}`)),
    ]
    after = `${key} > ${end}`
  }
}

/**
 * Returns the column `dure_id` of a query. Every part of a move lists all keys while writes wait, and one string takes a
 * fraction of the time of a result row for each key.
 */
async function readKeys(
  runSql: RunSql,
  query: string,
): Promise<{ readonly all: readonly string[]; readonly highest: string | null | undefined }> {
  const [row] = await runSql(
    `select count(*) as count, max(dure_id) as highest, group_concat(dure_id, ',' separator '') as joined from (${query}) listed`,
  )
  const joined = (row!.joined ?? '').split(',').slice(0, -1)
  // The server truncates a string that is too long.
  if (joined.length === Number(row!.count)) return { all: joined, highest: row!.highest }
  const all = (await runSql(query)).map(({ dure_id }) => dure_id!)
  return { all, highest: all.at(-1) }
}
