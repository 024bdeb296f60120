import { text, utf8 } from '../../../foundation/bytes.ts'
import { IndexKeys } from '../../../ports/key-value/change-marks.ts'
import type { KeyRange, Stored } from '../../../ports/key-value/key-value-store.ts'
import { type Binary, bytesOf, toBinary } from './index-value.ts'

/**
 * Replaces the index value in the key of an index entry, to mark a row as not indexed yet. It is used when the process
 * that wrote the row does not declare this index, and so cannot compute the value.
 */
export const PENDING = '\x02'
/** A marker that stands in place of the index value in an entry's key. It means that a process could not index the row. */
export const SKIPPED = '\x03'
/**
 * Marks a uniqueness violation. An index entry whose key ends with `DUPLICATE + value` records that several rows have
 * that value in a unique index.
 */
export const DUPLICATE = '\x04'

/**
 * Identifies one value in one index, as `<index name>\0<encoded value>`. The key of an index entry ends with the slot
 * and then the row's key.
 */
export type Slot = Binary

export const slotOf = (index: string, value: Binary): Slot => `${index}\0${value}`
export const indexOfSlot = (slot: Slot): string => slot.slice(0, slot.indexOf('\0'))

/**
 * The index metadata stored for each row: its current index entries, and the checksum of the value from which they were
 * computed.
 */
export interface RowRecord {
  readonly checksum: number | undefined
  readonly slots: readonly Slot[]
}

export const NO_RECORD: RowRecord = { checksum: undefined, slots: [] }

export const encodeRecord = ({ checksum, slots }: RowRecord): Uint8Array =>
  utf8(JSON.stringify([checksum, ...slots]))

export function decodeRecord(stored: Stored): RowRecord {
  if (!stored.exists) return NO_RECORD
  const [checksum, ...slots] = JSON.parse(text(stored.value)) as [number, ...Slot[]]
  return { checksum, slots }
}

/** The keys of a keyspace's rows and of its index data. DESIGN.md describes each kind. */
export class IndexLayout {
  readonly #rows: Binary
  readonly #root: Binary
  readonly #records: Binary
  readonly #marks: Binary
  readonly #entries: Binary
  readonly definitions: Uint8Array

  constructor(keyspace: string) {
    const keys = new IndexKeys(keyspace)
    this.#rows = toBinary(keys.keyspacePrefix)
    this.#root = toBinary(keys.prefix)
    this.#records = toBinary(keys.rowPrefix)
    this.#marks = toBinary(keys.markPrefix)
    this.#entries = toBinary(keys.entryPrefix)
    this.definitions = keys.definitions
  }

  row(key: Binary): Uint8Array {
    return bytesOf(this.#rows + key)
  }

  record(key: Binary): Uint8Array {
    return bytesOf(this.#records + key)
  }

  mark(key: Binary): Uint8Array {
    return bytesOf(this.#marks + key)
  }

  entry(slot: Slot, key: Binary = ''): Uint8Array {
    return bytesOf(this.#entries + slot + key)
  }

  /** The `PENDING` and `SKIPPED` entries of an index. */
  unindexed(index: string): KeyRange {
    return { from: this.entry(slotOf(index, PENDING)), to: this.entry(slotOf(index, DUPLICATE)) }
  }

  progress(index: string): Uint8Array {
    return bytesOf(`${this.#root}build\0${index}`)
  }

  receipt(idempotencyKey: Binary): Uint8Array {
    return bytesOf(`${this.#root}once\0${idempotencyKey}`)
  }
}

/** The part of a stored key after `prefix`. */
export const restOf = (stored: Uint8Array, prefix: Uint8Array): Binary =>
  toBinary(stored.subarray(prefix.length))
