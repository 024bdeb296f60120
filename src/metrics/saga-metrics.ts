import type { BlockContext } from '../blocks/core/block-context.ts'
import { countOpenSagas, recentFailures, sagaNames } from '../blocks/saga/inspect.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

/** Limits the rows and bytes that a metrics scrape reads from each saga queue, starting at the sagas that run next. */
const PER_QUEUE = { limit: 1_000, bytesMax: 4 << 20 } as const
const QUEUES_MAX = 100

const SAGAS = `Unfinished sagas: due but not claimed, running, waiting for a timer or a message, and stuck. Counted up to ${PER_QUEUE.limit} per version, for the first ${QUEUES_MAX} saga queues.`
const OLDEST = 'How long the oldest due saga has waited for a worker.'
const HOUR_MS = 3_600_000
const FAILURES_MAX = 1_000
const FAILED = `Sagas that were compensated after an error in the last hour, without cancelled ones. Counted up to ${FAILURES_MAX}, for the first ${QUEUES_MAX} names.`
const states = ['due', 'running', 'waiting', 'stuck'] as const

export async function sagaMetrics(context: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const sagas = await countOpenSagas(context, { queuesMax: QUEUES_MAX, perQueue: PER_QUEUE }, options)
  return [...sagas].flatMap(([saga, { oldestWaitMs, ...counts }]) => [
    ...states.map((state) => gauge('dure_sagas', SAGAS, counts[state], { saga, state })),
    gauge('dure_saga_oldest_wait_seconds', OLDEST, oldestWaitMs / 1_000, { saga }),
  ])
}

/** A gauge from the store, because a counter would lose the failures of a process that exits before its next scrape. */
export async function sagaFailureMetrics(context: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const recent = { ...options, sinceMs: context.runtime.clock.wallMs() - HOUR_MS, limit: FAILURES_MAX }
  const metrics: Metric[] = []
  for await (const saga of sagaNames(context.store, options)) {
    const { length } = await recentFailures(context, saga, recent)
    if (metrics.push(gauge('dure_saga_recent_failures', FAILED, length, { saga })) === QUEUES_MAX) break
  }
  return metrics
}
