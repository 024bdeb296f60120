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
  /** Its entries in the indexes that this process knows. */
  readonly slots: readonly Slot[]
  readonly before: RowRecord
  /** Whether the row was written since `before`. All its entries are then written again, because its expiry may differ. */
  readonly isWritten: boolean
  readonly isMarked: boolean
  readonly expiry?: Expiry
}

const EMPTY = new Uint8Array()

/** Returns the operations that bring the entries and the record of one row up to date. */
export function rowOperations(layout: IndexLayout, catalog: Catalog, change: RowChange): Operation[] {
  const { key, bytes, before, isWritten, expiry } = change
  const slots = bytes === undefined ? [] : [...change.slots, ...unknownSlots(catalog, change)]
  const operations: Operation[] = []
  for (const slot of before.slots)
    if (!slots.includes(slot)) operations.push({ kind: 'delete', key: layout.entry(slot, key) })
  for (const slot of slots) {
    // While an index is built, a record may still list the deleted entry of a dropped index with the same name.
    const isBuilding = catalog.find(indexOfSlot(slot))?.state === 'building'
    if (isWritten || !before.slots.includes(slot) || isBuilding)
      operations.push({ kind: 'put', key: layout.entry(slot, key), value: EMPTY, ...expiry })
  }
  if (!isWritten && operations.length === 0) return operations
  // An operation on the record also tells the engine not to mark the row.
  if (bytes === undefined || slots.length === 0) operations.push({ kind: 'delete', key: layout.record(key) })
  else {
    const value = encodeRecord({ checksum: checksum(bytes), slots })
    operations.push({ kind: 'put', key: layout.record(key), value, ...expiry })
  }
  if (change.isMarked) operations.push({ kind: 'delete', key: layout.mark(key) })
  // A key can be too long even for an entry without a value. Such a row has been rejected or reported already.
  return operations.filter((operation) => operation.key.length <= limits.keyBytesMax)
}

/**
 * In an index that this process cannot compute, the row keeps its old entry and gets a pending one. Removing the old
 * entry would hide the row from a reader that has already read the pending entries.
 */
function unknownSlots({ unknown }: Catalog, { before, isWritten }: RowChange): Iterable<Slot> {
  const kept = before.slots.filter((slot) => unknown.includes(indexOfSlot(slot)))
  return isWritten ? new Set([...kept, ...unknown.map((name) => slotOf(name, PENDING))]) : kept
}
