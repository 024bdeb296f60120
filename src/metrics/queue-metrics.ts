import type { BlockContext } from '../blocks/core/block-context.ts'
import { countJobs, type JobCounts } from '../blocks/queue/job-counts.ts'
import { readQueues } from '../blocks/queue/read-queues.ts'
import { scheduledQueue } from '../blocks/queue/scheduled-queue.ts'
import { countOverdueSchedules, type OverdueSchedules } from '../blocks/schedule/stored/overdue-schedules.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

const JOBS = 'Waiting, delayed and running jobs.'
const DEAD_LETTERS = 'Dead-lettered jobs.'
const OLDEST = 'How long the oldest waiting job has been ready to run.'
const OVERDUE = 'Stored schedules that are due, and that no worker has fired. Absent if there are none.'
const OVERDUE_SECONDS = 'How long the earliest overdue stored schedule has been due. Absent if there is none.'

export async function queueMetrics(context: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const metrics: Metric[] = []
  const queues = readQueues(context.store, options, async (queue, store) => {
    const [jobs, schedules] = await Promise.all([
      countJobs({ ...context, store }, queue, options),
      countOverdueSchedules(store, scheduledQueue(context, queue), context.runtime.clock.wallMs(), options),
    ])
    return [...ofJobs(queue, jobs), ...ofSchedules(queue, schedules)]
  })
  for await (const ofQueue of queues) metrics.push(...ofQueue)
  return metrics
}

const ofSchedules = (queue: string, { count, overdueMs }: OverdueSchedules): Metric[] =>
  count === 0
    ? []
    : [
        gauge('dure_queue_overdue_schedules', OVERDUE, count, { queue }),
        gauge('dure_queue_schedule_overdue_seconds', OVERDUE_SECONDS, overdueMs / 1_000, { queue }),
      ]

const ofJobs = (queue: string, counts: JobCounts): Metric[] => [
  ...(['waiting', 'delayed', 'running'] as const).map((state) =>
    gauge('dure_queue_jobs', JOBS, counts[state], { queue, state }),
  ),
  gauge('dure_queue_dead_letters', DEAD_LETTERS, counts.failed, { queue }),
  gauge('dure_queue_oldest_wait_seconds', OLDEST, counts.oldestWaitMs / 1_000, { queue }),
]
