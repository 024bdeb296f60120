import { DureError } from '../../../foundation/errors.ts'
import type { RangeOptions, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import type { RowSearch } from '../../../ports/key-value/search/row-search.ts'
import { characters } from '../../../protocols/partitions/split-rule.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { GroupStore } from '../group-store.ts'
import { OpenViews } from './open-views.ts'
import { type BoundedRange, mergeRows } from './range-parts.ts'
import { PAUSE_MS_MAX, type SnapshotReadResponse } from './snapshot-read-request.ts'

const TIMEOUT_MS = 5_000
/**
 * The total number of rows in a scan's first pages, divided among the partitions. It is limited, because these pages
 * may be read several times while writes are paused.
 */
const FIRST_ROWS = 2_000
const PAUSE_MS_MIN = 100
/**
 * The length of a scan's write pause, measured in attempts to take a consistent snapshot. Writes that were in flight
 * can spoil one attempt, and transactions that had already committed can spoil a second. The third should succeed, and
 * the fourth is a margin.
 */
const ATTEMPTS_PER_PAUSE = 4

/** Reads a range in several partitions from one consistent snapshot, taken during the call. See DESIGN.md. */
export async function* scanSnapshot(
  runtime: Runtime,
  stores: readonly GroupStore[],
  range: BoundedRange,
  options: RangeOptions,
  search?: RowSearch,
): AsyncGenerator<StoredRow, void, undefined> {
  const { first, rest } = await openSnapshot(runtime, stores, range, options, search)
  try {
    if (first.done) return
    yield first.value
    yield* rest
  } finally {
    await rest.return()
  }
}

async function openSnapshot(
  { clock, random }: Runtime,
  stores: readonly GroupStore[],
  range: BoundedRange,
  options: RangeOptions,
  search: RowSearch | undefined,
) {
  const { signal, timeoutMs = TIMEOUT_MS, reverse = false } = options
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const asked = { from: characters(range.from), to: characters(range.to), reader: random.id() }
  const part = { firstPageSize: Math.ceil(FIRST_ROWS / stores.length), views: new OpenViews(clock), search }
  let pauseMs = 0
  const poll = (before?: readonly SnapshotReadResponse[]): Promise<SnapshotReadResponse[]> => {
    const call = { signal, timeoutMs: Math.max(1, deadlineMs - clock.monotonicMs()) }
    return Promise.all(
      stores.map((store, i) => store.snapshotRead({ ...asked, pauseMs, since: before?.[i]?.index }, call)),
    ).catch((error: unknown) => {
      throw isUnavailable(error) ? notAllResponded(stores.length, error) : error
    })
  }
  let snapshotReads = await poll()
  try {
    for (;;) {
      const beganMs = clock.monotonicMs()
      const rest = mergeRows(
        stores.map((store) => store.range(range, options, part)),
        reverse,
      )
      // Fetch the first page of every partition. That pins a snapshot in each, from which its later pages are read.
      const first = await rest.next()
      let isConsistent = false
      try {
        snapshotReads = await poll(snapshotReads)
        isConsistent = !snapshotReads.some(({ hasChanged }) => hasChanged)
      } finally {
        if (!isConsistent) await rest.return()
      }
      if (isConsistent) return { first, rest }
      if (clock.monotonicMs() >= deadlineMs) throw rangeKeptChangingError(timeoutMs)
      const wasPaused = pauseMs > 0
      const tookMs = Math.ceil(clock.monotonicMs() - beganMs)
      pauseMs = Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN + ATTEMPTS_PER_PAUSE * tookMs)
      if (!wasPaused) snapshotReads = await poll()
    }
  } finally {
    // End the write pause in every partition. Errors are ignored, because the pause also expires by itself.
    for (const store of pauseMs > 0 ? stores : [])
      void store.snapshotRead({ ...asked, pauseMs: 0 }, { timeoutMs: pauseMs }).catch(() => {})
  }
}

const isUnavailable = (error: unknown): error is DureError =>
  error instanceof DureError && ['not-leader', 'unavailable', 'timeout'].includes(error.code)

/**
 * Builds the error for a scan in which a partition did not respond. The node's own error mentions a leader but no
 * partition, which would wrongly suggest that the whole cluster is down.
 */
const notAllResponded = (count: number, cause: DureError): DureError =>
  new DureError(
    cause.code,
    `cannot read ${count} partitions, because one did not respond (${cause.message}): dure status lists the partitions without a leader, and a partial query skips them`,
    { retryable: cause.retryable, cause },
  )

export const rangeKeptChangingError = (timeoutMs: number): DureError =>
  new DureError(
    'timeout',
    `cannot read several partitions from one snapshot, because their keys kept changing for ${Math.round(timeoutMs)} ms: try again, or read with consistency 'eventual'`,
    { retryable: true },
  )
