import { utf8 } from '../../../../foundation/bytes.ts'
import type { LogPosition } from '../../../../ports/event-log/event-log.ts'
import { positionToText } from '../../../../ports/event-log/position.ts'
import type { KeyValueStore } from '../../../../ports/key-value/key-value-store.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import { type GroupRows, partsOf, SLOTS } from './group-rows.ts'

/**
 * Stores the start position of a new consumer group, atomically for all its slots (virtual partitions). The group then
 * receives every event from that position on, whichever member starts first, and even if no member runs for a while.
 * Returns whether this call created the group.
 */
export async function createGroup(
  store: KeyValueStore,
  rows: GroupRows,
  start: () => Promise<LogPosition>,
  isExternal = false,
): Promise<boolean> {
  for (;;) {
    const existing = new Set<number>()
    for await (const { key } of store.range(rows.positions)) existing.add(Number(partsOf(key)[2]))
    if (existing.size === SLOTS) return false
    const missing = Array.from({ length: SLOTS }, (_, slot) => slot).filter((slot) => !existing.has(slot))
    const keys = missing.map((slot) => rows.position(slot))
    const value = utf8(positionToText(await start()))
    const { committed } = await store.commit({
      comparisons: keys.map((key) => ({ key, version: absent })),
      operations: [
        ...keys.map((key) => ({ kind: 'put', key, value }) as const),
        ...(isExternal ? [{ kind: 'put', key: rows.logId, value: utf8('') } as const] : []),
        // A deleted group with the same name may have left checkpoints behind.
        ...missing.map((slot) => ({ kind: 'delete', key: rows.checkpoint(slot) }) as const),
      ],
    })
    // If the commit failed, another member created the group first.
    if (committed) return true
  }
}
