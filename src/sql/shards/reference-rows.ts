import { DureError } from '../../foundation/errors.ts'
import { MIGRATION_LOG, type RowCounts } from './existing-rows.ts'
import type { ShardDialect } from './shard-dialect.ts'
import type { SlotMove } from './shard-map.ts'
import type { ShardTables } from './shard-options.ts'

/**
 * Throws unless the two shards of each move have the same reference rows. Otherwise a moved row would lose the row that
 * it refers to, or refer to another one with the same id. Each shard's tables are read once.
 */
export async function checkReferenceRows(
  { countRows, checksumReference }: Pick<ShardDialect, 'countRows' | 'checksumReference'>,
  moves: readonly SlotMove[],
  tables: ShardTables,
): Promise<void> {
  const names = Object.keys(tables).filter((table) => tables[table] === null && !MIGRATION_LOG.test(table))
  if (names.length === 0) return
  const counts = new Map<string, RowCounts>()
  for (const shard of new Set(moves.flatMap(({ from, to }) => [from, to])))
    counts.set(shard, await countRows(shard))
  for (const table of names) {
    const checksums = new Map<string, string>()
    for (const move of moves) {
      const [here, there] = [move.from, move.to].map((shard) => counts.get(shard)!.get(table))
      // The user may not read the table.
      if (here === undefined || there === undefined) continue
      if (here !== there) refuseCounts(table, move, here, there)
      for (const shard of [move.from, move.to])
        if (!checksums.has(shard)) checksums.set(shard, await checksumReference(shard, table))
      if (checksums.get(move.from) !== checksums.get(move.to)) refuseContents(table, move)
    }
  }
}

function refuseCounts(table: string, { from, to }: SlotMove, here: number, there: number): never {
  const [fuller, other] = here > there ? [from, to] : [to, from]
  const found = Math.min(here, there) === 0 ? 'is empty' : 'fewer'
  throw new DureError(
    'invalid',
    `the reference table ${table} has rows on ${fuller}, but ${found} on ${other}: copy them with their ids, and call rebalance again`,
  )
}

function refuseContents(table: string, { from, to }: SlotMove): never {
  throw new DureError(
    'invalid',
    `the reference table ${table} has different rows on ${from} and ${to}, so moved rows could refer to the wrong ones. Make all its columns equal on both, except timestamps outside unique keys. If you change an id, update the rows that refer to it on that shard. Then call rebalance again, and write reference rows with explicit ids, because each shard generates its own`,
  )
}
