import type { Branded } from '../../foundation/ids.ts'

/**
 * An opaque position in a store's change history, immediately after one change. It is a string, so it can be stored or
 * sent, and a watch can resume from it in another process or on another node of the same cluster. A cluster with a
 * different history, such as one restored from a backup, rejects it with `compacted`.
 */
export type Cursor = Branded<string, 'Cursor'>

/** Converts a stored or decoded string to a `Cursor`. The string is not validated until the cursor is used. */
export const cursorFromText = (value: string): Cursor => value as Cursor
