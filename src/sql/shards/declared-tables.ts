import type { ShardDialect } from './shard-dialect.ts'
import type { KeyTypes, ShardMap } from './shard-map.ts'
import type { ShardTables } from './shard-options.ts'

export interface Declaration {
  readonly tables: ShardTables
  readonly keyTypes: KeyTypes
}

/**
 * Adds the tables that an earlier `rebalance` declared and that still exist, because the caller may be a release of the
 * application that does not know them.
 */
export async function readDeclaration(
  { readKeyTypes }: ShardDialect,
  map: ShardMap,
  given: ShardTables,
): Promise<Declaration> {
  const unnamed = Object.entries(map.tables ?? {}).filter(([table]) => !Object.hasOwn(given, table))
  const all = { ...given, ...Object.fromEntries(unnamed) }
  const found = await Promise.all([...new Set(map.slots)].map((shard) => readKeyTypes(shard, all)))
  const kept = unnamed.filter(([table]) => found.some((types) => types.has(table)))
  const tables = { ...given, ...Object.fromEntries(kept) }
  const typesOf = (table: string) => [...new Set(found.flatMap((types) => types.get(table) ?? []))].sort()
  const sharded = Object.keys(tables).filter((table) => tables[table] !== null)
  return { tables, keyTypes: Object.fromEntries(sharded.map((table) => [table, typesOf(table)])) }
}

/** Omits the tables whose shard key has another type than in `known`. That change may have rewritten the keys. */
export const withoutRetyped = ({ tables, keyTypes }: Declaration, known: KeyTypes | undefined): ShardTables =>
  Object.fromEntries(
    Object.entries(tables).filter(([table]) => keyTypes[table]?.join() === known?.[table]?.join()),
  )
