import type { BlockContext } from '../blocks/core/block-context.ts'
import { type QueueSummary, sampleQueues } from '../blocks/queue/inspect.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

/** Limits the rows and bytes that a metrics scrape reads from each queue, starting at the jobs that run next. */
const PER_QUEUE = { limit: 1_000, bytesMax: 4 << 20 } as const
/** Limits the rows that a scrape reads from all queues together. */
const ROWS_MAX = 10_000
const QUEUES_MAX = 1_000

const BOUND = `Counted up to ${PER_QUEUE.limit} per queue, or fewer if all queues together exceed ${ROWS_MAX}, for the first ${QUEUES_MAX} queues.`
const JOBS = `Waiting, delayed and running jobs. ${BOUND}`
const DEAD_LETTERS = `Dead-lettered jobs. ${BOUND}`
const OLDEST = 'How long the oldest waiting job has been ready to run.'

export const QUEUE_SAMPLE_LIMITS = { queuesMax: QUEUES_MAX, rowsMax: ROWS_MAX, perQueue: PER_QUEUE } as const

export const queueMetrics = async (context: BlockContext, options: ReadOptions): Promise<Metric[]> =>
  (await sampleQueues(context, QUEUE_SAMPLE_LIMITS, options)).flatMap(toMetrics)

const toMetrics = ({ name: queue, ...counts }: QueueSummary): Metric[] => [
  ...(['waiting', 'delayed', 'running'] as const).map((state) =>
    gauge('dure_queue_jobs', JOBS, counts[state], { queue, state }),
  ),
  gauge('dure_queue_dead_letters', DEAD_LETTERS, counts.failed, { queue }),
  gauge('dure_queue_oldest_wait_seconds', OLDEST, counts.oldestWaitMs / 1_000, { queue }),
]
