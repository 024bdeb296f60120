import type { BlockContext } from '../blocks/core/block-context.ts'
import type { EventLog } from '../ports/event-log/event-log.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { databaseMetrics } from './database-metrics.ts'
import { lockMetrics } from './lock-metrics.ts'
import { gauge, type Metric } from './metric.ts'
import { projectionMetrics } from './projection-metrics.ts'
import { queueMetrics } from './queue-metrics.ts'
import { sagaFailureMetrics, sagaMetrics } from './saga-metrics.ts'
import { scheduleMetrics } from './schedule-metrics.ts'
import { externalLagMetrics, outboxMetrics, topicMetrics } from './topic-metrics.ts'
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
  projections: projectionMetrics,
} as const

type Collector = keyof typeof collectors

interface CollectOptions extends ReadOptions {
  readonly only?: readonly Collector[]
  /** The external log of topics, if this process is connected to one. */
  readonly externalLog?: EventLog | undefined
  readonly onError?: (collector: Collector | 'kafka', error: unknown) => void
}

/** A node reads its own replica, so that a scrape does not wait for a leader. */
export const LOCAL_READ = { consistency: 'eventual', timeoutMs: 1_000 } as const
const SUCCESS = '1 if these metrics could be read from the store. Otherwise they are missing from the scrape.'

/** Reads the gauges of the blocks, which are the same in every process. A failed collector omits only its own series. */
export async function blockMetrics(
  context: BlockContext,
  { only = Object.keys(collectors) as Collector[], externalLog, onError, ...options }: CollectOptions = {},
): Promise<Metric[]> {
  const read = { ...LOCAL_READ, ...options }
  const collect = async (
    collector: Collector | 'kafka',
    run: (failed: (error: unknown) => void) => Promise<Metric[]>,
  ): Promise<Metric[]> => {
    let success = 1
    const failed = (error: unknown): Metric[] => {
      success = 0
      onError?.(collector, error)
      return []
    }
    const metrics = await run(failed).catch(failed)
    return [gauge('dure_collector_success', SUCCESS, success, { collector }), ...metrics]
  }
  const all = only.map((collector) =>
    collect(collector, (failed) => collectors[collector](context, read, { externalLog, onError: failed })),
  )
  if (externalLog)
    all.push(collect('kafka', (failed) => externalLagMetrics(context, externalLog, read, failed)))
  return (await Promise.all(all)).flat()
}
