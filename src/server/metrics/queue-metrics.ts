import { type QueueSummary, sampleQueues } from '../../blocks/queue/inspect.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import type { Metric } from './metric.ts'

/** A scrape reads no more of a queue than this, from where the next jobs are. */
const PER_QUEUE = { limit: 1_000, bytesMax: 4 << 20 } as const
/** And of all queues together. */
const ROWS_MAX = 10_000
const QUEUES_MAX = 1_000
const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const

const BOUND = `Counted up to ${PER_QUEUE.limit} a queue, less when all have more than ${ROWS_MAX}; of the first ${QUEUES_MAX} queues.`
const JOBS = `Jobs in line and at work. Every node tells the same. ${BOUND}`
const DEAD_LETTERS = `Jobs that have failed for good. ${BOUND}`
const OLDEST = 'For how long the oldest job that waits could have begun.'

/** The queues in this node's replica. Empty while the node cannot read. */
export function sampleLocalQueues(store: KeyValueStore, rowsMax = ROWS_MAX): Promise<QueueSummary[]> {
  const limits = { queuesMax: QUEUES_MAX, rowsMax, perQueue: PER_QUEUE }
  return sampleQueues({ store, runtime: nodeTime }, limits, READING).catch(() => [])
}

export const queueMetrics = async (store: KeyValueStore, rowsMax?: number): Promise<Metric[]> =>
  (await sampleLocalQueues(store, rowsMax)).flatMap(toMetrics)

function toMetrics({ name: queue, ...counts }: QueueSummary): Metric[] {
  const gauge = (name: string, help: string, value: number, labels = {}): Metric => ({
    name,
    help,
    kind: 'gauge',
    value,
    labels: { queue, ...labels },
  })
  return [
    ...(['waiting', 'delayed', 'running'] as const).map((state) =>
      gauge('dure_queue_jobs', JOBS, counts[state], { state }),
    ),
    gauge('dure_queue_dead_letters', DEAD_LETTERS, counts.failed),
    gauge('dure_queue_oldest_wait_seconds', OLDEST, counts.oldestWaitMs / 1_000),
  ]
}
