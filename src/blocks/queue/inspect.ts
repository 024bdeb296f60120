import { utf8 } from '../../foundation/bytes.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import { countRange } from '../../ports/key-value/count-rows.ts'
import type { CallOptions, KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import type { BlockContext } from '../core/block-context.ts'
import { listNames } from '../core/rows/list-names.ts'
import { countOverdueSchedules, type OverdueSchedules } from '../schedule/stored/overdue-schedules.ts'
import { type KeyBacklogs, readKeyBacklogs } from './activity/key-backlogs.ts'
import {
  type ActivitySummary,
  type Latency,
  type RecentAttempts,
  readAttempts,
} from './activity/read-attempts.ts'
import { awaitResult } from './handle/await-result.ts'
import { findReportedJob } from './handle/find-reported-job.ts'
import { JobHandle } from './handle/job-handle.ts'
import { isResultPending, type JobState, type QueueReader, stateOf } from './handle/job-state.ts'
import { type JobPage, type JobPageOptions, readJobPage } from './handle/list-jobs.ts'
import { countRecords, type EndedJobCounts } from './history/read-records.ts'
import { countDeadLetters, countJobs, type JobCounts } from './job-counts.ts'
import { readJobData } from './job-data.ts'
import { partRange } from './job-rows.ts'
import { type PerKey, readLimits } from './keys/key-limits.ts'
import { storedKey } from './keys/long-keys.ts'
import { readQueues } from './read-queues.ts'
import { scheduledQueue } from './scheduled-queue.ts'

export type { ActivitySummary, Latency, PerKey }

export interface QueueSummary extends JobCounts {
  readonly name: string
}

/** Counts the jobs of each queue, in name order. `after` skips the names up to this one. */
export const countQueues = (
  context: BlockContext,
  options?: ReadOptions,
  after?: string,
): AsyncGenerator<QueueSummary> =>
  readQueues(context.store, { ...options, after }, async (name, store) => ({
    name,
    ...(await countJobs({ ...context, store }, name, options)),
  }))

export const countQueue = async (
  context: BlockContext,
  name: string,
  options?: ReadOptions,
): Promise<QueueSummary> => ({
  name,
  ...(await countJobs(context, name, options)),
})

/** Counts the ended jobs in a queue's history. All counts are 0 if it keeps none. */
export const countHistory = (
  context: BlockContext,
  queue: string,
  options?: ReadOptions,
): Promise<EndedJobCounts> => countRecords({ context, queue }, options)

/** Counts only the dead letters of each queue, which is cheap however long its backlog is. */
export const countFailedJobs = (
  store: KeyValueStore,
  options: ReadOptions,
): AsyncGenerator<Pick<QueueSummary, 'name' | 'failed'>> =>
  readQueues(store, options, async (name, own) => ({
    name,
    failed: await countDeadLetters(own, name, options),
  }))

/** Counts the stored schedules of each queue. */
export const countStoredSchedules = (
  store: KeyValueStore,
  options: ReadOptions,
): AsyncGenerator<{ readonly name: string; readonly count: number }> =>
  readQueues(store, options, async (name, own) => ({
    name,
    count: await countRange(own, partRange(name, 'cron'), options),
  }))

/** Counts the overdue stored schedules of each queue. */
export const checkStoredSchedules = (
  context: BlockContext,
  options: ReadOptions,
): AsyncGenerator<OverdueSchedules & { readonly name: string }> =>
  readQueues(context.store, options, async (name, store) => ({
    name,
    ...(await countOverdueSchedules(
      store,
      scheduledQueue(context, name),
      context.runtime.clock.wallMs(),
      options,
    )),
  }))

/** The names of all queues that have rows, which includes those that have only a worker. */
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

/** Creates a `QueueReader` for a queue whose options this process does not know. */
const readerOf = (context: BlockContext, queue: string): QueueReader<unknown> => ({
  context,
  queue,
  keepMs: undefined,
  read: (bytes) => readJobData(queue, bytes),
})

/** Lists one page of jobs, with bounded work. */
export const listJobPage = (
  context: BlockContext,
  queue: string,
  options: JobPageOptions,
): Promise<JobPage> => readJobPage(readerOf(context, queue), options)

/** Returns a handle to a job, like `queue.get(id)`, but without the queue's options. */
export const jobHandleOf = (context: BlockContext, queue: string, id: string): JobHandle =>
  new JobHandle(
    {
      ...readerOf(context, queue),
      awaitResult: (job, options) => awaitResult(readerOf(context, queue), job, options),
    },
    storedKey(id),
  )

/** The state of a job, and whether it is a dead letter. Returns undefined if there is no such job. */
export async function readJob(
  context: BlockContext,
  queue: string,
  givenId: string,
  options?: CallOptions,
): Promise<(JobState & { readonly isDeadLetter: boolean }) | undefined> {
  const id = storedKey(givenId)
  const rows = await findReportedJob({ context, queue }, id, options)
  const state = await stateOf(readerOf(context, queue), id, rows, options)
  // A client that saw `done` would stop polling, and take the missing result for the handler's.
  if (state && (await isResultPending(readerOf(context, queue), id, rows, options)))
    return { ...state, state: 'running', isDeadLetter: false }
  return state && { ...state, isDeadLetter: rows.live === undefined && rows.dead !== undefined }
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
