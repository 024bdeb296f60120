import { DureError } from '../../foundation/errors.ts'
import type { PartMover } from './move-in-parts.ts'
import type { ShardDialect } from './shard-dialect.ts'
import { type ShardMap, type SlotMove, type StoredMap, slotOf } from './shard-map.ts'
import type { ShardTables } from './shard-options.ts'

const SAMPLE_KEYS_MAX = 3

/** The rows of one table on one shard whose slots another shard owns. */
export interface MisplacedRows {
  readonly table: string
  readonly shard: string
  count: number
  readonly sampleKeys: Set<string>
  readonly slots: Set<number>
}

/** The sharded tables whose shard key is not the one in `known`. */
export const changedKeys = (tables: ShardTables, known: ShardTables | undefined): ShardTables =>
  Object.fromEntries(Object.entries(tables).filter(([name, key]) => key !== null && key !== known?.[name]))

/** The tables whose shard key is the one in `known`. */
export const keptKeys = (tables: ShardTables, known: ShardTables | undefined): ShardTables =>
  Object.fromEntries(Object.entries(tables).filter(([name, key]) => key === known?.[name]))

/** Scans the tables that `tablesOf` names for each shard. Memory use does not grow with the number of rows. */
export async function findMisplaced(
  dialect: ShardDialect,
  map: ShardMap,
  tablesOf: (shard: string) => ShardTables,
): Promise<readonly MisplacedRows[]> {
  const all: MisplacedRows[] = []
  for (const shard of dialect.shards) {
    const tables = tablesOf(shard)
    const foreign = map.slots.flatMap((owner, slot) => (owner === shard ? [] : [slot]))
    if (foreign.length === 0 || Object.keys(tables).length === 0) continue
    const found = new Map<string, MisplacedRows>()
    await dialect.countKeysIn(shard, tables, foreign, ({ table, key, count }) => {
      const rows = found.get(table) ?? { table, shard, count: 0, sampleKeys: new Set(), slots: new Set() }
      found.set(table, rows)
      rows.count += count
      rows.slots.add(slotOf(key))
      if (rows.sampleKeys.size < SAMPLE_KEYS_MAX) rows.sampleKeys.add(key)
    })
    all.push(...found.values())
  }
  return all
}

const listOf = (found: readonly MisplacedRows[]): string =>
  found
    .map(({ table, shard, count, sampleKeys }) => {
      const keys = [...sampleKeys].map((key) => JSON.stringify(key)).join(', ')
      return `- ${table} on ${shard} has rows whose ids belong to another shard: ${count}, such as those of ${keys}\n`
    })
    .join('')

export function refuseMisplaced(found: readonly MisplacedRows[]): void {
  if (found.length === 0) return
  throw new DureError(
    'invalid',
    `rebalance found rows that on(id) does not find:\n${listOf(found)}For each table, check the name of its shard key. If that is right, call rebalance once with { misplaced: 'move' }, which moves the rows to the shards that own them`,
  )
}

/**
 * Throws for misplaced rows that may be copies, because moving them would duplicate rows: those on a shard that has
 * never owned a slot, and those of a table that counted as a reference table until now.
 */
export function refuseCopies(found: readonly MisplacedRows[], map: ShardMap): void {
  const copies = found.filter(
    ({ table, shard }) => isNew(map, shard) || (map.tables ?? map.copies)?.[table] === null,
  )
  if (copies.length === 0) return
  throw new DureError(
    'invalid',
    `rebalance found rows that may be copies, and does not move them:\n${listOf(copies)}For each table, check the name of its shard key. If that is right, make sure that the shard that owns the rows has them (at first, the one that had the most rows), delete them on the others, and call rebalance again`,
  )
}

/** Whether a shard has never owned a slot. */
export const isNew = (map: ShardMap, shard: string): boolean =>
  (map.changedAt[shard] ?? 0) <= 1 && !map.slots.includes(shard)

/** The moves that bring the slots of misplaced rows from their owners to the shards that have those rows. */
export function movesToMisplaced(found: readonly MisplacedRows[], map: ShardMap): readonly SlotMove[] {
  return [...Map.groupBy(found, ({ shard }) => shard)].flatMap(([to, tables]) => {
    const all = new Set(tables.flatMap(({ slots }) => [...slots]))
    // A `Departure` must list its slots in ascending order, to be recognized without the map.
    const ascending = [...all].sort((one, other) => one - other)
    return [...Map.groupBy(ascending, (slot) => map.slots[slot]!)].map(([from, slots]) => ({
      from,
      to,
      slots,
    }))
  })
}

/**
 * Moves slots to the shard that has misplaced rows of them, and back. A move takes every row of its slots, so the
 * misplaced rows return with the others. One part returns before the next leaves, which bounds the space that they take.
 */
export async function moveThereAndBack(
  first: StoredMap,
  { from, to }: SlotMove,
  parts: readonly (readonly number[])[],
  mover: Pick<PartMover, 'attempt' | 'betweenParts'>,
): Promise<StoredMap> {
  let stored = first
  const roundTrip = async (all: readonly number[]) => {
    for (const leg of [
      { from, to },
      { from: to, to: from },
    ]) {
      const slots = all
        .filter((slot) => stored.map.slots[slot] === leg.from)
        .sort((one, other) => one - other)
      const result = await mover.attempt(stored, { ...leg, slots })
      stored = result.stored
      if (result.rejection !== undefined) return result.rejection
      await mover.betweenParts()
    }
    return undefined
  }

  // A part may be rejected although the whole is valid, so the remaining parts then move together.
  let done = 0
  while (done < parts.length - 1 && (await roundTrip(parts[done]!)) === undefined) done++
  const rejection = await roundTrip(parts.slice(done).flat())
  if (rejection !== undefined) throw rejection
  return stored
}
