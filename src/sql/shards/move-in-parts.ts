import type { DureError } from '../../foundation/errors.ts'
import type { RowCounts } from './existing-rows.ts'
import type { WarnOnce } from './shard-dialect.ts'
import type { ShardMap, SlotMove, StoredMap } from './shard-map.ts'
import type { ShardTables } from './shard-options.ts'

/** Slots are not indexed, so each part lists all shard keys of the source. These limits bound that cost. */
const PARTS_MAX = 10
const PARTS_PER_SHARD_MAX = 32
const SOURCE_ROWS_PER_PART_MIN = 10_000

export interface MoveProgress {
  readonly from: string
  readonly to: string
  /** Both count the slots of the whole rebalance. */
  readonly movedSlots: number
  readonly totalSlots: number
}

export interface MoveAttempt {
  readonly stored: StoredMap
  /** Why the rows are still on the source. Repeating the move would fail in the same way. */
  readonly rejection?: DureError
}

export interface PartMover {
  readonly attempt: (stored: StoredMap, move: SlotMove) => Promise<MoveAttempt>
  readonly betweenParts: () => Promise<void>
  readonly onMoved: (map: ShardMap, move: SlotMove) => void
  readonly warn: WarnOnce
}

/** Divides the slots of a move evenly. `counts` are those of the source, and a small source gets one part. */
export function partsOf(
  { from, slots }: SlotMove,
  map: ShardMap,
  tables: ShardTables,
  counts: RowCounts,
): readonly (readonly number[])[] {
  const rows = [...counts].reduce((sum, [table, count]) => (tables[table] ? sum + count : sum), 0)
  const share = slots.length / map.slots.filter((owner) => owner === from).length
  const limits = [PARTS_MAX, share * PARTS_PER_SHARD_MAX, rows / SOURCE_ROWS_PER_PART_MIN, slots.length]
  const length = Math.max(1, Math.floor(Math.min(...limits)))
  return Array.from({ length }, (_, part) => slots.filter((_, i) => i % length === part))
}

/**
 * Moves slots one part at a time, with the outcome of a single move. A part may be rejected although the whole is
 * valid, for example if its rows refer to those of a later part, so the remaining slots then move together. If they are
 * rejected too, the earlier parts return to the source.
 */
export async function moveInParts(
  first: StoredMap,
  move: SlotMove,
  parts: readonly (readonly number[])[],
  mover: PartMover,
): Promise<StoredMap> {
  const { from, to } = move
  let stored = first
  const slotsOn = (shard: string) => move.slots.filter((slot) => stored.map.slots[slot] === shard)
  const attempt = async (next: SlotMove) => {
    const result = await mover.attempt(stored, next)
    stored = result.stored
    if (result.rejection === undefined) mover.onMoved(stored.map, next)
    return result.rejection
  }

  for (const slots of parts.slice(0, -1)) {
    const rejection = await attempt({ from, to, slots })
    if (rejection !== undefined) {
      mover.warn(
        'shard-move-undivided',
        `the remaining rows move from ${from} to ${to} in one transaction, so their writes wait longer. A part cannot move alone: ${rejection.message}`,
      )
      break
    }
    await mover.betweenParts()
  }
  const rejection = await attempt({ from, to, slots: slotsOn(from) })
  if (rejection === undefined) return stored

  const moved = slotsOn(to)
  const failure: Error | undefined =
    moved.length === 0
      ? undefined
      : await attempt({ from: to, to: from, slots: moved }).catch((error) => error)
  if (failure !== undefined)
    mover.warn(
      'shard-move-unreverted',
      `${to} keeps the rows of ${moved.length} slots until you call rebalance again, because they could not return to ${from}: ${failure.message}`,
    )
  throw rejection
}
