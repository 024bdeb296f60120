import type { AwaitOptions } from '../core/rows/await-row.ts'
import type { Duplicates } from './add-jobs.ts'
import type { QueueAccess } from './handle/job-handle.ts'
import { identityOf } from './job-id.ts'
import type { NewJob } from './new-jobs.ts'

/** A job that was added. */
export interface AddedJob<Result> {
  readonly id: string
  /** True if no job was added, because another has the same unique, idempotency or debounce key. `id` then names that job. */
  readonly isDuplicate: boolean
  /**
   * Waits for the handler's return value, which is kept for the queue's `keepMs`.
   * Rejects with `not-acquired` after `waitMs`, whose `cause` is the last error of a job that is being retried, with `job-failed` and the last error if the job failed permanently, and with
   * `job-cancelled` or `job-expired`.
   */
  result(options?: AwaitOptions): Promise<Result>
}

const omitted = (): void => {}

export function addedJob<Result>(
  { awaitResult }: Pick<QueueAccess<unknown, Result>, 'awaitResult'>,
  added: NewJob,
  duplicates?: Duplicates,
): AddedJob<Result> {
  const isDuplicate = duplicates?.has(added) ?? false
  const id = duplicates?.get(added) ?? added.id
  const identity = added.stored.isOnce && !isDuplicate ? identityOf(added.stored) : undefined
  const job = { id, isAdded: true, identity }
  const result = (options?: AwaitOptions): Promise<Result> => awaitResult(job, options)
  // A handler may return the added job, which is then stored without this method.
  result.toJSON = omitted
  return { id, isDuplicate, result }
}
