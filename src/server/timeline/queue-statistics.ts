import { type CountedQueue, countQueues, sampleQueues } from '../../blocks/queue/inspect.ts'
import { LOCAL_READ } from '../../metrics/block-metrics.ts'
import { QUEUE_SAMPLE_LIMITS } from '../../metrics/queue-metrics.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { limitedStore } from './limited-store.ts'

/** The read options for counting jobs. The row limit per queue is the same as for the Prometheus metrics. */
const COUNTING = { ...LOCAL_READ, limit: 1_000 } as const

/**
 * Counts the waiting jobs and dead letters of each queue. It first tries one range scan over all queues. If that
 * exceeds its row limit, it falls back to `sampleQueues`, which copes with large backlogs but costs four reads per
 * queue.
 */
export async function readQueueStatistics(store: KeyValueStore): Promise<CountedQueue[]> {
  try {
    const queues: CountedQueue[] = []
    for await (const queue of countQueues({ store: limitedStore(store), runtime: nodeTime }, COUNTING))
      queues.push(queue)
    return queues
  } catch {
    // A node that cannot read its store yet has no queues to report.
    const sampled = await sampleQueues({ store, runtime: nodeTime }, QUEUE_SAMPLE_LIMITS, LOCAL_READ).catch(
      () => [],
    )
    return sampled.map((queue) => ({ ...queue, isPart: true }))
  }
}
