import { type Cursor, cursorFromText } from '../../../ports/key-value/cursor.ts'
import { refuseCursor } from '../../../ports/key-value/validation.ts'

/**
 * The decoded form of a watch cursor on etcd. The cursor string holds `history` and `revision` in base 36, then `key`
 * in base64url.
 */
export interface WatchPosition {
  /** A hash that identifies the etcd cluster and its data (`historyNumber`), used to reject cursors from elsewhere. */
  readonly history: number
  /** The etcd revision that the watch has reached. It has seen all earlier revisions, and this one up to `key`. */
  readonly revision: number
  /** The etcd key of the last change seen in `revision`; undefined if all changes of that revision have been seen. */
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
