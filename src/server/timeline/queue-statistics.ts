import { countQueues, type QueueSummary } from '../../blocks/queue/inspect.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { sampleLocalQueues } from '../metrics/queue-metrics.ts'
import { limitedStore } from './limited-store.ts'

/** The same limit per queue as in the metrics. */
const COUNTING = { consistency: 'eventual', timeoutMs: 1_000, limit: 1_000 } as const

/**
 * Counts the waiting jobs and dead letters of each queue. One scan is much cheaper than the four reads per queue that
 * the metrics use. If the scan hits its row limit, this falls back to the metrics' sampling, which divides its limit
 * among large backlogs.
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
