import { text, utf8 } from '../../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore, Operation } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import { readPage, readPages } from '../../core/rows/read-pages.ts'
import { enqueue } from '../../queue/job-moves.ts'
import { jobKey, rowKey as queueKey } from '../../queue/job-rows.ts'
import { childIdPrefixes } from './derived-ids.ts'
import { jobIdPrefix, sourceKey, tokenPrefix } from './fan-out.ts'
import { type FoundRun, foundRun, scanRuns } from './find-runs.ts'
import { lastPartOf } from './run-index.ts'
import { usedIdQueueOf } from './saga-queues.ts'
import { isRunOf, type RunRecord, rowKey } from './saga-rows.ts'

// Children and jobs can outlive the retention of their run. For that long, a tombstone keeps
// what `stop` and `purge` need to find them.

/** Most children are removed right after their parent, so the checks begin early and back off. */
const CHECK_DELAY_MS = { min: 60_000, max: 24 * 60 * 60_000 } as const
const PAGE_ROWS = 500

type Run = Omit<FoundRun, 'version'>

export const queuesOf = async (
  store: KeyValueStore,
  saga: string,
  call: CallOptions = {},
): Promise<string[]> =>
  (await readPage(store, prefixRange(sourceKey(saga)), call)).map(({ key }) => lastPartOf(key))

/** Yields the runs whose ids have this prefix, and then the tombstones, so that none is missed while it expires. */
export async function* scanWithTombstones(
  store: KeyValueStore,
  saga: string,
  idPrefix: string,
  call: CallOptions = {},
): AsyncGenerator<FoundRun> {
  yield* scanRuns(store, saga, { ...call, range: prefixRange(rowKey(saga, 'run', idPrefix)) })
  yield* scanTombstones(store, saga, idPrefix, call)
}

export async function* scanTombstones(
  store: KeyValueStore,
  saga: string,
  idPrefix: string,
  call: CallOptions,
): AsyncGenerator<FoundRun> {
  const range = prefixRange(rowKey(saga, 'tombstone', idPrefix))
  for await (const page of readPages(store, range, { ...call, limit: PAGE_ROWS }))
    for (const row of page) yield { ...foundRun(saga, text(row.key).split('\0')[3]!, row), isTombstone: true }
}

export function isChildOf({ saga, id, run }: Run, { owner }: RunRecord): boolean {
  return owner?.saga === saga && owner.id === id && isRunOf(owner, run)
}

/** Finds the children of a run by their ids, also those of steps that are no longer in the journal. */
export async function* scanChildren(
  store: KeyValueStore,
  parent: Run,
  sagas: Iterable<string>,
  call?: CallOptions,
): AsyncGenerator<FoundRun> {
  for (const saga of sagas)
    for (const prefix of childIdPrefixes(parent.id))
      for await (const child of scanWithTombstones(store, saga, prefix, call))
        if (isChildOf(parent, child.run)) yield child
}

async function hasChildrenOrJobs(store: KeyValueStore, found: Run): Promise<boolean> {
  try {
    for await (const _ of scanChildren(store, found, found.run.childSagas ?? [])) return true
    for (const queue of await queuesOf(store, found.saga)) {
      for (const part of ['used', 'dead', 'end'] as const) {
        const range = prefixRange(queueKey(queue, part, jobIdPrefix(tokenPrefix(found.run))))
        for await (const _ of store.range(range, { limit: 1, valueBytesMax: 0 })) return true
      }
    }
    return false
  } catch (error) {
    // A missing role for a child or a queue must not keep the run's data past its retention.
    if (hasCode(error, 'forbidden')) return true
    throw error
  }
}

/** Returns the writes of a run's tombstone and of its next check, or none if no purge needs it. */
export async function putTombstone(
  { store, runtime }: BlockContext,
  found: Run,
  lastDelayMs = 0,
): Promise<Operation[]> {
  const { saga, id } = found
  const { runId, version, phase, startedAt, group, owner, childSagas } = found.run
  if (
    found.run.hasUnprefixedJobs ||
    (group ?? owner) === undefined ||
    !(await hasChildrenOrJobs(store, found))
  )
    return []
  const addedAt = Math.ceil(runtime.clock.wallMs())
  const dueAt = addedAt + Math.min(Math.max(4 * lastDelayMs, CHECK_DELAY_MS.min), CHECK_DELAY_MS.max)
  const run: RunRecord = { runId, version, phase, startedAt, dueAt, group, owner, childSagas }
  const data = utf8(JSON.stringify({ saga, id, run } satisfies Run))
  return [
    { kind: 'put', key: rowKey(saga, 'tombstone', id, runId), value: utf8(JSON.stringify(run)) },
    ...enqueue(usedIdQueueOf(saga), { id: runId, addedAt, dueAt, begun: 0, priority: 0, data }),
  ]
}

export const deleteTombstone = ({ saga, id, run: { runId, dueAt } }: Run): Operation[] => [
  { kind: 'delete', key: rowKey(saga, 'tombstone', id, runId) },
  { kind: 'delete', key: jobKey(usedIdQueueOf(saga), { id: runId, priority: 0, dueAt }) },
]
