import { assert } from '../../../../foundation/assert.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { REPLACE_NODE } from '../../../storage/identity/replace-node.ts'
import { ByteReader, getUint48 } from '../../../wire/bytes/byte-reader.ts'
import { ByteWriter, putUint48 } from '../../../wire/bytes/byte-writer.ts'
import { viewOf } from '../row.ts'
import {
  decodeChanges,
  ENTRY_HEADER_BYTES,
  type EntryChanges,
  entrySizeBytes,
  noExtra,
} from './feed-entry.ts'

/**
 * The first byte of a stored feed block that holds references to Raft log entries. A block with full entries always
 * starts with 0, because its first field is a 32-bit entry size and entries are smaller than 16 MiB.
 */
const REFERENCES = 0xff
const ENTRY_BYTES_MAX = 0xff_ffff

/**
 * The item types in a feed block that is stored as references to the Raft log. `RUN` is a run of consecutive entries
 * that need only their commands. The other types are a single entry with extra data, such as expired keys.
 */
const RUN = 0
const EXTRA_ALONE = 1
const EXTRA_AND_COMMAND = 2

/** The bytes of an entry of the log; undefined when the log does not have it. */
export type CommandAt = (index: number) => Uint8Array | undefined

/**
 * A block of consecutive change feed entries, which are stored as one table row and dropped together. To save memory,
 * the block neither copies commands nor creates an object per entry. It records each command's offset and length in the
 * Raft log's own buffers.
 *
 * Its row has one of two forms:
 *
 * | form | value |
 * | --- | --- |
 * | references | `ff`, the block's size in the `entries` form, then per item: the number of skipped log indexes, the item kind, and the run length or extra data. The Raft log must retain the entries |
 * | entries | per entry: size (u32), index (u48), size of the extra data (u32), extra data, command |
 */
export class FeedBlock {
  readonly firstIndex: number
  /** The feed's running total of log bytes (see `ChangeFeed.passed`) when the block was started. */
  readonly logBytes: number
  readonly #indexes: number[] = []
  /**
   * The buffer that holds each entry's command. Undefined if the entry's changes can be derived without the command, or
   * if the command was compacted out of the log before this block was loaded.
   */
  readonly #buffers: (ArrayBufferLike | undefined)[] = []
  readonly #offsets: number[] = []
  readonly #lengths: number[] = []
  readonly #sizes: number[] = []
  /**
   * The extra data of entries (effects that their commands do not show, such as expired keys), by position in the
   * block.
   */
  #extras: Map<number, Uint8Array> | undefined
  #sizeBytes = 0
  /** The number of entries in the block's stored row; 0 if it has no row. */
  storedCount = 0
  /**
   * Whether the block is closed to new entries and stores its entries in full, not as references to the Raft log. After
   * this is set, the table keeps the old form until the next flush.
   */
  isWhole = false

  constructor(firstIndex: number, logBytes: number) {
    this.firstIndex = firstIndex
    this.logBytes = logBytes
  }

  get count(): number {
    return this.#indexes.length
  }

  get lastIndex(): number {
    return this.#indexes[this.#indexes.length - 1]!
  }

  /** The encoded size of the block with its entries stored in full. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }

  push(index: number, extra: Uint8Array, command: Uint8Array | undefined): void {
    if (extra.length > 0) (this.#extras ??= new Map()).set(this.#indexes.length, extra)
    const sizeBytes = entrySizeBytes(extra, command)
    this.#indexes.push(index)
    this.#buffers.push(command?.buffer)
    this.#offsets.push(command === undefined ? 0 : command.byteOffset)
    this.#lengths.push(command === undefined ? 0 : command.length)
    this.#sizes.push(sizeBytes)
    this.#sizeBytes += sizeBytes
  }

  indexAt(at: number): number {
    return this.#indexes[at]!
  }

  sizeAt(at: number): number {
    return this.#sizes[at]!
  }

  changesAt(at: number): EntryChanges {
    return decodeChanges(this.#indexes[at]!, this.#extraAt(at), this.#commandAt(at))
  }

  /**
   * Makes the block store its entries in full instead of references to the Raft log. Once that row is durable, the log
   * may discard the entries.
   */
  makeWhole(): void {
    this.isWhole = true
    this.storedCount = 0
  }

  /** Encodes the block as a row value. */
  encode(): Uint8Array {
    this.storedCount = this.count
    return this.isWhole ? this.#encodeEntries() : this.#encodeReferences()
  }

  /**
   * Marks the block as already stored in the table. `isWhole` says whether its row holds the entries in full, or only
   * references to the Raft log.
   */
  wasStored(isWhole: boolean, sizeBytes = this.#sizeBytes): this {
    this.isWhole = isWhole
    this.storedCount = this.count
    this.#sizeBytes = sizeBytes
    return this
  }

  #extraAt(at: number): Uint8Array {
    return this.#extras?.get(at) ?? noExtra
  }

  #commandAt(at: number): Uint8Array | undefined {
    const buffer = this.#buffers[at]
    return buffer && new Uint8Array(buffer, this.#offsets[at], this.#lengths[at])
  }

  #encodeEntries(): Uint8Array {
    const bytes = new Uint8Array(this.#sizeBytes)
    let offset = 0
    for (let i = 0; i < this.count; i++) {
      const extra = this.#extraAt(i)
      const command = this.#commandAt(i)
      const sizeBytes = this.#sizes[i]!
      assert(sizeBytes <= ENTRY_BYTES_MAX, 'an entry of the feed is smaller than 16 MiB')
      putUint32(bytes, offset, sizeBytes)
      putUint48(bytes, offset + 4, this.#indexes[i]!)
      putUint32(bytes, offset + 10, extra.length)
      bytes.set(extra, offset + ENTRY_HEADER_BYTES)
      if (command !== undefined) bytes.set(command, offset + ENTRY_HEADER_BYTES + extra.length)
      offset += sizeBytes
    }
    // Trim the buffer. It was sized for all commands, but those compacted out of the log before loading are missing.
    return bytes.subarray(0, offset)
  }

  #encodeReferences(): Uint8Array {
    const writer = new ByteWriter(64)
    writer.byte(REFERENCES)
    writer.varint(this.#sizeBytes)
    let next = 0
    for (let i = 0; i < this.count;) {
      const index = this.#indexes[i]!
      writer.varint(index - next)
      const extra = this.#extraAt(i)
      let length = 1
      if (extra.length > 0) {
        writer.byte(this.#buffers[i] === undefined ? EXTRA_ALONE : EXTRA_AND_COMMAND)
        writer.bytes(extra)
      } else {
        while (this.#indexes[i + length] === index + length && !this.#extras?.has(i + length)) length++
        writer.byte(RUN)
        writer.varint(length)
      }
      next = index + length
      i += length
    }
    return writer.take()
  }
}

/** Whether a stored feed block holds only references to Raft log entries, which the log must then retain. */
export const isReferences = (row: Uint8Array): boolean => row[0] === REFERENCES

/** Decodes a stored feed block that holds its entries in full. The row's bytes are copied. */
export function decodeEntries(row: Uint8Array): FeedBlock {
  const bytes = new Uint8Array(row)
  const view = viewOf(bytes)
  const block = new FeedBlock(getUint48(bytes, 4), 0)
  let offset = 0
  while (offset < bytes.length) {
    const end = offset + view.getUint32(offset)
    const commandAt = offset + ENTRY_HEADER_BYTES + view.getUint32(offset + 10)
    const extra = bytes.subarray(offset + ENTRY_HEADER_BYTES, commandAt)
    const command = commandAt === end ? undefined : bytes.subarray(commandAt, end)
    block.push(getUint48(bytes, offset + 4), extra, command)
    offset = end
  }
  return block.wasStored(true)
}

/**
 * Decodes a stored feed block that holds references to Raft log entries, and looks their commands up in the log. For
 * entries up to `compactedIndex`, only the index is restored. Throws `corrupt` if the log lacks a later entry.
 */
export function decodeReferences(
  row: Uint8Array,
  compactedIndex: number,
  commandAt: CommandAt,
  logBytesBefore: (index: number) => number,
): FeedBlock {
  const reader = new ByteReader(row, 'block of the change feed')
  reader.byte()
  const sizeBytes = reader.varint()
  let next = reader.varint()
  const block = new FeedBlock(next, logBytesBefore(next))
  const commandOf = (index: number): Uint8Array | undefined => {
    if (index <= compactedIndex) return undefined
    const command = commandAt(index)
    if (command === undefined) throw missing(index)
    return command
  }
  for (;;) {
    const kind = reader.byte()
    if (kind === RUN) {
      for (const end = next + reader.varint(); next < end; next++) block.push(next, noExtra, commandOf(next))
    } else {
      const extra = new Uint8Array(reader.bytes())
      block.push(next, extra, kind === EXTRA_AND_COMMAND ? commandOf(next) : undefined)
      next++
    }
    if (reader.atEnd) return block.wasStored(false, sizeBytes)
    next += reader.varint()
  }
}

const missing = (index: number): DureError =>
  new DureError(
    'corrupt',
    `the change feed in the table refers to entry ${index}, which the log does not hold: entries that the table needs were truncated. Stop this node, and ${REPLACE_NODE}`,
  )

function putUint32(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value >>> 24
  bytes[offset + 1] = value >>> 16
  bytes[offset + 2] = value >>> 8
  bytes[offset + 3] = value
}
