import { logIndex } from '../../../foundation/ids.ts'
import { type Version, versionFromNumber } from '../../../ports/key-value/version.ts'
import { ByteReader } from '../bytes/byte-reader.ts'
import { ByteWriter } from '../bytes/byte-writer.ts'
import type { FeedPosition } from './feed-position.ts'
import { CHANGES } from './format.ts'

/**
 * One change of a key, as sent to watchers. Its version is the index of the log entry that made it. `value` is
 * undefined for a deletion.
 */
export interface WireChange {
  readonly key: Uint8Array
  readonly value: Uint8Array | undefined
  readonly version: Version
  /**
   * The change's number within its log entry, starting at 1. The `FeedPosition` just after the change has the same
   * `ordinal`.
   */
  readonly ordinal: number
}

/**
 * One batch of changes for one or more watches on a connection. An empty batch is a heartbeat that reports
 * the node's progress.
 */
export interface ChangesEnvelope {
  readonly type: 'changes'
  readonly watches: readonly {
    /** The id of the request that opened the watch. */
    readonly id: number
    /**
     * Counts the messages of a watch from 1, so that the watcher detects lost, reordered and duplicate
     * messages.
     */
    readonly sequence: number
  }[]
  readonly batch: ChangeBatch
}

/** The approximate size of a change, excluding its key and value. */
const CHANGE_OVERHEAD_BYTES = 16
const SLAB_BYTES = 256

/**
 * The bytes that a change counts against a watch's flow-control window. The node and the client both use this formula.
 */
export const changeSizeBytes = ({ key, value }: WireChange): number =>
  key.length + (value?.length ?? 0) + CHANGE_OVERHEAD_BYTES

/** Compares positions in log order: negative if `left` comes first. */
export const compareFeedPositions = (left: FeedPosition, right: FeedPosition): number =>
  left.index - right.index || left.ordinal - right.ordinal

/**
 * Changes of one range, in log order. Every change in the range up to `upTo` is in this batch or an earlier
 * one. A batch is encoded once, however many watchers receive it.
 *
 * ```ts
 * const batch = new ChangeBatch(changes, { index: logIndex(8), ordinal: 0 })
 * outgoing.add({ type: 'changes', watches: [{ id: 7, sequence: 1 }], batch })
 * ```
 */
export class ChangeBatch {
  readonly changes: readonly WireChange[]
  readonly upTo: FeedPosition
  /** The bytes that the batch counts against a watch's flow-control window. */
  readonly sizeBytes: number
  #encoded: Uint8Array | undefined

  constructor(changes: readonly WireChange[], upTo: FeedPosition) {
    this.changes = changes
    this.upTo = upTo
    let sizeBytes = 0
    for (const change of changes) sizeBytes += changeSizeBytes(change)
    this.sizeBytes = sizeBytes
  }

  get encoded(): Uint8Array {
    this.#encoded ??= encode(this)
    return this.#encoded
  }

  /**
   * Returns a copy with its own memory. The original's keys and values point into a much larger buffer, which they
   * would keep from being garbage-collected.
   */
  copy(): ChangeBatch {
    return decodeChangeBatch(this.encoded)
  }
}

function encode({ changes, upTo }: ChangeBatch): Uint8Array {
  const writer = new ByteWriter(SLAB_BYTES)
  writer.varint(upTo.index)
  writer.varint(upTo.ordinal)
  writer.varint(changes.length)
  for (const { key, value, version, ordinal } of changes) {
    writer.varint(version)
    writer.varint(ordinal)
    writer.bytes(key)
    writer.flag(value !== undefined)
    if (value !== undefined) writer.bytes(value)
  }
  return writer.take()
}

export function writeChanges(writer: ByteWriter, { watches, batch }: ChangesEnvelope): void {
  writer.byte(CHANGES)
  writer.varint(watches.length)
  for (const { id, sequence } of watches) {
    writer.varint(id)
    writer.varint(sequence)
  }
  writer.bytes(batch.encoded)
}

/** Decodes the rest of the message, after its kind. */
export function readChanges(reader: ByteReader): ChangesEnvelope {
  const watches: { id: number; sequence: number }[] = []
  for (let left = reader.count(2); left > 0; left--) {
    const id = reader.varint()
    watches.push({ id, sequence: reader.varint() })
  }
  return { type: 'changes', watches, batch: decodeChangeBatch(reader.bytes()) }
}

/**
 * Decodes a batch of changes. Throws `protocol` if it is malformed, or its changes are out of order or beyond `upTo`.
 */
export function decodeChangeBatch(bytes: Uint8Array): ChangeBatch {
  const reader = new ByteReader(bytes, 'batch of changes')
  const upTo = { index: logIndex(reader.varint()), ordinal: reader.varint() }
  const changes: WireChange[] = []
  let lastVersion = 0
  let lastOrdinal = 0
  for (let left = reader.count(4); left > 0; left--) {
    const version = reader.varint()
    const ordinal = reader.varint()
    const isAfter = version > lastVersion || (version === lastVersion && ordinal > lastOrdinal)
    const isWithin = version < upTo.index || (version === upTo.index && ordinal <= upTo.ordinal)
    if (ordinal === 0 || !isAfter || !isWithin) {
      const position = `after ${lastVersion}.${lastOrdinal} and up to ${upTo.index}.${upTo.ordinal}`
      reader.fail(`expected a change ${position}, found ${version}.${ordinal}`)
    }
    lastVersion = version
    lastOrdinal = ordinal
    const key = reader.bytes()
    const value = reader.flag() ? reader.bytes() : undefined
    changes.push({ key, value, version: versionFromNumber(version), ordinal })
  }
  reader.expectEnd()
  return new ChangeBatch(changes, upTo)
}
