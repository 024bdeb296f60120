import { text, utf8 } from '../../../foundation/bytes.ts'
import type { CallOptions, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import {
  erasedKey,
  type FanOutId,
  type IndexedEnd,
  IndexSet,
  jobIdOf,
  putOutcomes,
  putState,
  readState,
  replayedOutcomes,
  sourceKey,
  storedOutcomes,
} from './fan-out.ts'
import { rowKey } from './saga-rows.ts'

// An erasure may delete a job whose run has another key, and stays. The job then gets a final outcome in its fan-out.
// Unlike a cancellation, that neither cancels the other jobs, nor lets a retry add the job again.

export const ERASED_JOB = 'one of its jobs was erased'
const OUTCOMES_PER_COMMIT = 1_000

export const hasErasedJobs = async (
  store: KeyValueStore,
  fanOut: FanOutId,
  call?: CallOptions,
): Promise<boolean> => (await store.get(erasedKey(fanOut), call)).exists

/** Stores that outcome in the open and the failed fan-outs of one saga. It must precede the cancellation and the deletion of these jobs. */
export async function markErasedJobs(
  store: KeyValueStore,
  { saga, queue, ids }: { readonly saga: string; readonly queue: string; readonly ids: readonly string[] },
  call: CallOptions,
): Promise<void> {
  if (!(await store.get(sourceKey(saga, queue), call)).exists) return
  const byPrefix = Map.groupBy(ids, (job) => job.slice(0, job.lastIndexOf('-') + 1))
  for await (const { key } of store.range(prefixRange(rowKey(saga, 'fan')), { ...call, valueBytesMax: 0 })) {
    const [id = '', part = ''] = text(key).split('\0').slice(3)
    const fanOut = { saga, id, token: part.slice(1) }
    const prefix = jobIdOf(fanOut, '')
    const indexes =
      part.startsWith('a') && byPrefix.get(prefix)?.map((job) => Number(job.slice(prefix.length)))
    if (indexes) await mark(store, fanOut, indexes, call)
  }
}

async function mark(store: KeyValueStore, fanOut: FanOutId, all: number[], call: CallOptions): Promise<void> {
  let found = await readState(store, fanOut, call)
  if (found === undefined) return
  const before = new IndexSet(found.state)
  const [stored, replayed] = [await storedOutcomes(store, fanOut), await replayedOutcomes(store, fanOut)]
  const left = all.filter((index) => !stored[index] && !replayed[index])
  for (; left.length > 0 && found !== undefined; found = await readState(store, fanOut, call)) {
    const { state, row } = found
    const collected = new IndexSet(state)
    const batch = left.slice(0, OUTCOMES_PER_COMMIT)
    // A job that was collected meanwhile may have succeeded. If not, it is marked before its deletion.
    const ends = batch.filter((index) => before.has(index) || !collected.has(index)).map(erasedEnd)
    const added = batch.filter((index) => !collected.has(index))
    for (const index of added) collected.add(index)
    const next = {
      ...state,
      collected: collected.encode(),
      collectedCount: state.collectedCount + added.length,
    }
    const operations = [
      putState(fanOut, next),
      putOutcomes(fanOut, ends, `erased ${ends[0]?.[0]}`),
      { kind: 'put', key: erasedKey(fanOut), value: utf8('{}') } as const,
    ]
    if ((await store.commit({ comparisons: [row], operations }, call)).committed) left.splice(0, batch.length)
  }
}

function erasedEnd(index: number): IndexedEnd {
  const message = `the job for the input at index ${index} was erased with its key. A retry of the run continues without its result`
  return [index, { failed: { message, code: 'job-cancelled' } }]
}
