import { DureError } from '../../foundation/errors.ts'
import { firstMap, type ShardMap, type SlotMove } from './shard-map.ts'
import type { ShardTables } from './shard-options.ts'

/** Counting stops here, so that the first use of a large database does not scan it. */
export const COUNTED_ROWS_MAX = 100_000

/** The number of rows in each of the application's tables on one shard. */
export type RowCounts = ReadonlyMap<string, number>

/**
 * The first map of databases that may already have rows. The one with the most rows owns every slot until `rebalance`.
 * The shard keys are not known yet, so a table with equally many rows everywhere counts as a reference table.
 */
export function adoptingMap(shards: readonly string[], counts: readonly RowCounts[]): ShardMap {
  const holders = shards
    .map((shard, i) => {
      const own = [...counts[i]!].filter(([table, rows]) => counts.some((other) => other.get(table) !== rows))
      return { shard, rows: own.reduce((sum, [, rows]) => sum + rows, 0) }
    })
    .filter(({ rows }) => rows > 0)
    .sort((one, other) => other.rows - one.rows)
    .map(({ shard }) => shard)
  if (holders.length === 0) return firstMap(shards)
  const map = firstMap(shards.filter((_, i) => counts[i]!.size > 0))
  return {
    ...map,
    slots: map.slots.map(() => holders[0]!),
    ...(holders.length > 1 && { unverified: holders }),
  }
}

export function refuseUnverified(shards: readonly string[]): never {
  throw new DureError(
    'invalid',
    `on(id) could miss rows, because ${shards.join(' and ')} had different rows before they became shards: keep the rows of sharded tables on ${shards[0]} only, and call rebalance`,
  )
}

export function refuseMisplaced(table: string, shard: string): never {
  throw new DureError(
    'invalid',
    `${table} on ${shard} has rows whose ids belong to another shard, so on(id) does not find them: insert them through the shard that owns them (at first, the one that had the most rows), delete them on ${shard}, and call rebalance again`,
  )
}

/** Throws if a reference table is empty on a new shard, where joins would then lose the moved rows. */
export function checkReferenceRows(
  { from, to, tables }: SlotMove & { readonly tables: ShardTables },
  here: RowCounts,
  there: RowCounts,
): void {
  for (const [table, rows] of here) {
    if (tables[table] !== null || rows === 0 || there.get(table) !== 0) continue
    throw new DureError(
      'invalid',
      `the reference table ${table} has rows on ${from}, but is empty on ${to}: copy them, and call rebalance again`,
    )
  }
}
