import { type Cursor, cursorFromText } from '../../ports/key-value/cursor.ts'
import { refuseCursor } from '../../ports/key-value/validation.ts'

/** Everything up to this change was seen. */
export interface FeedPosition {
  readonly commit: number
  /** Of the last change that was seen of this commit. */
  readonly ordinal: number
}

/** After all changes of a commit. */
export const END_OF_COMMIT = 1_000_000

export const cursorOf = (history: string, { commit, ordinal }: FeedPosition): Cursor =>
  cursorFromText(`${history}.${commit}.${ordinal}`)

export function positionOf(cursor: Cursor): FeedPosition & { readonly history: string } {
  const [, history, commit, ordinal] =
    /^([0-9a-f-]{36})\.(\d{1,15})\.(\d{1,7})$/.exec(cursor) ?? refuseCursor(cursor)
  return { history: history!, commit: Number(commit), ordinal: Number(ordinal) }
}
