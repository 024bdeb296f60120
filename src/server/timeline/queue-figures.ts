import { type CountedQueue, countQueues } from '../../blocks/queue/inspect.ts'
import { groupBy } from '../../foundation/group-by.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { queueMetrics } from '../metrics/queue-metrics.ts'
import { limited } from './limited-store.ts'

type QueueFigures = Pick<CountedQueue, 'name' | 'waiting' | 'failed'>

/** Metrics count no more of one queue either. */
const COUNTING = { consistency: 'eventual', timeoutMs: 1_000, limit: 1_000 } as const

/**
 * The waiting jobs and the dead letters of each queue. One scan is much cheaper than the four reads that metrics need for each queue.
 * Metrics take over when the scan meets too many rows, because they share their limit among large backlogs.
 */
export async function readQueueFigures(store: KeyValueStore): Promise<QueueFigures[]> {
  try {
    const queues: QueueFigures[] = []
    for await (const queue of countQueues({ store: limited(store), runtime: nodeTime }, COUNTING))
      queues.push(queue)
    return queues
  } catch {
    const byQueue = groupBy(await queueMetrics(store), ({ labels }) => String(labels?.queue))
    return [...byQueue].map(([name, metrics]) => ({
      name,
      waiting: metrics.find(({ labels }) => labels?.state === 'waiting')!.value,
      failed: metrics.find((metric) => metric.name === 'dure_queue_dead_letters')!.value,
    }))
  }
}
