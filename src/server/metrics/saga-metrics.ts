import { countJobs } from '../../blocks/queue/job-counts.ts'
import { type SagaLine, sagaLines } from '../../blocks/saga/inspect.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import type { Metric } from './metric.ts'

/** A scrape reads no more of a line than this, from where the next sagas are. */
const PART = { limit: 1_000, bytesMax: 4 << 20 } as const
const LINES_MAX = 100
const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const

const SAGAS = `Sagas that have not ended: due and not taken up, at work, waiting for a time or a message, and stuck. Every node tells the same. Counted up to ${PART.limit} of each version, for the first ${LINES_MAX} lines.`
const OLDEST = 'For how long the oldest saga that is due waits for a worker.'
const states = ['due', 'running', 'waiting', 'stuck'] as const

/** Sagas as this node holds them itself. Nothing, where it cannot read yet. */
export async function sagaMetrics(store: KeyValueStore): Promise<Metric[]> {
  const sagas = new Map<string, Record<(typeof states)[number], number> & { oldestMs: number }>()
  try {
    const lines: SagaLine[] = []
    for await (const line of sagaLines(store, READING)) if (lines.push(line) === LINES_MAX) break
    for (const { saga, line, isStuck } of lines) {
      const sum = sagas.get(saga) ?? { due: 0, running: 0, waiting: 0, stuck: 0, oldestMs: 0 }
      sagas.set(saga, sum)
      const counts = await countJobs({ store, runtime: nodeTime }, line, READING, PART)
      if (isStuck) sum.stuck += counts.delayed
      else {
        sum.due += counts.waiting
        sum.running += counts.running
        sum.waiting += counts.delayed
        sum.oldestMs = Math.max(sum.oldestMs, counts.oldestWaitMs)
      }
    }
  } catch {
    return []
  }
  return [...sagas].flatMap(([saga, { oldestMs, ...counts }]): Metric[] => [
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
      value: oldestMs / 1_000,
      labels: { saga },
    },
  ])
}
