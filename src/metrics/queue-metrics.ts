import { type QueueSummary, sampleQueues } from '../blocks/queue/inspect.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import type { Metric } from './metric.ts'

/** Limits the rows and bytes that a metrics scrape reads from each queue, starting at the jobs that run next. */
const PER_QUEUE = { limit: 1_000, bytesMax: 4 << 20 } as const
/** Limits the rows that a scrape reads from all queues together. */
const ROWS_MAX = 10_000
const QUEUES_MAX = 1_000
const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const

const BOUND = `Counted up to ${PER_QUEUE.limit} per queue, or fewer if all queues together exceed ${ROWS_MAX}, for the first ${QUEUES_MAX} queues.`
const JOBS = `Waiting, delayed and running jobs. Every node reports the same value. ${BOUND}`
const DEAD_LETTERS = `Dead-lettered jobs. ${BOUND}`
const OLDEST = 'How long the oldest waiting job has been ready to run.'

/** Summarizes the queues from this node's local copy of the store. Returns an empty list if the node cannot read it. */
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
