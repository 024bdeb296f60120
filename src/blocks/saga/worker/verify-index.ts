import { equalBytes } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { KeyValueStore, Operation, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { type BlockContext, pause, pollTimers } from '../../core/block-context.ts'
import { readPage, readPages } from '../../core/rows/read-pages.ts'
import { foundRun } from '../storage/find-runs.ts'
import {
  entriesOf,
  entryKey,
  idAt,
  isComplete,
  lastPartOf,
  putEntry,
  STATE_LISTS,
  sentinelKey,
  sentinelValue,
} from '../storage/run-index.ts'
import { rowKey } from '../storage/saga-rows.ts'
import type { SagaDefinition } from './saga-definition.ts'
import { SagaTask } from './saga-task.ts'

/** Twice the longest time that a worker of an earlier release takes to delete the sentinel. */
const CHECK_INTERVAL_MS = 30_000
/** A process of an earlier release without a worker counts as deployed for this long after it has started a run. */
const DEPLOYED_FOR_MS = 60 * 60_000
/** With fewer rows, a scan is as cheap as the index. */
const ROWS_MIN = 100
/** A run has up to three entries, which must fit into one commit. */
const RUNS_PER_COMMIT = 40

/** Completes the index of a saga's runs whenever the last worker of an earlier release has stopped. */
export function keepIndexComplete(
  context: BlockContext,
  definition: SagaDefinition,
  signal: AbortSignal,
): Promise<void> {
  const { store, runtime } = context
  const { name: saga } = definition
  const isLarge = async (part: 'run' | 'list'): Promise<boolean> =>
    (await readPage(store, prefixRange(rowKey(saga, part)), { limit: ROWS_MIN, valueBytesMax: 0 })).length ===
    ROWS_MIN
  let pending: Version | undefined
  return new SagaTask(context, definition, 'index its runs').loop(signal, async () => {
    await pause(pollTimers(runtime), CHECK_INTERVAL_MS, signal)
    if (signal.aborted) return
    const { value, version } = await store.get(sentinelKey(saga))
    if (isComplete(value)) return
    if (version === pending) {
      const sinceMs = runtime.clock.wallMs() - DEPLOYED_FOR_MS
      if ((await verifyIndex(store, saga, version, { signal, sinceMs })) === 'mixed')
        await pause(pollTimers(runtime), DEPLOYED_FOR_MS, signal)
    } else if (value !== undefined) pending = version
    else if ((await isLarge('run')) || (await isLarge('list')))
      pending = await putSentinel(store, saga, version, 'pending')
  })
}

/**
 * Adds missing entries and deletes stale ones. Gives up if another process changes the sentinel from `version`. If an
 * earlier release has started a run after `sinceMs`, it leaves the index incomplete, and returns `mixed`.
 */
export async function verifyIndex(
  store: KeyValueStore,
  saga: string,
  version: Version,
  { signal, sinceMs = Infinity }: { readonly signal?: AbortSignal; readonly sinceMs?: number } = {},
): Promise<'mixed' | undefined> {
  let isMixed = false
  let sentinel: Version | undefined = version
  for (const part of ['run', 'list'] as const) {
    for await (const page of readPages(store, prefixRange(rowKey(saga, part)), {
      limit: 10 * RUNS_PER_COMMIT,
    })) {
      // This write also keeps other workers from starting the same work.
      sentinel = await putSentinel(store, saga, sentinel, 'pending')
      if (sentinel === undefined || signal?.aborted) return
      const runs = part === 'run' ? page.map((row) => foundRun(saga, lastPartOf(row.key), row).run) : []
      isMixed ||= runs.some(({ runId, startedAt }) => runId === undefined && startedAt > sinceMs)
      for (let at = 0; at < page.length; at += RUNS_PER_COMMIT)
        while (!(await repair(store, saga, part, page.slice(at, at + RUNS_PER_COMMIT))));
    }
  }
  if (isMixed) return 'mixed'
  await putSentinel(store, saga, sentinel, 'complete')
  return undefined
}

/** Deletes the entries that an earlier release left behind when it removed runs with this key. */
export async function deleteStaleEntries(store: KeyValueStore, saga: string, key: string): Promise<void> {
  for (const list of ['failed', 'timer'] as const)
    for await (const page of readPages(store, prefixRange(entryKey(saga, undefined, list)), {
      limit: RUNS_PER_COMMIT,
    }))
      while (!(await repair(store, saga, 'list', page)));
  for (const phase of STATE_LISTS) {
    const range = prefixRange(entryKey(saga, key, phase))
    for await (const page of readPages(store, range, { limit: RUNS_PER_COMMIT })) {
      const unkeyed = page.map((row) => ({
        ...row,
        key: entryKey(saga, undefined, phase, lastPartOf(row.key)),
      }))
      while (!(await repair(store, saga, 'list', [...page, ...unkeyed])));
    }
  }
}

/** Adds the entries of `run` rows, or deletes stale `list` rows. Returns false if one of the runs changed meanwhile. */
async function repair(
  store: KeyValueStore,
  saga: string,
  part: 'run' | 'list',
  rows: readonly StoredRow[],
): Promise<boolean> {
  const ids = rows.map(({ key }) => (part === 'run' ? lastPartOf(key) : idAt(lastPartOf(key))))
  const keys = ids.map((id) => rowKey(saga, 'run', id))
  const runs = await getMany(store, keys)
  const wanted = runs.map((row, at) =>
    row.exists ? entriesOf(saga, ids[at]!, foundRun(saga, ids[at]!, row).run) : [],
  )
  const entries = part === 'run' ? wanted.flat() : []
  const stored = entries.length === 0 ? [] : await getMany(store, entries)
  const missing = new Set(entries.filter((_, at) => !stored[at]!.exists))
  const changes = rows.map(({ key }, at): Operation[] => {
    if (part === 'run') return wanted[at]!.filter((entry) => missing.has(entry)).map(putEntry)
    return wanted[at]!.some((entry) => equalBytes(entry, key)) ? [] : [{ kind: 'delete', key }]
  })
  const comparisons = keys.flatMap((key, at) =>
    changes[at]!.length > 0 ? [{ key, version: runs[at]!.version }] : [],
  )
  return (
    comparisons.length === 0 || (await store.commit({ comparisons, operations: changes.flat() })).committed
  )
}

async function putSentinel(
  store: KeyValueStore,
  saga: string,
  version: Version,
  state: 'pending' | 'complete',
): Promise<Version | undefined> {
  const key = sentinelKey(saga)
  const operations: Operation[] = [{ kind: 'put', key, value: sentinelValue(state) }]
  const result = await store.commit({ comparisons: [{ key, version }], operations })
  return result.committed ? result.version : undefined
}
