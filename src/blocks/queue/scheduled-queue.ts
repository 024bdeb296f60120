import type { BlockContext } from '../core/block-context.ts'
import type { ScheduledQueue } from '../schedule/stored/scheduled-queue.ts'
import { hasAbortedHandler } from './aborted-handlers.ts'
import { findJob } from './find-job.ts'
import { nextMoment } from './job-id.ts'
import { isExpired, kindOf, peekJob, type QueueRef, rowKey } from './job-rows.ts'
import { newJob } from './new-jobs.ts'

/** Gives the stored schedules of a queue access to it. With `history`, their jobs store the options for their record. */
export const scheduledQueue = (
  context: BlockContext,
  name: string,
  { history, keepMs }: Pick<QueueRef, 'history' | 'keepMs'> = {},
): ScheduledQueue => ({
  name,
  rowKey: (kind, rest) => rowKey(name, kind, rest),
  newJob({ data, key, isExclusive, occurrence, ...options }) {
    const { runtime } = context
    const queue = { queue: name, history, keepMs: history && keepMs }
    const captured = { data, moment: nextMoment(runtime), group: key, isExclusive, ...occurrence }
    return newJob(runtime, queue, captured, options)
  },
  async isActive(id) {
    const { live } = await findJob(context, name, id)
    if (live === undefined) return hasAbortedHandler(context, name, `${id}\0`)
    // An expired job keeps its row until a worker has a free slot, but will not start.
    return kindOf(live.key) === 'run' || !isExpired(peekJob(live.value), context.runtime.clock.wallMs())
  },
})
