import { countQueues, type QueueSummary } from '../../blocks/queue/inspect.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { sampleLocalQueues } from '../metrics/queue-metrics.ts'
import { limitedStore } from './limited-store.ts'

/** Metrics count no more of one queue either. */
const COUNTING = { consistency: 'eventual', timeoutMs: 1_000, limit: 1_000 } as const

/**
 * The waiting jobs and the dead letters of each queue. One scan is much cheaper than the four reads that metrics need for each queue.
 * Metrics take over when the scan meets too many rows, because they share their limit among large backlogs.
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
