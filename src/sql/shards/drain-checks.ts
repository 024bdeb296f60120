import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { findMisplaced, refuseMisplaced } from './misplaced-rows.ts'
import type { ShardDialect } from './shard-dialect.ts'
import type { ShardMap } from './shard-map.ts'
import type { ShardTables } from './shard-options.ts'

/**
 * Returns the shards in `without` that must end up empty. The others were never used, or were drained earlier and have
 * since been removed from the configuration. Throws for an unknown name.
 */
export function shardsToDrain(
  without: readonly string[],
  shards: readonly string[],
  map: ShardMap,
): readonly string[] {
  for (const shard of without) {
    if (shards.includes(shard) || Object.hasOwn(map.changedAt, shard)) continue
    refuseArgument(
      `without names ${described(shard)}, but the shards are ${shards.join(', ')}`,
      'correct the name, or remove it from without',
    )
  }
  return shards.filter((shard) => without.includes(shard) && map.changedAt[shard])
}

/** Throws if the shard has rows whose shard key is null. They are in no slot, so no move would take them. */
export async function refuseNullKeys(
  dialect: ShardDialect,
  shard: string,
  tables: ShardTables,
): Promise<void> {
  const found = [...(await dialect.countNullKeys(shard, tables))].filter(([, count]) => count > 0)
  if (found.length === 0) return
  const list = found.map(([table, count]) => `${count} in ${table} whose ${tables[table]} is null`)
  throw new DureError(
    'invalid',
    `${shard} can't be emptied, because rows without a shard key belong to no shard: it has ${list.join(', and ')}. Insert them with an id through on(id) if you need them, delete them on ${shard}, and call rebalance again`,
  )
}

/** Throws if a shard whose slots have all left still has a row of a sharded table, such as one written meanwhile. */
export async function checkEmpty(
  dialect: ShardDialect,
  drained: readonly string[],
  map: ShardMap,
  tables: ShardTables,
): Promise<void> {
  for (const shard of drained) await refuseNullKeys(dialect, shard, tables)
  refuseMisplaced(await findMisplaced(dialect, map, (shard) => (drained.includes(shard) ? tables : {})))
}
