import { assert } from '../../foundation/assert.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { type Cursor, cursorFromText } from '../../ports/key-value/cursor.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, KeyValueStore, Operation } from '../../ports/key-value/key-value-store.ts'
import { type OnMalformed, parseRow } from '../core/rows/parse-row.ts'
import { checkpointKey } from './link-rows.ts'

/** The rows that a scan still has to handle. Its keys have no prefix, and are in the form of `keyToText`. */
export interface Scan {
  readonly from: string
  /** Exclusive. By default, the scan runs to the end of the prefix. */
  readonly to?: string | undefined
  /** Rows up to this version have been handled. */
  readonly afterVersion: number
  /** The watch delivers the rows after this version. If unknown, the watch's first change sets it. */
  readonly lastVersion?: number | undefined
  /** No row of the scan has waited since before this time. */
  readonly sinceMs: number
}

/** A position in the change feed. */
export interface FeedPosition {
  readonly cursor: Cursor
  /** No change up to this version still has to be read. Unlike the cursor, it outlasts the feed's retention. */
  readonly version: number
  /** No change after the cursor is older than this time. Unknown for a position that 0.7.0 or earlier has stored. */
  readonly notBeforeMs?: number | undefined
  /** When the keys were first followed. Unknown if 0.7.0 or earlier did that. */
  readonly startedMs?: number | undefined
}

/** Every change up to the position has been handled, or is covered by one of the scans. */
export interface Checkpoint extends FeedPosition {
  readonly scans: readonly Scan[]
}

const isScan = ({ from, afterVersion, sinceMs }: Scan): boolean =>
  typeof from === 'string' && Number.isFinite(afterVersion) && Number.isFinite(sinceMs)

const isCheckpoint = ({ cursor, version, scans }: Checkpoint): boolean =>
  typeof cursor === 'string' && Number.isFinite(version) && scans.every(isScan)

/** Reads the checkpoint, or the bare cursor if an earlier release has stored one since. */
export async function loadCheckpoint(
  store: KeyValueStore,
  positionKey: Uint8Array,
  options: CallOptions,
  onMalformed: OnMalformed,
): Promise<Checkpoint | undefined> {
  const key = checkpointKey(positionKey)
  const [position, checkpoint] = await getMany(store, [positionKey, key], options)
  try {
    if (checkpoint!.exists && checkpoint!.version >= position!.version)
      return parseRow(key, checkpoint!.value, isCheckpoint)
  } catch (error) {
    onMalformed(error)
  }
  if (!position!.exists) return undefined
  return { cursor: cursorFromText(new TextDecoder().decode(position!.value)), version: 0, scans: [] }
}

/**
 * Stores a checkpoint. Releases up to 0.7.0 read only the cursor in `positionKey`, and assume that everything before it
 * is handled, so that row does not advance while a scan is unfinished. Returns the version of the commit.
 */
export async function storeCheckpoint(
  store: KeyValueStore,
  positionKey: Uint8Array,
  checkpoint: Checkpoint,
  options: CallOptions,
): Promise<number> {
  const operations: Operation[] = [
    { kind: 'put', key: checkpointKey(positionKey), value: utf8(JSON.stringify(checkpoint)) },
  ]
  if (checkpoint.scans.length === 0)
    operations.push({ kind: 'put', key: positionKey, value: utf8(checkpoint.cursor) })
  const result = await store.commit({ operations }, options)
  assert(result.committed, 'a commit without comparisons is applied')
  return result.version
}
