import { compareBytes, text, utf8 } from '../../foundation/bytes.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { KeyValueStore, StoredRow } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { Migration } from '../core/migration.ts'
import { listNames } from '../core/rows/list-names.ts'
import { readPages } from '../core/rows/read-pages.ts'
import { jobKey } from '../queue/job-rows.ts'
import { foundRun } from './storage/find-runs.ts'
import { repairEntries } from './storage/repair-index.ts'
import { entriesOf, lastPartOf } from './storage/run-index.ts'
import { rowKey } from './storage/saga-rows.ts'

const ROWS_PER_STEP = 4 * limits.commitOperationsMax

/**
 * Up to 0.8.0, the index of a saga's runs could lack entries and have stale ones. This makes it exact. It changes no run
 * and no journal. Its position is the key of the last row that it has read.
 */
export const sagasMigration: Migration = {
  name: 'index the runs of sagas',
  format: 9,
  async *run({ store }, position) {
    if (position === undefined) await deleteSentinels(store)
    const next = utf8(`${position ?? ''}\0`)
    for await (const saga of listNames(store, '+saga\0')) {
      // The parts are in the order of their keys.
      for (const part of ['list', 'run'] as const) {
        const { from, to } = prefixRange(rowKey(saga, part))
        if (compareBytes(next, to!) >= 0) continue
        const range = { from: compareBytes(next, from) > 0 ? next : from, to }
        for await (const page of readPages(store, range, { limit: ROWS_PER_STEP })) {
          await (part === 'list' ? deleteStale : addMissing)(store, saga, page)
          yield { position: text(page.at(-1)!.key), rowCount: page.length }
        }
      }
    }
  },
}

function deleteStale(store: KeyValueStore, saga: string, rows: readonly StoredRow[]): Promise<void> {
  const keys = rows.map(({ key }) => key)
  return inBatches(keys, (entries) => repairEntries(store, { saga, kind: 'delete', entries }))
}

function addMissing(store: KeyValueStore, saga: string, runs: readonly StoredRow[]): Promise<void> {
  const keys = runs.flatMap((row) => {
    const { id, run } = foundRun(saga, lastPartOf(row.key), row)
    return entriesOf(saga, id, run)
  })
  return inBatches(keys, async (batch) => {
    const stored = await getMany(store, batch)
    await repairEntries(store, { saga, kind: 'put', entries: batch.filter((_, at) => !stored[at]!.exists) })
  })
}

/** Processes the keys concurrently, in batches that fit into a commit. After a failure, no write is left in flight. */
async function inBatches(keys: Uint8Array[], process: (batch: Uint8Array[]) => Promise<void>): Promise<void> {
  const batches: Promise<void>[] = []
  for (let at = 0; at < keys.length; at += limits.commitOperationsMax)
    batches.push(process(keys.slice(at, at + limits.commitOperationsMax)))
  await Promise.allSettled(batches)
  await Promise.all(batches)
}

/** A row without an id, in a saga's queue of ended runs, used to say whether its index was complete. */
async function deleteSentinels(store: KeyValueStore): Promise<void> {
  for await (const name of listNames(store, '+queue\0+')) {
    const key = jobKey(`+${name}`, { id: '', priority: 0, dueAt: 0 })
    if (name.endsWith(':ended') && (await store.get(key)).exists) await store.delete(key)
  }
}
