import { countQueues, type QueueSummary } from '../../blocks/queue/inspect.ts'
import { sampleLocalQueues } from '../../metrics/queue-metrics.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { limitedStore } from './limited-store.ts'

/** The read options for counting jobs. The row limit per queue is the same as for the Prometheus metrics. */
const COUNTING = { consistency: 'eventual', timeoutMs: 1_000, limit: 1_000 } as const

/**
 * Counts the waiting jobs and dead letters of each queue. It first tries one range scan over all queues. If that
 * exceeds its row limit, it falls back to `sampleLocalQueues`, which copes with large backlogs but costs four reads per
 * queue.
 */
export async function readQueueStatistics(store: KeyValueStore): Promise<QueueSummary[]> {
  try {
    const queues: QueueSummary[] = []
    for await (const queue of countQueues({ store: limitedStore(store), runtime: nodeTime }, COUNTING))
      queues.push(queue)
    return queues
  } catch {
    return sampleLocalQueues(store)
  }
}
