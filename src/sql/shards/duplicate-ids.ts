import { DureError } from '../../foundation/errors.ts'
import type { GeneratedColumn } from './id-counters.ts'

const PAGE_ROWS = 20_000
const NAMED_IDS_MAX = 10

/** Throws if several shards store the same generated id. Each group has one column, on every shard. */
export async function refuseDuplicateIds(groups: readonly (readonly GeneratedColumn[])[]): Promise<void> {
  const problems: string[] = []
  for (const group of groups) {
    const columns = group.filter(
      ({ isUnique, isScoped, isSearchable }) => isUnique && !isScoped && isSearchable,
    )
    const named: string[] = []
    let count = 0
    for await (const duplicate of duplicatesOf(columns)) if (++count <= NAMED_IDS_MAX) named.push(duplicate)
    if (count > named.length) named.push(`and ${count - named.length} more`)
    if (count > 0) problems.push(`${group[0]!.name}: ${named.join(', ')}`)
  }
  if (problems.length === 0) return
  throw new DureError(
    'invalid',
    `rebalance has moved no rows, because several shards store the same id. The shards now generate different ids. Update all but one of the rows with each id to an unused id, and call rebalance again:\n- ${problems.join('\n- ')}`,
  )
}

/** Merges the ids of the shards in index order, with one page of each in memory. */
async function* duplicatesOf(columns: readonly GeneratedColumn[]): AsyncGenerator<string> {
  const cursors = columns.map((generated) => ({ generated, ids: [] as bigint[], index: 0, isLast: false }))
  for (;;) {
    for (const cursor of cursors) {
      if (cursor.index < cursor.ids.length || cursor.isLast) continue
      cursor.ids = await readPage(cursor.generated, cursor.ids.at(-1))
      cursor.index = 0
      cursor.isLast = cursor.ids.length < PAGE_ROWS
    }
    const open = cursors.filter(({ ids, index }) => index < ids.length)
    if (open.length < 2) return
    const first = open.reduce((one, other) => (one.ids[one.index]! < other.ids[other.index]! ? one : other))
    const lowest = first.ids[first.index]
    const holders = open.filter(({ ids, index }) => ids[index] === lowest)
    for (const cursor of holders) cursor.index++
    if (holders.length > 1) yield `${lowest} (${holders.map(({ generated }) => generated.shard).join(', ')})`
  }
}

async function readPage(
  { table, column, runSql }: GeneratedColumn,
  after: bigint | undefined,
): Promise<bigint[]> {
  const condition = after === undefined ? 'is not null' : `> ${after}`
  const rows = await runSql(
    `select ${column} as id from ${table} where ${column} ${condition} order by 1 limit ${PAGE_ROWS}`,
  )
  return rows.map(({ id }) => BigInt(id!))
}
