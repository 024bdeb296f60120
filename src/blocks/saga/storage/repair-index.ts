import { text } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { CallOptions, KeyValueStore, Operation } from '../../../ports/key-value/key-value-store.ts'
import { foundRun } from './find-runs.ts'
import { entriesOf, idAt, lastPartOf, putEntry, readOverflows } from './run-index.ts'
import { rowKey } from './saga-rows.ts'

interface Repair {
  readonly saga: string
  /** `put` adds those of the entries that their runs should have. `delete` removes those that they should not have. */
  readonly kind: 'put' | 'delete'
  /** At most as many as fit into one commit. */
  readonly entries: readonly Uint8Array[]
}

/** Checks index entries against their runs. The commit compares the runs, so other processes may move them meanwhile. */
export async function repairEntries(
  store: KeyValueStore,
  { saga, kind, entries }: Repair,
  call?: CallOptions,
): Promise<void> {
  const byRun = [...Map.groupBy(entries, (key) => idAt(lastPartOf(key)))]
  const runKeys = byRun.map(([id]) => rowKey(saga, 'run', id))
  while (runKeys.length > 0) {
    const rows = await getMany(store, runKeys, call)
    const changes = byRun.map(([id, keys], at): Operation[] => {
      const row = rows[at]!
      const wanted = row.exists ? entriesOf(saga, id, foundRun(saga, id, row).run).map(text) : []
      return kind === 'put'
        ? keys.filter((key) => wanted.includes(text(key))).map(putEntry)
        : keys.filter((key) => !wanted.includes(text(key))).map((key) => ({ kind, key }))
    })
    const comparisons = runKeys.flatMap((key, at) =>
      changes[at]!.length > 0 ? [{ key, version: rows[at]!.version }] : [],
    )
    if (comparisons.length === 0) return
    if ((await store.commit({ comparisons, operations: changes.flat() }, call)).committed) return
  }
}

/** Moves the entries of a saga's overflow rows into its index. Concurrent calls are harmless. */
export async function unpackOverflows(store: KeyValueStore, saga: string, call: CallOptions): Promise<void> {
  for await (const { key, entries } of readOverflows(store, saga, call)) {
    // A start takes more of a commit's operations than it has entries, so the entries of one row fit into one commit.
    await repairEntries(store, { saga, kind: 'put', entries }, call)
    await store.delete(key, call)
  }
}
