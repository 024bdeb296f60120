import { equalBytes } from '../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore, Operation } from '../../ports/key-value/key-value-store.ts'
import { readPage } from '../core/rows/read-pages.ts'
import { withUnknownOutcome } from '../service/network-error.ts'
import { isRemovalMarker, REMOVAL_MARKER, type StreamRows } from './stream-rows.ts'

/** Below the limit of a commit, to leave room for the rows that an engine adds. */
const ROWS_PER_COMMIT = 100

/** Implements `EventStore.remove`. The removal takes effect when the marker replaces the head row. */
export async function removeStream(
  store: KeyValueStore,
  rows: StreamRows,
  call: CallOptions,
): Promise<boolean> {
  const head = await store.get(rows.head, call)
  if (!head.exists) {
    // A decision without events stores its idempotency key, but no head row.
    const others = await readPage(store, rows.all, { ...call, limit: 1, valueBytesMax: 0 })
    if (others.length === 0) return false
  }
  // The write is unconditional, so that frequent decisions cannot starve it.
  if (!isRemovalMarker(head.value)) await store.put(rows.head, REMOVAL_MARKER, call)
  await finishRemoval(store, rows, () => call).catch((error: unknown) => {
    throw withUnknownOutcome(error)
  })
  return head.exists
}

/**
 * Deletes the rows of a stream that is marked as removed, and the marker last. Any number of processes may do this at
 * once: each commit compares the marker, so none deletes a row of the next stream with this name.
 */
export async function finishRemoval(
  store: KeyValueStore,
  rows: StreamRows,
  call: () => CallOptions,
): Promise<void> {
  for (;;) {
    const { value, version } = await store.get(rows.head, call())
    if (!isRemovalMarker(value)) return
    const page = await readPage(store, rows.all, { ...call(), limit: ROWS_PER_COMMIT, valueBytesMax: 0 })
    if (page.length === 0) return
    const isLast = page.length < ROWS_PER_COMMIT
    const operations = page
      .filter(({ key }) => isLast || !equalBytes(key, rows.head))
      .map(({ key }): Operation => ({ kind: 'delete', key }))
    const { committed } = await store.commit(
      { comparisons: [{ key: rows.head, version }], operations },
      call(),
    )
    if (committed && isLast) return
  }
}
