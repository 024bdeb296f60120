import type { BlockContext } from '../blocks/core/block-context.ts'
import { readConcurrently } from '../blocks/core/rows/read-concurrently.ts'
import { countFailures, countOpenSagas, sagaNames } from '../blocks/saga/inspect.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

const SAGAS = 'Unfinished sagas: due but not claimed, running, waiting for a timer or a message, and stuck.'
const OLDEST = 'How long the oldest due saga has waited for a worker.'
const HOUR_MS = 3_600_000
const FAILED = 'Sagas that were compensated after an error in the last hour, without cancelled ones.'
const states = ['due', 'running', 'waiting', 'stuck'] as const

export async function sagaMetrics(context: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const sagas = await countOpenSagas(context, options)
  return [...sagas].flatMap(([saga, { oldestWaitMs, ...counts }]) => [
    ...states.map((state) => gauge('dure_sagas', SAGAS, counts[state], { saga, state })),
    gauge('dure_saga_oldest_wait_seconds', OLDEST, oldestWaitMs / 1_000, { saga }),
  ])
}

/** A gauge from the store, because a counter would lose the failures of a process that exits before its next scrape. */
export async function sagaFailureMetrics(context: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const recent = { ...options, sinceMs: context.runtime.clock.wallMs() - HOUR_MS }
  const metrics: Metric[] = []
  const gauges = readConcurrently(sagaNames(context.store, options), async (saga) =>
    gauge('dure_saga_recent_failures', FAILED, await countFailures(context, saga, recent), { saga }),
  )
  for await (const metric of gauges) metrics.push(metric)
  return metrics
}
