import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { CallOptions, Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import type { StagedCommit } from '../../ports/key-value/sql-transaction.ts'
import { withoutRepeats } from '../core/rows/commit-size.ts'
import { findJob } from './find-job.ts'
import { enqueue, putLocator, putUnique, withdraw } from './job-moves.ts'
import { completionOperations, expiredOutcome } from './job-outcome.ts'
import {
  decodeJobOrError,
  decodeMetadata,
  encodeJob,
  isDue,
  isExpired,
  type JobContent,
  kindOf,
  type QueueRef,
  rowKey,
  type StoredJob,
} from './job-rows.ts'

// The row of a unique key has the id of its job. After a newline, it may have the latest add that arrived while that job ran or
// was snoozed: a line with its position, and the value of its row. `add_job` of PostgreSQL writes this format too.

const NEWLINE = 0x0a

/** The pending job that has a unique key. */
export interface KeyOwner {
  readonly id: string
  readonly keyRow: Comparison
  readonly jobRow: Comparison
  /** Whether its first attempt has been claimed. */
  readonly hasStarted: boolean
  /** The job, if it waits for a retry. */
  readonly retry?: StoredJob | undefined
}

/** Returns undefined if the key is free. It frees a key whose job has expired or no longer exists. */
export async function findKeyOwner(
  ref: QueueRef,
  uniqueKey: string,
  call?: CallOptions,
): Promise<KeyOwner | undefined> {
  const { context, queue } = ref
  const { store, runtime } = context
  const key = rowKey(queue, 'unique', uniqueKey)
  for (;;) {
    const { value, version } = await store.get(key, call)
    if (value === undefined) return undefined
    const id = text(splitLine(value)[0])
    const keyRow = { key, version }
    const { live, checkpoint } = await findJob(context, queue, id, call)
    if (live === undefined) {
      await store.commit({ comparisons: [keyRow], operations: [{ kind: 'delete', key }] }, call)
      continue
    }
    const jobRow = { key: live.key, version: live.version }
    if (kindOf(live.key) === 'run') return { id, keyRow, jobRow, hasStarted: true }
    const job = decodeJobOrError(live)
    if (job instanceof Error) return { id, keyRow, jobRow, hasStarted: false }
    if (!isExpired(job, runtime.clock.wallMs())) {
      // A snooze uses no attempt, but is a run.
      const hasStarted = job.begun > 0 || Boolean(job.uncounted)
      return { id, keyRow, jobRow, hasStarted, retry: job.failedAt === undefined ? undefined : job }
    }
    const ended = { ...job, progress: checkpoint?.value, slot: undefined }
    const operations = withoutRepeats([
      ...completionOperations(ref, ended, expiredOutcome()),
      ...withdraw(runtime, queue, job),
    ])
    await store.commit({ comparisons: [jobRow], operations }, call)
  }
}

/**
 * Returns the commits by which a duplicate add reaches the job that has its key. The first one suffices unless it is refused. A caller
 * that cannot read again then applies the next, which leaves the add to the job's worker.
 */
export function duplicateCommits(ref: QueueRef, owner: KeyOwner, add: JobContent): StagedCommit[] {
  // An add meets its own job if its commit was repeated.
  if (!owner.hasStarted || owner.id === add.id) return []
  const { id, keyRow, jobRow, retry } = owner
  const head = utf8(`${id}\n${add.priority} ${add.dueAt} ${add.order}\n`)
  const value = concatBytes([head, encodeJob(add, add.data)])
  const remember: Operation[] = [{ kind: 'put', key: keyRow.key, value }]
  return [
    { comparisons: [jobRow], operations: retry === undefined ? remember : replacement(ref, retry, add) },
    { comparisons: [keyRow], operations: remember },
  ]
}

/** Returns the add that the row of a unique key remembers, if any. */
export function rememberedAdd({ key, version }: Comparison, value: Uint8Array): JobContent | undefined {
  const [position, row] = splitLine(splitLine(value)[1])
  if (row.length === 0) return undefined
  const [priority = 0, dueAt = 0, order] = text(position).split(' ').map(Number)
  const { metadata, data } = decodeMetadata({ key, version, value: row })
  return { ...metadata, priority, dueAt, order, data }
}

/**
 * The writes that turn a job into that of a later add. It keeps its id, and its slot unless the add would not take that now.
 * With the slot it keeps the time of its first failure, or regular adds could hold back the key's other jobs for ever.
 */
export function replacement({ context, queue }: QueueRef, job: StoredJob, add: JobContent): Operation[] {
  const { id, slot, addedIn, isUnordered, failedAt } = job
  const keepsSlot = slot !== undefined && add.group === job.group && isDue(add, 0)
  const replaced: JobContent = {
    ...add,
    ...(keepsSlot && { slot, addedIn, isUnordered, failedAt }),
    id,
    isMoved: true,
    expiresAt: undefined,
  }
  return withoutRepeats([
    ...withdraw(context.runtime, queue, keepsSlot ? { ...job, slot: undefined } : job),
    ...enqueue(queue, replaced),
    putLocator(queue, replaced),
    putUnique(queue, job.uniqueKey!, id),
    { kind: 'delete', key: rowKey(queue, 'checkpoint', id) },
  ])
}

function splitLine(bytes: Uint8Array): readonly [line: Uint8Array, rest: Uint8Array] {
  const end = bytes.indexOf(NEWLINE)
  return end === -1 ? [bytes, new Uint8Array()] : [bytes.subarray(0, end), bytes.subarray(end + 1)]
}
