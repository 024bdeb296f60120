import { DureError } from '../../foundation/errors.ts'
import { firstMap, type ShardMap } from './shard-map.ts'

/** Counting stops here, so that the first use of a large database does not scan it. */
export const COUNTED_ROWS_MAX = 100_000

/** The logs of migration tools, which describe one database and so differ between shards. */
export const MIGRATION_LOG = /migration|schema_history|databasechangelog/i

/** The number of rows in each of the application's tables on one shard. */
export type RowCounts = ReadonlyMap<string, number>

export interface RowReader {
  readonly shards: readonly string[]
  readonly countRows: (shard: string) => Promise<RowCounts>
  /**
   * A checksum of the counted rows of a table. It omits times and columns with a default, which differ when one script
   * fills a reference table on each shard.
   */
  readonly checksumRows: (shard: string, table: string) => Promise<string>
}

const filledTables = (counts: RowCounts): RowCounts =>
  new Map([...counts].filter(([table, rows]) => rows > 0 && !MIGRATION_LOG.test(table)))

/**
 * The first map of databases that may already have rows. The shard keys are not known yet, so a table with the same
 * rows everywhere counts as a reference table. If there are other rows, the database with the most owns every slot.
 */
export async function adoptingMap({ shards, countRows, checksumRows }: RowReader): Promise<ShardMap> {
  const counts = await Promise.all(shards.map(async (shard) => filledTables(await countRows(shard))))
  const totals = counts.map((each) => [...each.values()].reduce((sum, rows) => sum + rows, 0))
  const at = totals.indexOf(Math.max(...totals))
  const [largest, own] = [shards[at]!, counts[at]!]
  const everywhere = new Set(own.keys())
  const holders = new Set([largest])
  for (const [i, shard] of shards.entries()) {
    if (shard === largest) continue
    for (const table of new Set([...own.keys(), ...counts[i]!.keys()])) {
      const isSame =
        own.get(table) === counts[i]!.get(table) &&
        (await checksumRows(largest, table)) === (await checksumRows(shard, table))
      if (isSame) continue
      everywhere.delete(table)
      if (counts[i]!.has(table)) holders.add(shard)
    }
  }
  const copies = shards.length > 1 && Object.fromEntries([...everywhere].map((table) => [table, null]))
  if (holders.size === 1 && everywhere.size === own.size)
    return { ...firstMap(shards), ...(copies && own.size > 0 && { copies }) }
  return {
    ...firstMap([largest]),
    changedAt: firstMap([...holders]).changedAt,
    ...(copies && holders.size > 1 && { copies, unverified: [...holders] }),
  }
}

export function refuseUnverified(shards: readonly string[]): never {
  throw new DureError(
    'invalid',
    `on(id) could miss rows, because ${shards.join(' and ')} had different rows before they became shards: keep the rows of sharded tables on ${shards[0]} only, and call rebalance`,
  )
}
