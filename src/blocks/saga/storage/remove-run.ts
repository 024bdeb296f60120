import { text, utf8 } from '../../../foundation/bytes.ts'
import type {
  CallOptions,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { encodeJob } from '../../queue/job-rows.ts'
import { discardDeadJobsOfRun } from './dead-jobs.ts'
import { deleteFanOuts } from './fan-out.ts'
import { repliesRange } from './replies.ts'
import { deleteEntries } from './run-index.ts'
import { logRange, type RunRecord, rowKey, type StepRecord } from './saga-rows.ts'
import { releaseChild } from './update-saga.ts'
import { markUsedId } from './used-id.ts'

/**
 * How many journal rows one commit deletes when a saga is removed. It leaves room in the last commit for the saga's
 * result, inbox, report, state and queue row, its index entries, the marker of its id, and its tombstone.
 */
const ROWS_PER_COMMIT = limits.commitOperationsMax - 24

/**
 * Deletes all rows of an ended saga. Its queue row goes last, so that another process can find the saga and finish an
 * interrupted removal. Returns false if that row has changed.
 */
export async function removeRun(
  context: BlockContext,
  saga: string,
  { id, key, version }: Comparison & { readonly id: string },
  run: RunRecord | undefined,
  tombstone: readonly Operation[] = [],
): Promise<boolean> {
  const { store } = context
  const steps: Operation[] = []
  const children: NonNullable<StepRecord['child']>[] = []
  let mayHaveFanOuts = false
  let mayHaveReplies = run?.generation !== undefined
  for await (const row of store.range(logRange(saga, id))) {
    steps.push({ kind: 'delete', key: row.key })
    // Detect `steps.jobs` steps, which have additional rows to delete. Search the raw text instead of parsing it, so
    // that a malformed row does not stop the removal.
    mayHaveFanOuts ||= text(row.value).includes('"jobs":{')
    mayHaveReplies ||= text(row.value).includes('"replyTo":')
    const child = childOf(row)
    if (child !== undefined) children.push(child)
  }
  // An earlier generation may have replied too.
  if (mayHaveReplies)
    for await (const row of store.range(repliesRange(saga, id), { valueBytesMax: 0 }))
      steps.push({ kind: 'delete', key: row.key })
  let queueRow = { key, version }
  if (steps.length > ROWS_PER_COMMIT || mayHaveFanOuts) {
    const marked = await markRemoving(store, id, key, queueRow)
    if (marked === undefined) return false
    queueRow = marked
  }
  if (mayHaveFanOuts && run !== undefined) await discardDeadJobsOfRun(context, { saga, id, run })
  if (mayHaveFanOuts && !(await deleteFanOuts(store, saga, id, [queueRow]))) return false
  while (steps.length > ROWS_PER_COMMIT) {
    await store.commit({ comparisons: [queueRow], operations: steps.splice(0, ROWS_PER_COMMIT) })
  }
  const rows = (['end', 'in', 'report', 'run'] as const).map((part) => rowKey(saga, part, id))
  const operations = [...steps, ...[...rows, key].map((each): Operation => ({ kind: 'delete', key: each }))]
  if (run !== undefined)
    operations.push(
      ...deleteEntries(saga, id, run),
      ...(await markUsedId(context, saga, id, run)),
      ...tombstone,
    )
  if (!(await store.commit({ comparisons: [queueRow], operations })).committed) return false
  for (const child of children) await releaseChild(context, child.saga, child.id)
  return true
}

function childOf(row: { readonly value: Uint8Array }): StepRecord['child'] {
  try {
    return (JSON.parse(text(row.value)) as StepRecord).child
  } catch {
    // A malformed row must not stop the removal. Its child is removed at its own next check.
    return undefined
  }
}

/**
 * Marks the queue row of an ended saga as claimed, before a removal that takes several commits. The saga can then no
 * longer be compensated from a partly deleted journal. Returns undefined if `unchanged` fails.
 */
export async function markRemoving(
  store: KeyValueStore,
  id: string,
  key: Uint8Array,
  unchanged: Comparison,
  call?: CallOptions,
): Promise<Comparison | undefined> {
  const value = encodeJob({ id, addedAt: 0, begun: 0, losses: 1 }, utf8(''))
  const marked = await store.commit(
    { comparisons: [unchanged], operations: [{ kind: 'put', key, value }] },
    call,
  )
  return marked.committed ? { key, version: marked.version } : undefined
}
