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
   * Whether the row was written since its index metadata (`before`) was stored. If so, even unchanged index entries are
   * rewritten, so that they get the row's current expiry.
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
  // The engine marks a written row as unindexed unless the same commit also writes or deletes the row's index metadata,
  // so always do one or the other.
  if (bytes === undefined || slots.length === 0) operations.push({ kind: 'delete', key: layout.record(key) })
  else {
    const value = encodeRecord({ checksum: checksum(bytes), slots })
    operations.push({ kind: 'put', key: layout.record(key), value, ...expiry })
  }
  if (change.isMarked) operations.push({ kind: 'delete', key: layout.mark(key) })
  // A very long row key can make its index keys exceed the size limit. Drop those operations: such a row has already
  // been rejected or reported as not indexable.
  return operations.filter((operation) => operation.key.length <= limits.keyBytesMax)
}

/**
 * Returns the entries that a row must have in the indexes that this process does not declare, and so cannot compute. A
 * write adds a `PENDING` entry, which requests reindexing, and keeps the old entry. Without the old entry, a concurrent
 * reader that has already scanned the `PENDING` entries would miss the row.
 */
function unknownSlots({ unknown }: Catalog, { before, isWritten }: RowChange): Iterable<Slot> {
  const kept = before.slots.filter((slot) => unknown.includes(indexOfSlot(slot)))
  return isWritten ? new Set([...kept, ...unknown.map((name) => slotOf(name, PENDING))]) : kept
}
