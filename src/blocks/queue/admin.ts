import { internal } from '../../foundation/internal.ts'
import type { CallOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { joinAttempt } from '../transaction/attempt.ts'
import { Creations } from '../transaction/creations.ts'
import type { Tx } from '../transaction/tx.ts'
import { decodeLetter, pagesOf } from './dead-letter/dead-letter-rows.ts'
import { resolveDeadLetter, resolveInOrder } from './dead-letter/resolve-dead-letters.ts'
import { findJob } from './find-job.ts'
import { rowKey } from './job-rows.ts'
import { addJobs, type JobOptions } from './new-jobs.ts'
import type { Queue } from './queue.ts'

/** Like `queue.addMany`, but each job has its own options. */
export async function addEach(
  context: BlockContext,
  queue: Queue<unknown>,
  all: readonly { readonly data: unknown; readonly options: Omit<JobOptions, 'debounce'> }[],
  call: CallOptions,
): Promise<{ readonly id: string; readonly isDuplicate: boolean }[]> {
  const { create } = queue[internal]
  const jobs = await Promise.all(all.map(({ data, options }) => create(data, options)))
  const duplicates = await addJobs(context, jobs, call)
  return jobs.map((job) => ({ id: job.id, isDuplicate: duplicates.has(job) }))
}

/**
 * Like `tx.add`, but returns the job's id. Returns undefined for a debounced job, which may be merged into an existing
 * job.
 */
export async function addInTransaction(
  tx: Tx,
  queue: Queue<unknown>,
  data: unknown,
  options: JobOptions,
): Promise<string | undefined> {
  const source = queue[internal]
  const creations = joinAttempt(tx, source).writeSet(Creations)
  const creating = source.create(data, options)
  creations.add(creating)
  const { id } = await creating
  return options.debounce === undefined ? id : undefined
}

/** Deletes a dead letter by its id. Returns false if the job is not a dead letter. */
export async function discardDeadLetter(
  context: BlockContext,
  queue: string,
  id: string,
  options?: CallOptions,
): Promise<boolean> {
  const key = rowKey(queue, 'dead', id)
  const { value, version } = await context.store.get(key, options)
  return value !== undefined && resolveDeadLetter(context, queue, { key, value, version }, 'discard', options)
}

/** Replays the dead letters with these ids, or else all of `key` or the queue, in order. Returns the ids that it replayed. */
export async function replaySelected(
  context: BlockContext,
  queue: string,
  { ids, key }: { readonly ids: readonly string[] | undefined; readonly key: string | undefined },
  call: CallOptions,
): Promise<Set<string>> {
  async function* pages(): AsyncGenerator<StoredRow[]> {
    for (const id of new Set(ids)) {
      // `findJob` may scan the queue for an unknown id.
      if (!(await context.store.get(rowKey(queue, 'dead', id), call)).exists) continue
      const { live, dead } = await findJob(context, queue, id, call)
      if (live === undefined && dead !== undefined) yield [dead]
    }
    if (ids !== undefined) return
    for await (const page of pagesOf(context, queue, {}, call))
      yield page.filter((row) => key === undefined || decodeLetter(row).metadata.group === key)
  }
  const replayed = new Set<string>()
  const onResolved = (row: StoredRow): void => void replayed.add(decodeLetter(row).metadata.id)
  await resolveInOrder({ context, queue, action: 'replay', call, onResolved }, pages())
  return replayed
}
