import { type Cursor, cursorFromText } from '../../../ports/key-value/cursor.ts'
import { refuseCursor } from '../../../ports/key-value/validation.ts'

/**
 * The contents of this engine's cursors. The string form is history and revision in base 36, then the key in
 * base64url.
 */
export interface WatchPosition {
  /** Identifies the data that the position belongs to; see `historyNumber`. */
  readonly history: number
  /** The position follows all lower revisions, and this revision up to `key`. */
  readonly revision: number
  /**
   * The etcd key of the last change before the position in this revision; undefined if the revision is
   * complete.
   */
  readonly key: Uint8Array | undefined
}

export function cursorOf({ history, revision, key }: WatchPosition): Cursor {
  const text = `${history.toString(36)}-${revision.toString(36)}`
  return cursorFromText(key === undefined ? text : `${text}-${Buffer.from(key).toString('base64url')}`)
}

export function positionOf(cursor: Cursor): WatchPosition {
  const match = /^([0-9a-z]{1,7})-([0-9a-z]{1,11})(?:-([\w-]+))?$/.exec(cursor)
  if (match === null) return refuseCursor(cursor)
  const [, history, revision, key] = match
  return {
    history: Number.parseInt(history!, 36),
    revision: Number.parseInt(revision!, 36),
    key: key === undefined ? undefined : new Uint8Array(Buffer.from(key, 'base64url')),
  }
}
