import { text, utf8 } from '../../foundation/bytes.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import type {
  CallOptions,
  KeyRange,
  KeyValueStore,
  ReadOptions,
} from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { listNames } from '../core/rows/list-names.ts'
import { RowBudget } from '../core/rows/row-budget.ts'
import { type KeyBacklogs, readKeyBacklogs } from './activity/key-backlogs.ts'
import {
  type ActivitySummary,
  type Latency,
  type RecentAttempts,
  readAttempts,
} from './activity/read-attempts.ts'
import { findJob } from './find-job.ts'
import { awaitResult } from './handle/await-result.ts'
import { JobHandle } from './handle/job-handle.ts'
import { isResultPending, type JobState, type QueueReader, stateOf } from './handle/job-state.ts'
import { type JobPage, type JobPageOptions, readJobPage } from './handle/list-jobs.ts'
import { COUNTED_KINDS, countJobs, type JobCounts, JobTally, rowsFor } from './job-counts.ts'
import { PEEK_BYTES, partRange, type RowKind } from './job-rows.ts'
import { type PerKey, readLimits } from './keys/key-limits.ts'

export type { ActivitySummary, Latency, PerKey }

export interface QueueSummary extends JobCounts {
  readonly name: string
}

export interface CountedQueue extends QueueSummary {
  /** True if the counts are partial: there are more jobs or dead letters than were counted. */
  readonly isPart: boolean
}

interface CountOptions extends ReadOptions {
  /** Maximum number of jobs, and of dead letters, counted per queue. */
  readonly limit: number
  /** Counts only the queues whose names sort after this name. */
  readonly after?: string | undefined
  /** Counts only the queue of this name. */
  readonly only?: string | undefined
  readonly pageSize?: number
}

/** The rows of all queues whose names begin with a letter. This excludes the internal queues of sagas. */
const QUEUES: KeyRange = { from: utf8('+queue\0a'), to: utf8('+queue\0{') }
const LAST_ROW_KIND = 'used'
/**
 * After this many rows of a kind that is not counted (such as job results), the scan jumps past the remaining rows of
 * that kind.
 */
const SEEK_AFTER_ROWS = 20
/**
 * Rows read per page when counting jobs. It is small because the rest of a page is wasted when the scan skips ahead or
 * the caller stops.
 */
const PAGE_ROWS = 256
const SCANNED_ROWS_MAX = 2_000

/**
 * Counts the jobs of each queue, in name order. One read covers several small queues, so a hundred of them cost little
 * more than one.
 */
export async function* countQueues(
  { store, runtime }: BlockContext,
  { limit, after, only, pageSize = PAGE_ROWS, ...readOptions }: CountOptions,
): AsyncGenerator<CountedQueue> {
  const all = only === undefined ? QUEUES : prefixRange(utf8(`+queue\0${only}\0`))
  let from = after === undefined ? all.from : partRange(after, LAST_ROW_KIND).to
  let queue:
    | { readonly name: string; readonly tally: JobTally; isPart: boolean; isPaused: boolean }
    | undefined
  const counted = ({ name, tally, isPart, isPaused }: NonNullable<typeof queue>): CountedQueue => ({
    name,
    ...tally.counts,
    isPaused,
    isPart,
  })
  let previousKind = ''
  let rows = 0
  let jobs = 0
  while (from !== undefined) {
    let next: Uint8Array | undefined
    for await (const row of store.range(
      { from, to: all.to },
      { ...readOptions, pageSize, valueBytesMax: PEEK_BYTES },
    )) {
      const [, name = '', kind = ''] = text(row.key).split('\0')
      if (name !== queue?.name) {
        if (queue !== undefined) yield counted(queue)
        queue = {
          name,
          tally: new JobTally({ store, runtime }, name, { ...readOptions, limit }),
          isPart: false,
          isPaused: false,
        }
        previousKind = ''
      }
      if (kind !== previousKind) [rows, jobs] = [0, 0]
      previousKind = kind
      const isCounted = COUNTED_KINDS.some((each) => each === kind)
      if (jobs === limit || rows++ === (isCounted ? rowsFor(kind, limit) : SEEK_AFTER_ROWS)) {
        if (isCounted) queue.isPart = true
        next = partRange(name, kind as RowKind).to
        break
      }
      if (isCounted && (await queue.tally.add(row))) jobs++
      if (kind === 'halt') queue.isPaused = true
    }
    from = next
  }
  if (queue !== undefined) yield counted(queue)
}

/** The names of all queues that have rows. */
export async function* queueNames(
  store: KeyValueStore,
  options?: ReadOptions,
  after?: string,
): AsyncGenerator<string> {
  // Skip the internal queues of sagas, whose names begin with `+`.
  for await (const name of listNames(store, '+queue\0', options, after)) if (!name.startsWith('+')) yield name
}

/** Whether anything is stored for the queue. */
export async function hasRows(store: KeyValueStore, queue: string, options?: ReadOptions): Promise<boolean> {
  const range = prefixRange(utf8(`+queue\0${queue}\0`))
  for await (const _ of store.range(range, { ...options, limit: 1, valueBytesMax: 0 })) return true
  return false
}

/** The stored `perKey` limits of a queue, or undefined if it has none. */
export async function readPerKey(
  store: KeyValueStore,
  queue: string,
  options?: ReadOptions,
): Promise<PerKey | undefined> {
  const { concurrency, perSecond } = await readLimits({ store }, queue, options)
  return concurrency === undefined && perSecond === undefined ? undefined : { concurrency, perSecond }
}

/**
 * Creates a `QueueReader` for a queue whose options this process does not know. It limits how many rows are scanned to
 * find one job.
 */
const readerOf = (context: BlockContext, queue: string): QueueReader<unknown> => ({
  context,
  queue,
  keepMs: undefined,
  scannedRowsMax: SCANNED_ROWS_MAX,
  read: async (bytes) => JSON.parse(text(bytes)),
})

/** Lists one page of jobs, with bounded work. */
export const listJobPage = (
  context: BlockContext,
  queue: string,
  options: JobPageOptions,
): Promise<JobPage> => readJobPage(readerOf(context, queue), options)

/**
 * Returns a handle to a job, like `queue.get(id)`, but without the queue's options, and with a limit on the rows
 * scanned to find it.
 */
export const jobHandleOf = (context: BlockContext, queue: string, id: string): JobHandle =>
  new JobHandle(
    {
      ...readerOf(context, queue),
      awaitResult: (job, options) => awaitResult(readerOf(context, queue), job, options),
    },
    id,
  )

/** The state of a job, and whether it is a dead letter. Returns undefined if there is no such job. */
export async function readJob(
  context: BlockContext,
  queue: string,
  id: string,
  options?: CallOptions,
): Promise<(JobState & { readonly isDeadLetter: boolean }) | undefined> {
  const rows = await findJob(context, queue, id, options, SCANNED_ROWS_MAX)
  const state = await stateOf(readerOf(context, queue), id, rows, options)
  // A client that saw `done` would stop polling, and take the missing result for the handler's.
  if (state && (await isResultPending(readerOf(context, queue), id, rows, options)))
    return { ...state, state: 'running', isDeadLetter: false }
  return state && { ...state, isDeadLetter: rows.live === undefined && rows.dead !== undefined }
}

interface SampleLimits {
  readonly queuesMax: number
  /** Maximum number of rows to scan, for all queues together. */
  readonly rowsMax: number
  readonly perQueue: { readonly limit: number; readonly bytesMax: number }
}

/**
 * Counts the first jobs of each queue, up to a limit. It needs six reads per queue, but unlike `countQueues` its total
 * cost is bounded.
 */
export async function sampleQueues(
  context: BlockContext,
  { queuesMax, rowsMax, perQueue }: SampleLimits,
  options: ReadOptions,
): Promise<QueueSummary[]> {
  const names: string[] = []
  for await (const name of queueNames(context.store, options)) if (names.push(name) === queuesMax) break
  const budget = new RowBudget(rowsMax, names.length)
  return budget.map(names, perQueue.limit, async (name, limit) => {
    const counts = await countJobs(context, name, options, { ...perQueue, limit })
    budget.spend(counts.waiting + counts.delayed + counts.running + counts.failed)
    return { name, ...counts }
  })
}

const ACTIVITY_KEYS = 10

/**
 * Reads a queue's attempt statistics for the last hour, and the job keys with the largest backlog. Its cost is bounded.
 */
export async function readActivity(
  context: BlockContext,
  queue: string,
  options?: ReadOptions,
): Promise<RecentAttempts & { readonly backlogs: KeyBacklogs }> {
  checkResourceName('queue', queue)
  const [attempts, backlogs] = await Promise.all([
    readAttempts(context, queue, ACTIVITY_KEYS, options),
    readKeyBacklogs(context.store, queue, ACTIVITY_KEYS, options),
  ])
  return { ...attempts, backlogs }
}
