import type { BlockContext } from '../blocks/core/block-context.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { databaseMetrics } from './database-metrics.ts'
import { lockMetrics } from './lock-metrics.ts'
import { gauge, type Metric } from './metric.ts'
import { queueMetrics } from './queue-metrics.ts'
import { sagaFailureMetrics, sagaMetrics } from './saga-metrics.ts'
import { scheduleMetrics } from './schedule-metrics.ts'
import { outboxMetrics, topicMetrics } from './topic-metrics.ts'
import { twoPhaseMetrics } from './two-phase-metrics.ts'

const collectors = {
  locks: lockMetrics,
  queues: queueMetrics,
  schedules: scheduleMetrics,
  databases: databaseMetrics,
  sagas: sagaMetrics,
  'saga-failures': sagaFailureMetrics,
  'two-phase': twoPhaseMetrics,
  topics: topicMetrics,
  outbox: outboxMetrics,
} as const

type Collector = keyof typeof collectors

interface CollectOptions extends ReadOptions {
  readonly only?: readonly Collector[]
  readonly onError?: (collector: Collector, error: unknown) => void
}

/** A node reads its own replica, so that a scrape does not wait for a leader. */
export const LOCAL_READ = { consistency: 'eventual', timeoutMs: 1_000 } as const
const SUCCESS = '1 if these metrics could be read from the store. Otherwise they are missing from the scrape.'

/** Reads the gauges of the blocks, which are the same in every process. A failed collector omits only its own series. */
export async function blockMetrics(
  context: BlockContext,
  { only = Object.keys(collectors) as Collector[], onError, ...options }: CollectOptions = {},
): Promise<Metric[]> {
  const collect = async (collector: Collector): Promise<Metric[]> => {
    const success = (value: number): Metric => gauge('dure_collector_success', SUCCESS, value, { collector })
    try {
      return [success(1), ...(await collectors[collector](context, { ...LOCAL_READ, ...options }))]
    } catch (error) {
      onError?.(collector, error)
      return [success(0)]
    }
  }
  return (await Promise.all(only.map(collect))).flat()
}
