import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import type { CallOptions, Operation } from '../../ports/key-value/key-value-store.ts'
import { limits } from '../../ports/key-value/limits.ts'
import { keepsCommitOrder } from '../../ports/key-value/pipelining.ts'
import { type SqlTransaction, stagingOf } from '../../ports/key-value/sql-transaction.ts'
import { absent } from '../../ports/key-value/version.ts'
import { admit } from '../core/admission/admit.ts'
import type { CallKind } from '../core/admission/call-queue.ts'
import { commitInBurst } from '../core/admission/commit-in-burst.ts'
import { countThatFits, withoutRepeats } from '../core/rows/commit-size.ts'
import { joinAttempt } from '../transaction/attempt.ts'
import { Creations, commitsOf } from '../transaction/creations.ts'
import type { Tx } from '../transaction/tx.ts'
import { addDebounced } from './debounce.ts'
import type { JobSource } from './job-callback.ts'
import type { JobOptions } from './job-options.ts'
import type { JobContent, QueueRef } from './job-rows.ts'
import type { NewJob } from './new-jobs.ts'
import { duplicateCommits, findKeyOwner } from './unique-keys.ts'

const COMMITS_IN_FLIGHT = 16
/** Commits in flight together must fit into one request, so that they end together, and within the timeout of each. */
const BYTES_IN_FLIGHT = 256 << 10

export const addsTo = (queue: string): CallKind => ({
  name: `adds to the queue ${queue}`,
  advice: 'add the jobs together with addMany',
  requests: 1,
})

/** The jobs that were not added, each with the id of the job that has its key. */
export type Duplicates = ReadonlyMap<NewJob, string>

/**
 * Adds the jobs in as few commits as possible. Of several with the same key, only the first is added. In a burst each commit
 * waits behind earlier adds, unless the caller has passed `admit` already.
 */
export async function addJobs(
  ref: QueueRef,
  jobs: readonly NewJob[],
  call: CallOptions,
  { isAdmitted = false } = {},
): Promise<Duplicates> {
  const firsts = new Map<string, NewJob>()
  const repeats = new Map<NewJob, NewJob>()
  for (const job of jobs) {
    if (job.unused === undefined || job.always !== undefined) continue
    const first = firsts.get(text(job.unused.key))
    if (first === undefined) firsts.set(text(job.unused.key), job)
    else repeats.set(job, first)
  }
  const duplicates = new Map<NewJob, string>()
  let addedCount = 0
  const add = async (batch: readonly NewJob[]): Promise<void> => {
    const send = (options: CallOptions): Promise<void> => addBatch(ref, batch, duplicates, options)
    // Debounced adds pass admission once they have been combined.
    if (batch[0]!.always !== undefined) await addMerging(ref, batch, duplicates, call)
    else await (isAdmitted ? send(call) : admit(ref.context, addsTo(ref.queue), call, send))
    addedCount += batch.filter((job) => job.always !== undefined || !duplicates.has(job)).length
  }
  try {
    const batches = batchesOf(repeats.size === 0 ? jobs : jobs.filter((job) => !repeats.has(job)))
    // A commit with comparisons may have to be repeated, and later ones would overtake it.
    const isPipelined =
      keepsCommitOrder(ref.context.store) && jobs.every(({ unused }) => unused === undefined)
    if (!isPipelined) for (const batch of batches) await add(batch)
    else while (batches.length > 0) await allEnded(batches.splice(0, countToSend(batches)).map(add))
  } catch (error) {
    throw addedCount === 0 ? error : partlyAdded(error, addedCount, jobs.length)
  }
  for (const [job, first] of repeats) duplicates.set(job, duplicates.get(first) ?? first.id)
  return duplicates
}

function countToSend(batches: readonly (readonly NewJob[])[]): number {
  let sizeBytes = 0
  const end = batches.findIndex((batch, at) => {
    for (const { operations } of batch)
      for (const operation of operations) sizeBytes += operation.kind === 'put' ? operation.value.length : 0
    return at === COMMITS_IN_FLIGHT || (at > 0 && sizeBytes > BYTES_IN_FLIGHT)
  })
  return end === -1 ? batches.length : end
}

/** Waits for all commits. If some fail, an error with an unknown outcome takes precedence. */
async function allEnded(commits: readonly Promise<void>[]): Promise<void> {
  const errors = (await Promise.allSettled(commits)).flatMap((each) =>
    each.status === 'rejected' ? [each.reason] : [],
  )
  if (errors.length > 0) throw errors.find((error) => error?.outcome !== 'failed') ?? errors[0]
}

async function addBatch(
  ref: QueueRef,
  all: readonly NewJob[],
  duplicates: Map<NewJob, string>,
  call: CallOptions,
): Promise<void> {
  for (let batch = all; batch.length > 0; batch = batch.filter((job) => !duplicates.has(job))) {
    const keyed = batch.filter(({ unused }) => unused !== undefined)
    const comparisons = keyed.map(({ unused }) => unused!)
    const result = await commitInBurst(
      ref.context,
      addsTo(ref.queue),
      { comparisons, operations: operationsOf(batch) },
      call,
    )
    if (result.committed) return
    const refused = keyed.filter((_, at) => result.found[at] !== absent)
    const owners = await Promise.all(
      refused.map(({ id, stored }) => (stored.uniqueKey === undefined ? id : addToOwner(ref, stored, call))),
    )
    for (const [at, owner] of owners.entries()) if (owner !== undefined) duplicates.set(refused[at]!, owner)
  }
}

/** Passes a duplicate add to the job that has its unique key, and returns that job's id. Returns undefined if the key is free. */
async function addToOwner(ref: QueueRef, add: JobContent, call: CallOptions): Promise<string | undefined> {
  for (;;) {
    const owner = await findKeyOwner(ref, add.uniqueKey!, call)
    const [commit] = owner === undefined ? [] : duplicateCommits(ref, owner, add)
    if (commit === undefined || (await ref.context.store.commit(commit, call)).committed) return owner?.id
  }
}

async function addMerging(
  { context, queue }: QueueRef,
  batch: readonly NewJob[],
  duplicates: Map<NewJob, string>,
  call: CallOptions,
): Promise<void> {
  const job = batch[0]!
  const id = await addDebounced(context, queue, { ...job, unused: job.unused!, always: job.always! }, call)
  if (id !== job.id) duplicates.set(job, id)
}

/**
 * Wraps an error that occurred after some jobs were added. Its outcome becomes `unknown`, because `failed` would
 * promise that no job was added.
 */
function partlyAdded(error: unknown, addedCount: number, count: number): unknown {
  if (!(error instanceof DureError)) return error
  const { code, message, retryable, retryAfterMs } = error
  return new DureError(
    code,
    `at least ${addedCount} of ${count} jobs were added, and repeating the call adds them again unless they have idempotency keys; then it failed: ${message}`,
    { outcome: 'unknown', retryable, retryAfterMs, cause: error },
  )
}

/** A debounced job is a batch of its own, because it must read its key first. */
function batchesOf(jobs: readonly NewJob[]): (readonly NewJob[])[] {
  const batches: (readonly NewJob[])[] = []
  for (let at = 0; at < jobs.length; at += batches.at(-1)!.length) {
    const next = jobs.slice(at, at + limits.commitOperationsMax)
    const debounced = next.findIndex(({ always }) => always !== undefined)
    batches.push(
      next.slice(0, Math.min(countThatFits(next), debounced === -1 ? next.length : debounced || 1)),
    )
  }
  return batches
}

function operationsOf(jobs: readonly NewJob[]): Operation[] {
  const operations = jobs.flatMap((job) => job.operations)
  return operations.length === jobs.length ? operations : withoutRepeats(operations)
}

/** Like `tx.add`, but returns the job's id. The job joins the transaction before this returns. */
export async function addToAttempt<Data>(
  tx: Tx,
  source: JobSource<Data>,
  data: Data,
  options: JobOptions,
): Promise<{ readonly id: string }> {
  const attempt = joinAttempt(tx, source)
  attempt.countCreation(source.name, options)
  const creating = source.create(data, options)
  attempt.writeSet(Creations).add(creating)
  return { id: (await creating).id }
}

/** Adds the jobs inside the application's SQL transaction. */
export async function addJobsInSql(
  ref: QueueRef,
  jobs: readonly NewJob[],
  options: CallOptions & { readonly tx: SqlTransaction },
): Promise<void> {
  const staging = stagingOf(ref.context.store)
  if (staging.stage === undefined) return void (await addJobs(ref, jobs, options))
  for (const unread of batchesOf(jobs)) {
    const batch = await Promise.all(unread.map((job) => forTransaction(ref, job)))
    // A job that may be a duplicate is a commit of its own, so that only that job is skipped.
    const commits = batch.some(({ unused }) => unused !== undefined)
      ? batch.flatMap(commitsOf)
      : [{ operations: operationsOf(batch) }]
    await staging.stage({ commits }, options)
  }
}

/**
 * Prepares an add inside a transaction, whose commit only compares rows. It frees the unique key of an expired job, and finds
 * the job that a duplicate must reach.
 */
export async function forTransaction(ref: QueueRef, job: NewJob): Promise<NewJob> {
  const { stored } = job
  const owner = stored.uniqueKey === undefined ? undefined : await findKeyOwner(ref, stored.uniqueKey)
  return owner === undefined ? job : { ...job, ifExists: duplicateCommits(ref, owner, stored) }
}
