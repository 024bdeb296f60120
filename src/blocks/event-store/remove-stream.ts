import { equalBytes } from '../../foundation/bytes.ts'
import type { CallOptions, Operation } from '../../ports/key-value/key-value-store.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { BlockContext } from '../core/block-context.ts'
import { readPage } from '../core/rows/read-pages.ts'
import { withUnknownOutcome } from '../service/network-error.ts'
import { recordRemoval } from './removal-records.ts'
import { isRemovalMarker, REMOVAL_MARKER, type StreamRows } from './stream-rows.ts'

/** Below the limit of a commit, to leave room for the rows that an engine adds. */
const ROWS_PER_COMMIT = 100

/** Implements `EventStore.remove`. The removal takes effect when the marker replaces the head row. */
export async function removeStream(
  context: BlockContext,
  rows: StreamRows,
  call: CallOptions,
): Promise<boolean> {
  const { store } = context
  const head = await store.get(rows.head, call)
  if (!head.exists) {
    // A decision without events stores its idempotency key, but no head row.
    const others = await readPage(store, rows.all, { ...call, limit: 1, valueBytesMax: 0 })
    if (others.length === 0) {
      // The topic may still have the events of a stream that was removed without a record, as up to 0.8.0.
      const operations = [await recordRemoval(context, rows, call)]
      await store.commit({ comparisons: [{ key: rows.head, version: absent }], operations }, call)
      return false
    }
  }
  // The write is unconditional, so that frequent decisions cannot starve it.
  if (!isRemovalMarker(head.value)) await store.put(rows.head, REMOVAL_MARKER, call)
  await finishRemoval(context, rows, () => call).catch((error: unknown) => {
    throw withUnknownOutcome(error)
  })
  return head.exists
}

/**
 * Deletes the rows of a stream that is marked as removed, and the marker last, in the commit that records the removal. Any number of processes may do this at
 * once: each commit compares the marker, so none deletes a row of the next stream with this name.
 */
export async function finishRemoval(
  context: BlockContext,
  rows: StreamRows,
  call: () => CallOptions,
): Promise<void> {
  const { store } = context
  for (;;) {
    const { value, version } = await store.get(rows.head, call())
    if (!isRemovalMarker(value)) return
    const page = await readPage(store, rows.all, { ...call(), limit: ROWS_PER_COMMIT, valueBytesMax: 0 })
    if (page.length === 0) return
    const isLast = page.length < ROWS_PER_COMMIT
    const operations = page
      .filter(({ key }) => isLast || !equalBytes(key, rows.head))
      .map(({ key }): Operation => ({ kind: 'delete', key }))
    if (isLast) operations.push(await recordRemoval(context, rows, call()))
    const { committed } = await store.commit(
      { comparisons: [{ key: rows.head, version }], operations },
      call(),
    )
    if (committed && isLast) return
  }
}
