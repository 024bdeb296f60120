import { escapeColons, unescapeColons } from '../../../foundation/resource-name.ts'
import type { Operation } from '../../../ports/key-value/key-value-store.ts'
import { enqueue } from '../../queue/job-moves.ts'
import type { JobContent } from '../../queue/job-rows.ts'
import type { RunRecord } from './saga-rows.ts'

/** The suffix in the name of the queue that holds stuck sagas. No worker claims them. */
const STUCK = 'stuck'

/** The start of the names of a saga's internal job queues. The `+` prevents a collision with application queues. */
export const queuePrefixOf = (saga: string): string => `+${escapeColons(saga)}:`

/** Each version has its own queue, so that a worker claims only sagas of its version. */
export const queueOf = (saga: string, version: number): string => `${queuePrefixOf(saga)}${version}`

/** Ended sagas of all versions wait in this queue until they are removed. */
export const endedQueueOf = (saga: string): string => `${queuePrefixOf(saga)}ended`

export const stuckQueueOf = (saga: string): string => `${queuePrefixOf(saga)}${STUCK}`

/** The markers of used ids and the tombstones wait in this queue for their next check. */
export const usedIdQueueOf = (saga: string): string => `${endedQueueOf(saga)}:ids`

/** Parses the name of a queue of open sagas. Returns undefined for any other queue. */
export function parseQueueName(
  queue: string,
): { readonly saga: string; readonly isStuck: boolean } | undefined {
  const [saga, what] = queue.slice(1).split(':')
  if (what === undefined || what === 'ended') return undefined
  return { saga: unescapeColons(saga!), isStuck: what === STUCK }
}

type QueuePosition = Pick<RunRecord, 'dueAt' | 'phase' | 'version' | 'group' | 'order'>

/** The job that represents a saga, and its queue. A worker claims the saga by claiming this job. */
export function jobOfSaga(
  saga: string,
  id: string,
  { phase, version, dueAt, group, order }: QueuePosition,
  nowMs: number,
): { readonly queue: string; readonly job: JobContent } {
  const job = { id, addedAt: Math.ceil(nowMs), begun: 0, priority: 0, dueAt, data: new Uint8Array() }
  if (phase === 'done' || phase === 'undone') return { queue: endedQueueOf(saga), job }
  if (phase === 'stuck') return { queue: stuckQueueOf(saga), job }
  return { queue: queueOf(saga, version), job: { ...job, group, order } }
}

/** Returns the operations that add a saga to its job queue. The first one writes the queue row. */
export function enqueueSaga(saga: string, id: string, position: QueuePosition, nowMs: number): Operation[] {
  const { queue, job } = jobOfSaga(saga, id, position, nowMs)
  return enqueue(queue, job)
}
