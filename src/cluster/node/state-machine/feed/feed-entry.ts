import { assert } from '../../../../foundation/assert.ts'
import { bytesFrom, concatBytes } from '../../../../foundation/bytes.ts'
import { type LogIndex, logIndex } from '../../../../foundation/ids.ts'
import { markOf } from '../../../../ports/key-value/change-marks.ts'
import type { ClaimSource } from '../../../../ports/key-value/claim.ts'
import { versionFromNumber } from '../../../../ports/key-value/version.ts'
import { ByteReader } from '../../../wire/bytes/byte-reader.ts'
import { ByteWriter } from '../../../wire/bytes/byte-writer.ts'
import { decodeCommand } from '../../../wire/command/codec.ts'
import type { ClaimCommand } from '../../../wire/command/command.ts'
import type { WireChange } from '../../../wire/envelope/change-batch.ts'
import { numbered } from '../commit/append-numbering.ts'
import { type Move, sourcesOf } from '../commit/claim-selection.ts'
import { type Stamp, tagKeyOf } from '../commit/linked-keyspaces.ts'
import type { Mark } from '../commit/tracked-keyspaces.ts'

/** The changes of one log entry. */
export interface EntryChanges {
  readonly index: LogIndex
  /** The keys and values are views of the change feed's memory. Do not modify them, and avoid retaining them. */
  readonly changes: readonly WireChange[]
}

/** The header of an entry in a row: size (4 bytes), index (6 bytes) and size of the extra data (4 bytes). */
export const ENTRY_HEADER_BYTES = 14

/**
 * One encoded list holds the positions of two kinds of operation in a commit: deletes that found no row, and writes
 * that flagged their key for reindexing. This offset is added to the second kind to tell them apart. It exceeds the
 * maximum number of operations in a commit.
 */
const MARKED = 1_024
/** Precedes the tags of an entry. It would mean one removed key that is empty, so no other entry starts with it. */
const STAMPED = [1, 0] as const
const noValue = new Uint8Array(0)

/** An empty array shared by all feed entries that have no extra data, which is the common case. */
export const noExtra: Uint8Array = new Uint8Array(0)

/** The size that an entry counts toward the feed's bounds. It must be the same on every replica. */
export const entrySizeBytes = (extra: Uint8Array, command: Uint8Array | undefined): number =>
  ENTRY_HEADER_BYTES + extra.length + (command?.length ?? 0)

/** The effects of an entry that cannot be derived from its command. */
export interface Extra {
  /** Keys that expired before the operations ran. */
  readonly removed: readonly Uint8Array[]
  /** The zero-based indexes of the delete operations whose key did not exist. */
  readonly missed: readonly number[] | undefined
  /** For each operation, the sequence number of its append, or 0. Undefined if nothing was appended. */
  readonly numbers: readonly number[] | undefined
  readonly moved: Moved | undefined
  readonly marks?: readonly Mark[] | undefined
  readonly stamps?: readonly Stamp[] | undefined
}

/**
 * The rows that a claim command moved to new keys. The Raft log holds only the command, so the feed stores the rows.
 */
export interface Moved {
  readonly moves: readonly Move[]
  readonly sources: readonly ClaimSource[]
}

/**
 * Encodes the effects of a log entry that its command does not show: the expired keys, each append's sequence number,
 * the deletes that found no row, the operations that wrote a change mark, and the tags of linked keys.
 */
export function encodeExtra(extra: Extra): Uint8Array {
  const effects = encodeEffects(extra)
  return extra.stamps === undefined ? effects : concatBytes([encodeStamps(extra.stamps), effects])
}

/** The tag of a removed key refers to that key, so that the end of a large lease still fits into one message. */
function encodeStamps(stamps: readonly Stamp[]): Uint8Array {
  const writer = new ByteWriter(256)
  for (const byte of STAMPED) writer.byte(byte)
  writer.varint(stamps.length)
  for (const { key, value, removedAt } of stamps) {
    writer.varint(removedAt === undefined ? 0 : removedAt + 1)
    if (removedAt === undefined) writer.bytes(key)
    writer.bytes(value)
  }
  return writer.take()
}

/** Each key is either the key of the tag, or the position of the tagged key among the removed ones. */
function decodeStamps(reader: ByteReader): { key: Uint8Array | number; value: Uint8Array }[] {
  for (const _ of STAMPED) reader.byte()
  return Array.from({ length: reader.count(1) }, () => {
    const removedAt = reader.varint() - 1
    return { key: removedAt < 0 ? reader.bytes() : removedAt, value: reader.bytes() }
  })
}

function encodeEffects({ removed, missed, numbers, moved, marks }: Extra): Uint8Array {
  if (moved !== undefined) return encodeMoves(removed, moved)
  if (removed.length === 0 && missed === undefined && numbers === undefined && marks === undefined)
    return noExtra
  // Start with a small buffer, because the feed retains the whole buffer and it usually holds only one number.
  const writer = new ByteWriter(removed.length === 0 ? 24 : 256)
  writer.varint(removed.length)
  for (const key of removed) writer.bytes(key)
  for (const number of numbers ?? []) if (number > 0) writer.varint(number)
  for (const operation of missed ?? []) writer.varint(operation)
  for (const { operation } of marks ?? []) writer.varint(MARKED + operation)
  return writer.take()
}

/**
 * Encodes the effects of a claim command: the expired keys, then for each moved row the index of its source range, its
 * key without the source's prefix, and its value without the claim's label.
 */
function encodeMoves(removed: readonly Uint8Array[], { moves, sources }: Moved): Uint8Array {
  // The feed retains the whole buffer, so it is allocated close to its final size.
  let sizeBytes = 16
  for (const key of removed) sizeBytes += 2 + key.length
  for (const { key, value, source } of moves)
    sizeBytes += 6 + key.length - sources[source]!.prefix.length + value.length
  const writer = new ByteWriter(sizeBytes)
  writer.varint(removed.length)
  for (const key of removed) writer.bytes(key)
  for (const { key, value, source } of moves) {
    writer.varint(source)
    writer.bytes(bytesFrom(key, sources[source]!.prefix.length))
    writer.bytes(value)
  }
  return writer.take()
}

function decodeMoves(
  reader: ByteReader,
  command: ClaimCommand,
  change: (key: Uint8Array, value: Uint8Array | undefined) => void,
): void {
  const sources = sourcesOf(command)
  while (!reader.atEnd) {
    const { prefix, into } = sources[reader.varint()]!
    const suffix = reader.bytes()
    change(concatBytes([prefix, suffix]), undefined)
    change(concatBytes([into, suffix]), concatBytes([command.label, reader.bytes()]))
  }
}

export function decodeChanges(
  index: number,
  extra: Uint8Array,
  command: Uint8Array | undefined,
): EntryChanges {
  const version = versionFromNumber(index)
  const changes: WireChange[] = []
  const change = (key: Uint8Array, value: Uint8Array | undefined): void => {
    changes.push({ key, value, version, ordinal: changes.length + 1 })
  }
  const reader = extra.length > 0 ? new ByteReader(extra, 'entry of the change feed') : undefined
  const stamps = extra[0] === STAMPED[0] && extra[1] === STAMPED[1] ? decodeStamps(reader!) : []
  const removed: Uint8Array[] = []
  for (let left = reader?.atEnd === false ? reader.count(1) : 0; left > 0; left--)
    removed.push(reader!.bytes())
  for (const { key, value } of stamps) change(typeof key === 'number' ? tagKeyOf(removed[key]!) : key, value)
  for (const key of removed) change(key, undefined)
  const decoded = command && decodeCommand(command)
  if (decoded?.kind === 'claim') decodeMoves(reader!, decoded, change)
  else if (decoded !== undefined) {
    assert(decoded.kind === 'commit', 'the feed keeps commits and claims')
    const operations = decoded.operations.map((operation) =>
      operation.kind === 'append' ? numbered(operation, reader!.varint()) : operation,
    )
    const listed = new Set<number>()
    while (reader?.atEnd === false) listed.add(reader.varint())
    for (const [i, operation] of operations.entries()) {
      if (listed.has(i)) continue
      change(operation.key, operation.kind === 'put' ? operation.value : undefined)
    }
    for (const i of listed) if (i >= MARKED) change(markOf(operations[i - MARKED]!.key), noValue)
  }
  return { index: logIndex(index), changes }
}
