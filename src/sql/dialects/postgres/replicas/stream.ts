import type { Submittable } from 'pg'

/** A query object that sends itself: a `pg.Query`, a cursor, a stream of rows, or a `copy`. */
export interface Stream extends Submittable {
  readonly text?: string
  callback?: unknown
  /** Present if the application must fetch the rows before the query can end. */
  readonly read?: unknown
  /** The cursor of a pg-query-stream. */
  readonly cursor?: Stream
  close?(...given: unknown[]): unknown
  handleError?(error: unknown): void
}

export const isStream = (config: unknown): config is Stream =>
  typeof (config as Stream | undefined)?.submit === 'function'

/**
 * Returns a function that reports whether the application has closed the stream. pg-cursor ignores `close` until it is
 * submitted, so submitting it afterwards would occupy the connection permanently.
 */
export function watchClose(stream: Stream): () => boolean {
  const cursor = stream.cursor ?? stream
  const { close } = cursor
  let isClosed = false
  if (close !== undefined) {
    cursor.close = (...given) => {
      isClosed = true
      return close.apply(cursor, given)
    }
  }
  return () => isClosed
}
