import { countOpenSagas } from '../blocks/saga/inspect.ts'
import type { KeyValueStore } from '../ports/key-value/key-value-store.ts'
import { nodeTime } from '../runtime/node/node-time.ts'
import type { Metric } from './metric.ts'

/** Limits the rows and bytes that a metrics scrape reads from each saga queue, starting at the sagas that run next. */
const PER_QUEUE = { limit: 1_000, bytesMax: 4 << 20 } as const
const QUEUES_MAX = 100
const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const

const SAGAS = `Unfinished sagas: due but not claimed, running, waiting for a timer or a message, and stuck. Every node reports the same value. Counted up to ${PER_QUEUE.limit} per version, for the first ${QUEUES_MAX} saga queues.`
const OLDEST = 'How long the oldest due saga has waited for a worker.'
const states = ['due', 'running', 'waiting', 'stuck'] as const

/** Returns saga metrics from this node's replica of the store. Empty if the store cannot be read. */
export async function sagaMetrics(store: KeyValueStore): Promise<Metric[]> {
  const limits = { queuesMax: QUEUES_MAX, perQueue: PER_QUEUE }
  const sagas = await countOpenSagas({ store, runtime: nodeTime }, limits, READING).catch(() => [])
  return [...sagas].flatMap(([saga, { oldestWaitMs, ...counts }]): Metric[] => [
    ...states.map(
      (state): Metric => ({
        name: 'dure_sagas',
        help: SAGAS,
        kind: 'gauge',
        value: counts[state],
        labels: { saga, state },
      }),
    ),
    {
      name: 'dure_saga_oldest_wait_seconds',
      help: OLDEST,
      kind: 'gauge',
      value: oldestWaitMs / 1_000,
      labels: { saga },
    },
  ])
}
