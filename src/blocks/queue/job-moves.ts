import { concatBytes, text, utf8 } from '../../foundation/bytes.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import type { BlockRuntime } from '../core/block-context.ts'
import { nextMoment } from './job-id.ts'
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

// The operations that move a job between its rows. None of them needs a read, so they also work in staged transactions.

/** Writes a job as waiting or delayed. The first operation writes its row. */
export function enqueue(queue: string, job: JobContent): Operation[] {
  const value = encodeJob(job, job.data)
  if (job.group === undefined) return [{ kind: 'put', key: jobKey(queue, job), value }]
  const hash = hashOf(job.group)
  const put: Operation = { kind: 'put', key: groupJobKey(queue, hash, sectionOf(job), job), value }
  if (job.dueAt === NEVER) return [put]
  return [put, isDue(job, 0) ? putNotice(queue, hash) : putTurn(queue, turnFor(hash, job), true)]
}

/** Moves a job to another due time. It keeps the slot of its key. */
export function reschedule(queue: string, job: StoredJob, dueAt: number): Operation[] {
  const moved = { ...job, isMoved: true, order: 0, dueAt: Math.ceil(dueAt) }
  const operations = [...enqueue(queue, moved), putLocator(queue, moved), ...putProgress(queue, job)]
  return [{ kind: 'delete', key: job.key }, ...operations]
}

/** Stores the latest progress, which coalescing may have held back. */
export const putProgress = (
  queue: string,
  { id, progress }: Pick<JobContent, 'id' | 'progress'>,
  ttlMs?: number,
): Operation[] =>
  progress === undefined
    ? []
    : [{ kind: 'put', key: rowKey(queue, 'checkpoint', id), value: progress, ttlMs }]

/** Writes a job as running. */
export const putRunning = (queue: string, job: JobContent, holder: Holder): Operation => ({
  kind: 'put',
  key: runKey(queue, job),
  value: concatBytes([labelOf(holder), encodeJob(job, job.data)]),
})

/** Deletes the row of a job. If the job occupies a slot of its key, it frees the slot and gives the key another turn. */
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

/** Like `dequeue`, for a job that is not running. It also removes the turn at which a delayed job would become due. */
export function withdraw(runtime: BlockRuntime, queue: string, job: StoredJob): Operation[] {
  const operations = dequeue(runtime, queue, job)
  if (job.group === undefined || isDue(job, 0)) return operations
  const hash = hashOf(job.group)
  // Another job may share this turn row. The notice makes a worker write the turn again if so.
  return [...operations, { kind: 'delete', key: turnKey(queue, turnFor(hash, job)) }, putNotice(queue, hash)]
}

/** The rows in which a job at this position can be. `hash` is that of its key, if it has one. */
export const possibleKeys = (queue: string, position: Position, hash: string | undefined): Uint8Array[] => [
  runKey(queue, position),
  ...(hash === undefined
    ? [jobKey(queue, position)]
    : JOB_SECTIONS.map((section) => groupJobKey(queue, hash, section, position))),
]

/** Records the position of a job whose id does not contain it. The same row marks an idempotency key as used. */
export function putLocator(queue: string, job: JobContent): Operation {
  const locator = { at: encodePosition(job), hash: job.group === undefined ? undefined : hashOf(job.group) }
  return { kind: 'put', key: rowKey(queue, 'used', job.id), value: utf8(JSON.stringify(locator)) }
}

/** Keeps the last operation on each key. Jobs with the same key write the same notice, but a commit may write it only once. */
export const withoutRepeats = (operations: readonly Operation[]): Operation[] => [
  ...new Map(operations.map((operation) => [text(operation.key), operation])).values(),
]
