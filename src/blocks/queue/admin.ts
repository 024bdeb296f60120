import { text } from '../../foundation/bytes.ts'
import type { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import type { CallOptions, StoredRow } from '../../ports/key-value/key-value-store.ts'
import type { BlockContext } from '../core/block-context.ts'
import { COUNT_MAX, JOB_NAME_CHARACTERS_MAX } from '../core/job-settings.ts'
import type { Tx } from '../transaction/tx.ts'
import { addJobs, addToAttempt } from './add-jobs.ts'
import { decodeLetter, pagesOf } from './dead-letter/dead-letter-rows.ts'
import {
  type DiscardManyOptions,
  olderThan,
  resolveDeadLetter,
  resolveInOrder,
} from './dead-letter/resolve-dead-letters.ts'
import { findDeadLetter, findJob } from './find-job.ts'
import type { JobOptions } from './job-options.ts'
import { KEY_CHARACTERS_MAX, storedKey } from './keys/long-keys.ts'
import type { Queue } from './queue.ts'

/** The bounds of a job's options, which the HTTP API documents. */
export const jobLimits = {
  attemptsMax: COUNT_MAX,
  nameCharactersMax: JOB_NAME_CHARACTERS_MAX,
  keyCharactersMax: KEY_CHARACTERS_MAX,
} as const

/** Like `queue.addMany`, but each job has its own options. */
export async function addEach(
  context: BlockContext,
  queue: Queue<unknown>,
  all: readonly { readonly data: unknown; readonly options: Omit<JobOptions, 'debounce'> }[],
  call: CallOptions,
): Promise<{ readonly id: string; readonly isDuplicate: boolean }[]> {
  const { create } = queue[internal]
  const jobs = await Promise.all(all.map(({ data, options }) => create(data, options)))
  const duplicates = await addJobs({ context, queue: queue.name }, jobs, call)
  return jobs.map((job) => ({ id: duplicates.get(job) ?? job.id, isDuplicate: duplicates.has(job) }))
}

/**
 * Like `tx.add`, but returns the job's id. Returns undefined for a debounced or unique job, for which an existing job
 * may be used instead.
 */
export async function addInTransaction(
  tx: Tx,
  queue: Queue<unknown>,
  data: unknown,
  options: JobOptions,
): Promise<string | undefined> {
  const { id } = await addToAttempt(tx, queue[internal], data, options)
  return options.debounce === undefined && options.uniqueKey === undefined ? id : undefined
}

export { olderThan }

/** Deletes a dead letter by its id. Returns false if the job is not a dead letter, or is younger than `olderThanMs`. */
export async function discardDeadLetter(
  context: BlockContext,
  queue: string,
  id: string,
  { keepKeys, olderThanMs, ...call }: DiscardManyOptions = {},
): Promise<boolean> {
  const isSelected = olderThan(context, olderThanMs)
  const row = await findDeadLetter(context, queue, storedKey(id), call)
  if (row === undefined || !isSelected(decodeLetter(row).metadata.failedAt)) return false
  return resolveDeadLetter(context, queue, row, 'discard', { ...call, keepKeys })
}

interface Selection {
  readonly ids?: readonly string[] | undefined
  /** False if `ids` come from a listing, and not from the user. */
  readonly isNamed?: boolean
  readonly key?: string | undefined
  readonly name?: string | undefined
}

/**
 * Replays the dead letters with these ids, or else all, in order, if they match `key` and `name`. Returns the ids that it
 * replayed, and the error of each dead letter that it had to leave.
 */
export async function replaySelected(
  context: BlockContext,
  queue: string,
  { ids, isNamed = ids !== undefined, key, name }: Selection,
  call: CallOptions,
): Promise<{ readonly replayed: Set<string>; readonly refused: Map<string, DureError> }> {
  /** The ids under which dead letters were selected, which may be displaced ids or long idempotency keys. */
  const selected = new Map<string, string>()
  const matches = (row: StoredRow): boolean => {
    const { metadata } = decodeLetter(row)
    return (key === undefined || metadata.group === key) && (name === undefined || metadata.name === name)
  }
  async function* pages(): AsyncGenerator<StoredRow[]> {
    for (const id of new Set(ids)) {
      // `findJob` may scan the queue for an unknown id.
      if ((await findDeadLetter(context, queue, storedKey(id), call)) === undefined) continue
      const { live, dead } = await findJob(context, queue, storedKey(id), call)
      if (live !== undefined || dead === undefined || !matches(dead)) continue
      selected.set(dead.version + text(dead.key), id)
      yield [dead]
    }
    if (ids !== undefined) return
    for await (const page of pagesOf(context, queue, {}, call)) yield page.filter(matches)
  }
  const replayed = new Set<string>()
  const refused = new Map<string, DureError>()
  const idOf = (row: StoredRow): string =>
    selected.get(row.version + text(row.key)) ?? decodeLetter(row).metadata.id
  const onResolved = (row: StoredRow): void => void replayed.add(idOf(row))
  const onRefused = (error: DureError, row: StoredRow): void => void refused.set(idOf(row), error)
  await resolveInOrder({ context, queue, action: 'replay', call, isNamed, onResolved, onRefused }, pages())
  return { replayed, refused }
}
