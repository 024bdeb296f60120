import { utf8 } from '../../foundation/bytes.ts'
import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import type { CallOptions, Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { type SqlTransaction, stagingOf } from '../../ports/key-value/sql-transaction.ts'
import { absent } from '../../ports/key-value/version.ts'
import { currentTraceParent } from '../../tracing/trace-parent.ts'
import type { BlockContext, BlockRuntime } from '../core/block-context.ts'
import { commitOf } from '../transaction/creations.ts'
import { countThatFits } from './commit-size.ts'
import {
  DATA_BYTES_MAX,
  encodeJob,
  type Holder,
  jobKey,
  PRIORITY_MAX,
  rowKey,
  type StoredJob,
} from './job-rows.ts'

export interface JobOptions {
  /** Delays the first attempt by this many milliseconds. */
  readonly delayMs?: number
  /** An integer from -9 to 9 (default 0). Jobs of a higher priority are claimed first. */
  readonly priority?: number
  /** Deduplicates jobs: adding a job with the same key has no effect until a day after the first one has finished. */
  readonly idempotencyKey?: string
}

export const jobNames: Names<JobOptions> = { delayMs: true, priority: true, idempotencyKey: true }

/** The operations and the precondition of a commit that adds a job. */
export interface NewJob {
  readonly id: string
  readonly operations: readonly Operation[]
  /** Holds if no other job has the same idempotency key. */
  readonly unused: Comparison | undefined
  /** The job as it will be stored. */
  readonly stored: Omit<StoredJob, 'version'>
}

/**
 * Validates the options and builds the rows of a job. With `by`, the job is added as already claimed by that worker.
 */
export function newJob(
  runtime: BlockRuntime,
  queue: string,
  { data, order, by }: { readonly data: Uint8Array; readonly order: number; readonly by?: Holder },
  options: JobOptions,
): NewJob {
  const { delayMs = 0, priority = 0, idempotencyKey } = options
  // A string would be concatenated to the time, and the job would never become due.
  if (!(Number.isFinite(delayMs) && delayMs >= 0 && delayMs <= limits.ttlMsMax)) {
    refuseArgument(
      `delayMs is ${described(delayMs)}`,
      `use a number of milliseconds from 0 to ${limits.ttlMsMax}`,
    )
  }
  if (!(Number.isInteger(priority) && Math.abs(priority) <= PRIORITY_MAX)) {
    refuseArgument(
      `priority is ${described(priority)}`,
      `use an integer from -${PRIORITY_MAX} to ${PRIORITY_MAX}`,
    )
  }
  if (data.length > DATA_BYTES_MAX) {
    refuseArgument(
      `the data of the job has ${data.length} bytes`,
      `at most ${DATA_BYTES_MAX} are accepted: store it elsewhere, and add its key`,
    )
  }
  const isOnce = idempotencyKey !== undefined
  const id = isOnce ? checkKey(idempotencyKey) : runtime.random.id().toString(36)
  const addedAt = Math.ceil(runtime.clock.wallMs())
  const dueAt = addedAt + delayMs
  const key = jobKey(queue, { id, priority, dueAt, order })
  const trace = currentTraceParent()
  const metadata = {
    ...{ id, addedAt, begun: by === undefined ? 0 : 1 },
    ...(isOnce && { isOnce }),
    ...(by && { by }),
    ...(trace && { trace }),
  }
  const stored = { ...metadata, key, priority, dueAt, data }
  const put: Operation = { kind: 'put', key, value: encodeJob(metadata, data) }
  if (!isOnce) return { id, operations: [put], unused: undefined, stored }
  const used = rowKey(queue, 'used', id)
  return {
    id,
    operations: [put, { kind: 'put', key: used, value: utf8('{}') }],
    unused: { key: used, version: absent },
    stored,
  }
}

/** Adds the jobs in as few commits as possible, and returns those that were duplicates. */
export async function addJobs(
  { store }: BlockContext,
  jobs: readonly NewJob[],
  options: CallOptions,
): Promise<ReadonlySet<NewJob>> {
  const duplicates = new Set<NewJob>()
  const ids = new Set<string>()
  for (const job of jobs) {
    if (ids.has(job.id)) duplicates.add(job)
    ids.add(job.id)
  }
  let remaining = jobs.filter((job) => !duplicates.has(job))
  while (remaining.length > 0) {
    const batch = remaining.slice(0, countThatFits(remaining))
    const keyed = batch.filter(({ unused }) => unused !== undefined)
    const comparisons = keyed.map(({ unused }) => unused!)
    const operations = batch.flatMap((job) => job.operations)
    const result = await store.commit({ comparisons, operations }, options)
    if (result.committed) remaining = remaining.slice(batch.length)
    else {
      for (const [at, job] of keyed.entries()) if (result.found[at] !== absent) duplicates.add(job)
      remaining = remaining.filter((job) => !duplicates.has(job))
    }
  }
  return duplicates
}

/** Adds the jobs inside the application's SQL transaction. */
export async function addJobsInSql(
  context: BlockContext,
  jobs: readonly NewJob[],
  options: CallOptions & { readonly tx: SqlTransaction },
): Promise<void> {
  const staging = stagingOf(context.store)
  if (staging.stage === undefined) return void (await addJobs(context, jobs, options))
  for (let remaining = jobs; remaining.length > 0; ) {
    const batch = remaining.slice(0, countThatFits(remaining))
    // A job with an idempotency key is a commit of its own, so that a duplicate skips only that job.
    const commits = batch.some(({ unused }) => unused !== undefined)
      ? batch.map(commitOf)
      : [{ operations: batch.flatMap(({ operations }) => operations) }]
    await staging.stage({ commits }, options)
    remaining = remaining.slice(batch.length)
  }
}

function checkKey(key: string): string {
  const isKey = typeof key === 'string' && key !== '' && !key.includes('\0') && key.isWellFormed()
  if (isKey && key.length <= limits.idempotencyKeyCharactersMax) return key
  return refuseArgument(
    `the idempotency key is ${described(key)}`,
    `use a string of 1 to ${limits.idempotencyKeyCharactersMax} characters`,
  )
}
