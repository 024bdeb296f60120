import { DureError } from '../../foundation/errors.ts'
import type { CallOptions, KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import type { Version } from '../../ports/key-value/version.ts'
import { readLogRows } from '../core/rows/read-pages.ts'
import { lastOfBatch, readBatch, type StoredEvent, type StreamRows } from './stream-rows.ts'

/** The events that a head row counted were removed during the read. Callers start again if they can. */
class StreamRemoved extends DureError {
  readonly rows: StreamRows

  constructor(rows: StreamRows) {
    super(
      'compacted',
      `the stream ${rows.stream} was removed while its events were being read: read it again`,
    )
    this.rows = rows
  }
}

/** Whether the call that uses `rows` met a removal. An error from another call, inside a decision, does not count. */
export const isRemovalOf = (rows: StreamRows, error: unknown): boolean =>
  error instanceof StreamRemoved && error.rows === rows

/** The events of one decision. */
interface Batch {
  /** The number of the first event. */
  readonly first: number
  readonly events: readonly StoredEvent[]
  readonly version: Version
}

interface Extent {
  /** The read begins with the batch that holds the event after this number. */
  readonly after: number
  /** The length in the head row, and the version of that row. */
  readonly length: number
  readonly version: Version
}

/**
 * Reads the batches that a head row counts. Throws `StreamRemoved` instead of skipping a removed batch, or returning
 * one of a later stream with the same name.
 */
export async function* readBatches(
  store: KeyValueStore,
  rows: StreamRows,
  { after, length, version }: Extent,
  call: CallOptions,
): AsyncGenerator<Batch> {
  // Every removal changes the head row. Under an unchanged one, rows were only imported or repaired.
  const checkHead = async (): Promise<void> => {
    if ((await store.get(rows.head, call)).version !== version) throw new StreamRemoved(rows)
  }
  if (after >= length) return
  let at = after
  for await (const row of readLogRows(store, rows.batchesAfter(after), call)) {
    const last = lastOfBatch(row.key)
    if (last > length) break
    const events = readBatch(row.key, row.value)
    const first = last - events.length + 1
    if (first > at + 1 || row.version > version) await checkHead()
    yield { first, events, version: row.version }
    at = last
  }
  if (at < length) await checkHead()
}
