import { concatBytes, utf8 } from '../../foundation/bytes.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import type { BlockRuntime } from '../core/block-context.ts'
import { withoutRepeats } from '../core/rows/commit-size.ts'
import { identityOf, nextMoment } from './job-id.ts'
import {
  encodeJob,
  encodePosition,
  type Holder,
  isDue,
  type JobContent,
  jobKey,
  labelOf,
  NEVER,
  type Position,
  rowKey,
  runKey,
  type StoredJob,
} from './job-rows.ts'
import {
  groupJobKey,
  hashOf,
  JOB_SECTIONS,
  putNotice,
  putTurn,
  sectionOf,
  slotKey,
  turnFor,
  turnKey,
} from './keys/group-rows.ts'

// These functions build the store operations that move a job from one state to another. They need no reads, so they
// also work in transactions that can only buffer writes.

/** Returns the operations that store a job as waiting or delayed. The first one writes the job's row. */
export function enqueue(queue: string, job: JobContent): Operation[] {
  const value = encodeJob(job, job.data)
  if (job.group === undefined) return [{ kind: 'put', key: jobKey(queue, job), value }]
  const hash = hashOf(job.group)
  const put: Operation = { kind: 'put', key: groupJobKey(queue, hash, sectionOf(job), job), value }
  if (job.dueAt === NEVER) return [put]
  return [put, isDue(job, 0) ? putNotice(queue, hash) : putTurn(queue, turnFor(hash, job), true)]
}

/** Returns the operations that move a job to another due time. A job with a key keeps its per-key concurrency slot. */
export function reschedule(queue: string, job: StoredJob, dueAt: number): Operation[] {
  const moved = { ...job, identity: identityOf(job), isMoved: true, order: 0, dueAt: Math.ceil(dueAt) }
  const operations = [...enqueue(queue, moved), putLocator(queue, moved), ...putProgress(queue, job)]
  return [{ kind: 'delete', key: job.key }, ...operations]
}

/** Like `reschedule`, but frees the job's per-key concurrency slot. */
export const postpone = (runtime: BlockRuntime, queue: string, job: StoredJob, dueAt: number): Operation[] =>
  withoutRepeats([...dequeue(runtime, queue, job), ...reschedule(queue, { ...job, slot: undefined }, dueAt)])

/**
 * Returns the operation that stores a job's latest progress report, if any. Progress writes are throttled, so the
 * latest report may exist only in memory until then.
 */
export const putProgress = (
  queue: string,
  { id, progress }: Pick<JobContent, 'id' | 'progress'>,
  ttlMs?: number,
): Operation[] =>
  progress === undefined
    ? []
    : [{ kind: 'put', key: rowKey(queue, 'checkpoint', id), value: progress, ttlMs }]

/** Returns the operations that put a claimed job back at its position, without counting the attempt. */
export const unclaim = (queue: string, claimed: StoredJob): Operation[] => [
  { kind: 'delete', key: claimed.key },
  ...enqueue(queue, { ...claimed, begun: claimed.begun - 1 }),
]

/** Like `unclaim`, and gives the job a key. Its id does not contain that key, so it needs a locator. */
export function moveToKey(queue: string, claimed: StoredJob, group: string): Operation[] {
  const moved = { ...claimed, identity: identityOf(claimed), isMoved: true, group }
  return [...unclaim(queue, moved), putLocator(queue, moved)]
}

/** Writes a job as running. */
export const putRunning = (
  queue: string,
  job: JobContent,
  holder: Holder,
): Operation & { readonly kind: 'put' } => ({
  kind: 'put',
  key: runKey(queue, job),
  value: concatBytes([labelOf(holder), encodeJob(job, job.data)]),
})

/**
 * Returns the operations that delete a job's row. If the job occupies a concurrency slot of its key, they free the slot
 * and put the key back into the round-robin order.
 */
export function dequeue(
  runtime: BlockRuntime,
  queue: string,
  { key, group, slot, priority }: Pick<StoredJob, 'key' | 'group' | 'slot' | 'priority'>,
): Operation[] {
  const remove: Operation = { kind: 'delete', key }
  if (group === undefined || slot === undefined) return [remove]
  const hash = hashOf(group)
  const { atMs, order } = nextMoment(runtime)
  return [
    remove,
    { kind: 'delete', key: slotKey(queue, hash, slot) },
    putTurn(queue, { id: hash, priority, dueAt: atMs, order }, false),
  ]
}

/**
 * Like `dequeue`, for a job that is not running. For a delayed job with a key, it also deletes the turn row that would
 * schedule that key at the job's due time.
 */
export function withdraw(runtime: BlockRuntime, queue: string, job: StoredJob): Operation[] {
  const operations = dequeue(runtime, queue, job)
  if (job.group === undefined || isDue(job, 0)) return operations
  const hash = hashOf(job.group)
  // Also delete the turn: the row that schedules this job key at the job's due time. Another delayed job may share that
  // row, so write a notice too, which makes a worker recheck the job key and recreate the turn if needed.
  return [...operations, { kind: 'delete', key: turnKey(queue, turnFor(hash, job)) }, putNotice(queue, hash)]
}

/**
 * Returns the keys of all rows that can hold a job with this queue position. `hash` is the hash of the job's key, if it
 * has one.
 */
export const possibleKeys = (queue: string, position: Position, hash: string | undefined): Uint8Array[] => [
  runKey(queue, position),
  ...(hash === undefined
    ? [jobKey(queue, position)]
    : JOB_SECTIONS.map((section) => groupJobKey(queue, hash, section, position))),
]

/**
 * Returns the operation that writes a job's locator row, which maps the job's id to its queue position. It is needed
 * when the position cannot be derived from the id. The same row also marks an idempotency key as used.
 */
export function putLocator(queue: string, job: JobContent): Operation {
  const locator = { at: encodePosition(job), hash: job.group === undefined ? undefined : hashOf(job.group) }
  return { kind: 'put', key: rowKey(queue, 'used', job.id), value: utf8(JSON.stringify(locator)) }
}

/** Returns the operation that gives a unique key to a job. */
export const putUnique = (queue: string, uniqueKey: string, id: string): Operation => ({
  kind: 'put',
  key: rowKey(queue, 'unique', uniqueKey),
  value: utf8(id),
})
