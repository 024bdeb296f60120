import { sessionId } from '../../../foundation/ids.ts'
import type { Selected, Selection } from '../../../ports/key-value/claim.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type { ByteReader } from '../bytes/byte-reader.ts'
import type { ByteWriter } from '../bytes/byte-writer.ts'
import type { ClaimCommand, SelectedCount } from './command.ts'

/** The maximum size of a varint. */
const NUMBER_BYTES_MAX = 8
/**
 * An upper bound on the encoded size of one length prefix (of a key, range bound, label or marker) plus one flag byte.
 */
const LENGTH_BYTES_MAX = 3

export function writeClaim(writer: ByteWriter, command: ClaimCommand): void {
  writer.varint(command.session)
  writer.varint(command.sequence)
  writer.varint(command.lowWater)
  writeList(writer, command.comparisons, ({ key, version }) => {
    writer.bytes(key)
    writer.varint(version)
  })
  writer.bytes(command.label)
  writeOptional(writer, command.skipMarker)
  writeList(writer, command.selections, ({ limit, sources }) => {
    writer.varint(limit)
    writeList(writer, sources, ({ prefix, from, to, into }) => {
      writer.bytes(prefix)
      writer.bytes(from)
      writeOptional(writer, to)
      writer.bytes(into)
    })
  })
}

/** Decodes a claim command. Its byte strings are views of the reader's bytes, not copies. */
export function readClaim(reader: ByteReader, logTimeMs: number): ClaimCommand {
  const readSelection = (): Selection => ({
    limit: reader.varint(),
    sources: readList(reader, () => ({
      prefix: reader.bytes(),
      from: reader.bytes(),
      to: readOptional(reader),
      into: reader.bytes(),
    })),
  })
  return {
    kind: 'claim',
    logTimeMs,
    session: sessionId(reader.varint()),
    sequence: reader.varint(),
    lowWater: reader.varint(),
    comparisons: readList(reader, () => ({ key: reader.bytes(), version: reader.varint() as Version })),
    label: reader.bytes(),
    skipMarker: readOptional(reader),
    selections: readList(reader, readSelection),
  }
}

export function claimSizeBytesMax({ comparisons, label, skipMarker, selections }: ClaimCommand): number {
  let size = 3 * NUMBER_BYTES_MAX + 4 * LENGTH_BYTES_MAX + label.length + (skipMarker?.length ?? 0)
  for (const { key } of comparisons) size += LENGTH_BYTES_MAX + key.length + NUMBER_BYTES_MAX
  for (const { sources } of selections) {
    size += 2 * LENGTH_BYTES_MAX
    for (const { prefix, from, to, into } of sources)
      size += 4 * LENGTH_BYTES_MAX + prefix.length + from.length + (to?.length ?? 0) + into.length
  }
  return size
}

export function writeSelected(writer: ByteWriter, selected: readonly Selected[]): void {
  writeList(writer, selected, ({ rows, mayHaveMore }) => {
    writeList(writer, rows, ({ key, value }) => {
      writer.bytes(key)
      writer.bytes(value)
    })
    writer.flag(mayHaveMore)
  })
}

export const readSelected = (reader: ByteReader): Selected[] =>
  readList(reader, () => ({
    rows: readList(reader, () => ({ key: reader.bytes(), value: reader.bytes() })),
    mayHaveMore: reader.flag(),
  }))

export function writeSelectedCounts(writer: ByteWriter, counts: readonly SelectedCount[]): void {
  writeList(writer, counts, ({ rowCount, mayHaveMore }) => {
    writer.varint(rowCount)
    writer.flag(mayHaveMore)
  })
}

export const readSelectedCounts = (reader: ByteReader): SelectedCount[] =>
  readList(reader, () => ({ rowCount: reader.varint(), mayHaveMore: reader.flag() }))

function writeList<Item>(writer: ByteWriter, items: readonly Item[], write: (item: Item) => void): void {
  writer.varint(items.length)
  for (const item of items) write(item)
}

/** Reads a count and then that many items, each of which takes at least two bytes. */
function readList<Item>(reader: ByteReader, read: () => Item): Item[] {
  const items: Item[] = []
  for (let left = reader.count(2); left > 0; left--) items.push(read())
  return items
}

function writeOptional(writer: ByteWriter, bytes: Uint8Array | undefined): void {
  writer.flag(bytes !== undefined)
  if (bytes !== undefined) writer.bytes(bytes)
}

const readOptional = (reader: ByteReader): Uint8Array | undefined =>
  reader.flag() ? reader.bytes() : undefined
