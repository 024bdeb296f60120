import { text, utf8 } from '../../../foundation/bytes.ts'
import { checkOptions } from '../../../foundation/check-names.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import { offerRevocationsOf } from '../../../ports/key-value/job-offers.ts'
import type { CallOptions, Operation, StoredRow } from '../../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../../ports/key-value/limits.ts'
import { callNames } from '../../../ports/key-value/names.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import { backoffTimers, pause } from '../../core/block-context.ts'
import { countThatFits, withoutRepeats } from '../../core/rows/commit-size.ts'
import { readPages } from '../../core/rows/read-pages.ts'
import { AHEAD_WAIT_MS_MAX, SurplusClaims } from '../ahead-claims.ts'
import { debounceKey } from '../debounce.ts'
import { findJob } from '../find-job.ts'
import { countJobs } from '../job-counts.ts'
import {
  decodeJobOrError,
  kindOf,
  LABEL_BYTES_MAX,
  partRange,
  positionOf,
  type QueueRef,
  queuePrefix,
  withoutLabel,
} from '../job-rows.ts'
import { Section } from '../keys/group-rows.ts'
import { wholeQueue } from '../option-advice.ts'
import { pagedCounter, withPages } from '../pages/write-pages.ts'
import { clearInBulk } from './clear-in-bulk.ts'
import { cancellationOf, type Ending } from './end-job.ts'
import { pagesOfKeys } from './list-jobs.ts'

const REASON = 'the queue was cleared'
/** Jobs are read again in batches of this size, to bound the memory for their data. */
const JOBS_PER_READ = 60
/** One page is cancelled in concurrent commits, which a store can flush together. */
const PAGE = { limit: 1_000, valueBytesMax: 1_024 } as const

/** Cancels the waiting and delayed jobs, and returns their number. */
export async function clearQueue(target: QueueRef, options?: CallOptions): Promise<number> {
  const advice = 'select jobs with queue.list(), and cancel each with queue.get(id).cancel()'
  checkOptions('queue.clear', options, callNames, wholeQueue('queue.clear', advice))
  await offerRevocationsOf(target.context.store).revokeOffer?.(queuePrefix(target.queue), options)
  const hadSurplus = await hasSurplusClaims(target, options)
  const count = await clearOnce(target, options)
  if (!hadSurplus && !(await hasSurplusClaims(target, options))) return count
  // A job that was claimed ahead may be running, so it was left alone. After this time it has started, or is back in the queue.
  await pause(backoffTimers(target.context.runtime), 2 * AHEAD_WAIT_MS_MAX)
  return count + (await clearOnce(target, options))
}

async function hasSurplusClaims({ context, queue }: QueueRef, options?: CallOptions): Promise<boolean> {
  const surplus = new SurplusClaims()
  const labels = { ...options, valueBytesMax: LABEL_BYTES_MAX }
  for await (const row of context.store.range(partRange(queue, 'run'), labels))
    if (surplus.includes(withoutLabel(row).holder)) return true
  return false
}

async function clearOnce(target: QueueRef, options?: CallOptions): Promise<number> {
  let count = await clearInBulk(target, REASON, options)
  for (const kind of ['job', 'group', 'run'] as const) {
    for await (const page of readPages(target.context.store, partRange(target.queue, kind), {
      ...options,
      ...PAGE,
    })) {
      const jobs = page.filter(({ key }) => positionOf(key) !== undefined)
      const isWhole = ({ value }: StoredRow): boolean => value.length < PAGE.valueBytesMax
      const { cancelled, refused } = await cancelRows(target, jobs.filter(isWhole), options)
      const keys = [...refused, ...jobs.filter((row) => !isWhole(row)).map(({ key }) => key)]
      count += cancelled
      for (let at = 0; at < keys.length; at += JOBS_PER_READ)
        count += await cancelAll(target, keys.slice(at, at + JOBS_PER_READ), options)
    }
  }
  // Workers move a debounced job from row to row while it waits, so the pass above may have missed it.
  for await (const page of pagesOfKeys(
    target.context,
    prefixRange(debounceKey(target.queue, '', 'next')),
    options,
  ))
    for (const key of page) count += await cancelDebounced(target, key, options)
  return count
}

/**
 * Cancels the waiting job of a debounce key, unless that job starts first. `key` is the row that holds the job's id.
 * Returns the number of jobs cancelled: 0 or 1.
 */
async function cancelDebounced(target: QueueRef, key: Uint8Array, options?: CallOptions): Promise<number> {
  const { context, queue } = target
  const { value, version } = await context.store.get(key, options)
  if (value === undefined) return 0
  do {
    const { live } = await findJob(context, queue, text(value), options)
    if (live === undefined || isMalformed(live)) return 0
    if ((await cancelAll(target, [live.key], options)) > 0) return 1
  } while ((await context.store.get(key, options)).version === version)
  return 0
}

/** Whether a row cannot be decoded as a job. Such a row is not cancelled, because a worker will dead-letter it. */
const isMalformed = (row: StoredRow): boolean =>
  decodeJobOrError(kindOf(row.key) === 'run' ? withoutLabel(row).row : row) instanceof Error

/** Reads and cancels the jobs in these rows, again after each conflict. */
async function cancelAll(
  target: QueueRef,
  all: readonly Uint8Array[],
  options?: CallOptions,
): Promise<number> {
  let count = 0
  for (let keys = all; keys.length > 0;) {
    const stored = await getMany(target.context.store, keys, options)
    const rows = stored.flatMap(({ value, version }, at) =>
      value ? [{ key: keys[at]!, value, version }] : [],
    )
    const { cancelled, refused } = await cancelRows(target, rows, options)
    count += cancelled
    keys = refused
  }
  return count
}

/** Tries once to cancel each job that is not running. `refused` has the keys of the rows whose commit had a conflict. */
async function cancelRows(
  target: QueueRef,
  rows: readonly StoredRow[],
  options?: CallOptions,
): Promise<{ readonly cancelled: number; readonly refused: readonly Uint8Array[] }> {
  const endings: Ending[] = []
  // A debounced or claimed job needs reads of its own, which may be large.
  for (let at = 0; at < rows.length; at += JOBS_PER_READ) {
    const some = rows.slice(at, at + JOBS_PER_READ).filter((row) => !isMalformed(row))
    const found = some.map((live) => cancellationOf(target, { live }, REASON, options))
    endings.push(...(await Promise.all(found)).filter(({ isRunning }) => !isRunning))
  }
  const batches: (readonly Ending[])[] = []
  for (let at = 0; at < endings.length; at += batches.at(-1)!.length)
    batches.push(firstBatchOf(endings.slice(at, at + limits.commitOperationsMax)))
  const refused: Uint8Array[] = []
  const commits = batches.map(async (batch) => {
    const comparisons = batch.flatMap((ending) => ending.comparisons)
    const operations = withPages(withoutRepeats(batch.flatMap((ending) => ending.operations)))
    if (!(await target.context.store.commit({ comparisons, operations }, options)).committed)
      refused.push(...batch.map((ending) => ending.comparisons[0]!.key))
  })
  // After an error, the caller must not find commits still in flight.
  await Promise.allSettled(commits)
  await Promise.all(commits)
  return { cancelled: endings.length - refused.length, refused }
}

/**
 * Returns the longest prefix of these job cancellations that can share one commit. Two jobs with the same debounce key
 * need separate commits, because the rows to delete for each depend on whether the other still exists.
 */
function firstBatchOf(endings: readonly Ending[]): readonly Ending[] {
  const fitting = endings.slice(0, countThatFits(endings, 0, pagedCounter()))
  const compared = new Set<string>()
  const end = fitting.findIndex(
    ({ comparisons }) =>
      comparisons.some(({ key }) => compared.size === compared.add(text(key)).size) ||
      compared.size > limits.commitOperationsMax,
  )
  return end === -1 ? fitting : fitting.slice(0, end)
}

const isSlotOfJob = (key: Uint8Array): boolean => new RegExp(`\0${Section.slots}\0\\d+$`).test(text(key))

/**
 * Deletes all rows of an empty queue, including its dead letters, results and limits. Each commit checks that the queue
 * still has no jobs, so that a job added meanwhile keeps the rows that it needs.
 */
export async function removeQueue({ context, queue }: QueueRef, options?: CallOptions): Promise<void> {
  const advice = 'to remove one job, call queue.get(id).cancel()'
  checkOptions('queue.remove', options, callNames, wholeQueue('queue.remove', advice))
  const refuse = async (): Promise<never> => {
    const { waiting, delayed, running } = await countJobs(context, queue, options)
    return refuseArgument(
      `the queue ${queue} cannot be removed while it has jobs (${waiting} waiting, ${delayed} delayed, ${running} running)`,
      'stop its producers, call clear(), which also removes expired jobs, and wait for the running jobs',
    )
  }
  // The `group` range holds keyed jobs, their concurrency slots, and one state row per job key. The rows that are
  // not jobs are deleted first, because the later commits require this range to be empty.
  const leftovers: Uint8Array[] = []
  for await (const page of pagesOfKeys(context, partRange(queue, 'group'), options)) {
    if (page.some((key) => isSlotOfJob(key) || positionOf(key) !== undefined)) await refuse()
    leftovers.push(...page)
  }
  const remove = async (
    keys: readonly Uint8Array[],
    emptyKinds: readonly ('job' | 'run' | 'group')[],
  ): Promise<void> => {
    const ranges = emptyKinds.map((kind) => ({ ...partRange(queue, kind), rows: [] }))
    for (let at = 0; at < keys.length; at += limits.commitOperationsMax / 2) {
      const operations = keys
        .slice(at, at + limits.commitOperationsMax / 2)
        .map((key): Operation => ({ kind: 'delete', key }))
      if (!(await context.store.commit({ ranges, operations }, options)).committed) await refuse()
    }
  }
  await remove(leftovers, ['job', 'run'])
  // Delete all other rows except the `callback` rows, which hold job outcomes that sagas still have to collect, and
  // the `consumer` rows, which their workers delete.
  for await (const page of pagesOfKeys(context, prefixRange(utf8(`+queue\0${queue}\0`)), options))
    await remove(
      page.filter((key) => kindOf(key) !== 'callback' && kindOf(key) !== 'consumer'),
      ['job', 'run', 'group'],
    )
}
