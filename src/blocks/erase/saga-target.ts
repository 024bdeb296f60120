import { readConcurrently } from '../core/rows/read-concurrently.ts'
import { keyScopeOfSaga } from '../saga/controls.ts'
import { forgetKeys, type Purge, purgeTree, readOne, readParent } from '../saga/purge.ts'
import { type FoundRun, runsById } from '../saga/storage/find-runs.ts'
import { notifyParent } from '../saga/storage/notify-parent.ts'
import { unpackOverflows } from '../saga/storage/repair-index.ts'
import { STATE_LISTS } from '../saga/storage/run-index.ts'
import { rowKey } from '../saga/storage/saga-rows.ts'
import { stopDescendants, stopSaga } from '../saga/storage/stop-run.ts'
import { scanTombstones } from '../saga/storage/tombstone.ts'
import { type Erasure, REASON, type Target } from './erasure.ts'

/** Erases a key's runs from one saga, with their descendants and jobs in any other. */
export function sagaTarget(erasure: Erasure, saga: string): Target {
  const { context, key, call, counts } = erasure
  const purge: Purge = { context, key, call, counts, keysByQueue: new Map() }
  return {
    kind: 'saga',
    scope: keyScopeOfSaga(context, saga),
    async stop() {
      const erasing = readConcurrently(runsOfKey(erasure, saga), (found) => eraseRun(purge, found))
      const reasons = await Array.fromAsync(erasing)
      return { hasFound: reasons.length > 0, waitsFor: reasons.find(Boolean) }
    },
    async finish() {
      // An overflow row may name the deleted runs.
      await unpackOverflows(context.store, saga, call)
      await forgetKeys(purge)
      return undefined
    },
  }
}

/** Tombstones come last, so that no run is missed while it expires. */
async function* runsOfKey({ context, key, call }: Erasure, saga: string): AsyncGenerator<FoundRun> {
  const runs = runsById(context, { saga, key, lists: STATE_LISTS, limit: Number.POSITIVE_INFINITY, call })
  for (const source of [runs, scanTombstones(context.store, saga, '', call)])
    for await (const found of source) if (found.run.group === key) yield found
}

/** Stops and deletes a run's tree. Returns the reason if it has to stay for now. */
async function eraseRun(purge: Purge, listed: FoundRun): Promise<string | undefined> {
  const { context, call } = purge
  const { saga, id, run } = listed
  // Stopping a child before its parent would fail the parent's step, which may compensate the parent.
  if (await hasAncestorWithKey(purge, listed)) return undefined
  if (listed.isTombstone) {
    await stopDescendants(context, listed, call)
    return purgeTree(purge, listed)
  }
  await stopSaga(context, saga, id, REASON, { ...call, identity: run.runId })
  const found = await readOne(purge, saga, id)
  if (found?.run.runId !== run.runId) return undefined
  if (found.run.parent !== undefined && found.run.endedAt !== undefined) {
    // A parent with another key would otherwise start this child again.
    const end = await context.store.get(rowKey(saga, 'end', id), call)
    if (end.exists) await notifyParent(context, found, end)
  }
  return purgeTree(purge, found)
}

async function hasAncestorWithKey(purge: Purge, child: FoundRun): Promise<boolean> {
  const parent = await readParent(purge, child)
  return parent !== undefined && (parent.run.group === purge.key || hasAncestorWithKey(purge, parent))
}
