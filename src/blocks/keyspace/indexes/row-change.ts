import { checksum } from '../../../foundation/checksum.ts'
import type { Expiry, Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { Catalog } from './catalog.ts'
import {
  encodeRecord,
  type IndexLayout,
  indexOfSlot,
  PENDING,
  type RowRecord,
  type Slot,
  slotOf,
} from './index-layout.ts'
import type { Binary } from './index-value.ts'

export interface RowChange {
  readonly key: Binary
  /** The value of the row after the commit; undefined if it will not exist. */
  readonly bytes: Uint8Array | undefined
  /** The row's entries after the commit, in the indexes that this process can compute. */
  readonly slots: readonly Slot[]
  readonly before: RowRecord
  /**
   * Whether the row was written since its index metadata (`before`) was stored. If so, all its index entries are
   * rewritten, because the row's expiry may have changed.
   */
  readonly isWritten: boolean
  readonly isMarked: boolean
  readonly expiry?: Expiry
}

const EMPTY = new Uint8Array()

/** Returns the operations that update one row's index entries, and its index metadata, which lists those entries. */
export function rowOperations(layout: IndexLayout, catalog: Catalog, change: RowChange): Operation[] {
  const { key, bytes, before, isWritten, expiry } = change
  const slots = bytes === undefined ? [] : [...change.slots, ...unknownSlots(catalog, change)]
  const operations: Operation[] = []
  for (const slot of before.slots)
    if (!slots.includes(slot)) operations.push({ kind: 'delete', key: layout.entry(slot, key) })
  for (const slot of slots) {
    // While an index is being built, write the entry even if the row's metadata already lists it. The listed entry may
    // have been deleted when an earlier index of the same name was dropped.
    const isBuilding = catalog.find(indexOfSlot(slot))?.state === 'building'
    if (isWritten || !before.slots.includes(slot) || isBuilding)
      operations.push({ kind: 'put', key: layout.entry(slot, key), value: EMPTY, ...expiry })
  }
  if (!isWritten && operations.length === 0) return operations
  // Writing or deleting the row's index metadata also tells the engine that this commit maintains the indexes, so that
  // it does not mark the row as unindexed.
  if (bytes === undefined || slots.length === 0) operations.push({ kind: 'delete', key: layout.record(key) })
  else {
    const value = encodeRecord({ checksum: checksum(bytes), slots })
    operations.push({ kind: 'put', key: layout.record(key), value, ...expiry })
  }
  if (change.isMarked) operations.push({ kind: 'delete', key: layout.mark(key) })
  // Drop operations whose key exceeds the size limit, which a long row key alone can cause. The affected row has
  // already been rejected or reported.
  return operations.filter((operation) => operation.key.length <= limits.keyBytesMax)
}

/**
 * Returns the row's entries in the indexes that this process cannot compute. A written row keeps its old entry there,
 * and gets a pending entry, which flags it for reindexing. Removing the old entry would hide the row from a reader that
 * has already read the pending entries.
 */
function unknownSlots({ unknown }: Catalog, { before, isWritten }: RowChange): Iterable<Slot> {
  const kept = before.slots.filter((slot) => unknown.includes(indexOfSlot(slot)))
  return isWritten ? new Set([...kept, ...unknown.map((name) => slotOf(name, PENDING))]) : kept
}
