import { assert } from '../../../foundation/assert.ts'
import { type LogIndex, logIndex } from '../../../foundation/ids.ts'
import { versionFromNumber } from '../../../ports/key-value/version.ts'
import { ByteReader } from '../../wire/bytes/byte-reader.ts'
import { ByteWriter } from '../../wire/bytes/byte-writer.ts'
import { decodeCommand } from '../../wire/command/codec.ts'
import type { WireChange } from '../../wire/envelope/change-batch.ts'
import { numbered } from './append-numbering.ts'

/** An entry that changed something, and how. */
export interface EntryChanges {
  readonly index: LogIndex
  /** Views of the feed's memory: not to be changed, and dear to keep for long. */
  readonly changes: readonly WireChange[]
}

/** Size (4 bytes), index (6 bytes), size of the extra (4 bytes): what stands before extra and command in a row. */
export const ENTRY_HEADER_BYTES = 14

/** Most entries have none. */
export const noExtra: Uint8Array = new Uint8Array(0)

/** What an entry counts as: part of what is agreed on. */
export const entrySizeBytes = (extra: Uint8Array, command: Uint8Array | undefined): number =>
  ENTRY_HEADER_BYTES + extra.length + (command?.length ?? 0)

/** What an entry did that its command does not say. */
export interface Extra {
  /** Keys that went by themselves, before the operations. */
  readonly removed: readonly Uint8Array[]
  /** Operations, by number from 0, that found nothing to delete. */
  readonly missed: readonly number[] | undefined
  /** For each operation, the number of an append, else 0; undefined when nothing was appended. */
  readonly numbers: readonly number[] | undefined
}

/** The removed keys, then the numbers of the appends, of which there are as many as the command has, then the missed deletions. */
export function encodeExtra({ removed, missed, numbers }: Extra): Uint8Array {
  if (removed.length === 0 && missed === undefined && numbers === undefined) return noExtra
  // Kept as long as the entry is, and most have one number: no larger than that needs.
  const writer = new ByteWriter(removed.length === 0 ? 24 : 256)
  writer.varint(removed.length)
  for (const key of removed) writer.bytes(key)
  for (const number of numbers ?? []) if (number > 0) writer.varint(number)
  for (const operation of missed ?? []) writer.varint(operation)
  return writer.take()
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
  for (let left = reader?.count(1) ?? 0; left > 0; left--) change(reader!.bytes(), undefined)
  if (command !== undefined) {
    const decoded = decodeCommand(command)
    assert(decoded.kind === 'commit', 'the feed keeps commits')
    const operations = decoded.operations.map((operation) =>
      operation.kind === 'append' ? numbered(operation, reader!.varint()) : operation,
    )
    const missed = new Set<number>()
    while (reader?.atEnd === false) missed.add(reader.varint())
    for (const [i, operation] of operations.entries()) {
      if (missed.has(i)) continue
      change(operation.key, operation.kind === 'put' ? operation.value : undefined)
    }
  }
  return { index: logIndex(index), changes }
}
