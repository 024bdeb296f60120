import type { BlockContext } from '../blocks/core/block-context.ts'
import { countQueues, type QueueSummary } from '../blocks/queue/inspect.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

const JOBS = 'Waiting, delayed and running jobs.'
const RETRYING = 'The delayed jobs that have had a failed attempt.'
const DEAD_LETTERS = 'Dead-lettered jobs.'
const OLDEST = 'How long the oldest waiting job has been ready to run.'

export async function queueMetrics(context: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const metrics: Metric[] = []
  for await (const queue of countQueues(context, options)) metrics.push(...toMetrics(queue))
  return metrics
}

const toMetrics = ({ name: queue, ...counts }: QueueSummary): Metric[] => [
  ...(['waiting', 'delayed', 'running'] as const).map((state) =>
    gauge('dure_queue_jobs', JOBS, counts[state], { queue, state }),
  ),
  gauge('dure_queue_retrying_jobs', RETRYING, counts.retrying, { queue }),
  gauge('dure_queue_dead_letters', DEAD_LETTERS, counts.failed, { queue }),
  gauge('dure_queue_oldest_wait_seconds', OLDEST, counts.oldestWaitMs / 1_000, { queue }),
]
