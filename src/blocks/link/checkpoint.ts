import { text, utf8 } from '../../foundation/bytes.ts'
import { type Cursor, cursorFromText } from '../../ports/key-value/cursor.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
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
  /** No change after the cursor is older than this time. */
  readonly notBeforeMs: number
  /** When the keys were first followed. Unknown if the position began as a bare cursor. */
  readonly startedMs?: number | undefined
}

/** Every change up to the position has been handled, or is covered by one of the scans. */
export interface Checkpoint extends FeedPosition {
  readonly scans: readonly Scan[]
}

const isScan = ({ from, afterVersion, sinceMs }: Scan): boolean =>
  typeof from === 'string' && Number.isFinite(afterVersion) && Number.isFinite(sinceMs)

type StoredCheckpoint = Omit<Checkpoint, 'notBeforeMs'> & Partial<Checkpoint>

const isCheckpoint = ({ cursor, version, scans }: StoredCheckpoint): boolean =>
  typeof cursor === 'string' && Number.isFinite(version) && scans.every(isScan)

/**
 * Releases up to 0.7.0 stored a bare cursor in the position's row, and 0.8.0 continued it without `notBeforeMs`. The
 * cursor counts only until the first checkpoint is stored.
 */
function upgradeCheckpoint(stored: StoredCheckpoint | Uint8Array, nowMs: number): Checkpoint {
  if (stored instanceof Uint8Array)
    return { cursor: cursorFromText(text(stored)), version: 0, scans: [], notBeforeMs: nowMs }
  return { notBeforeMs: nowMs, ...stored }
}

/** Returns undefined if there is no checkpoint, or if it is malformed. All keys must then be scanned. */
export async function loadCheckpoint(
  store: KeyValueStore,
  positionKey: Uint8Array,
  {
    nowMs,
    onMalformed,
    ...options
  }: CallOptions & { readonly nowMs: number; readonly onMalformed: OnMalformed },
): Promise<Checkpoint | undefined> {
  const key = checkpointKey(positionKey)
  const [position, checkpoint] = await getMany(store, [positionKey, key], options)
  try {
    const stored = checkpoint!.exists ? parseRow(key, checkpoint!.value, isCheckpoint) : position!.value
    return stored && upgradeCheckpoint(stored, nowMs)
  } catch (error) {
    onMalformed(error)
    return undefined
  }
}

/** Returns the version of the write. */
export async function storeCheckpoint(
  store: KeyValueStore,
  positionKey: Uint8Array,
  checkpoint: Checkpoint,
  options: CallOptions,
): Promise<number> {
  return (await store.put(checkpointKey(positionKey), utf8(JSON.stringify(checkpoint)), options)).version
}
