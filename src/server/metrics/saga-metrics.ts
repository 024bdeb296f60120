import { countOpenSagas } from '../../blocks/saga/inspect.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import type { Metric } from './metric.ts'

/** A scrape reads no more of a line than this, from where the next sagas are. */
const PER_QUEUE = { limit: 1_000, bytesMax: 4 << 20 } as const
const QUEUES_MAX = 100
const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const

const SAGAS = `Sagas that have not ended: due and not taken up, at work, waiting for a time or a message, and stuck. Every node tells the same. Counted up to ${PER_QUEUE.limit} of each version, for the first ${QUEUES_MAX} lines.`
const OLDEST = 'For how long the oldest saga that is due waits for a worker.'
const states = ['due', 'running', 'waiting', 'stuck'] as const

/** Sagas as this node holds them itself. Nothing, where it cannot read yet. */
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
