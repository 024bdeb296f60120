import { countInstances, listBreakers } from '../../blocks/service/inspect.ts'
import { blockMetrics } from '../../metrics/block-metrics.ts'
import type { Metric } from '../../metrics/metric.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import type { BlockStatistics, BlockTotal } from './timeline-json.ts'

/** Computes totals over all queues, topics, locks, sagas and services. */
export async function readBlockStatistics(store: KeyValueStore): Promise<Omit<BlockStatistics, 'at_ms'>> {
  const [services, metrics] = await Promise.all([
    countServices(store),
    blockMetrics({ store, runtime: nodeTime }, { only: ['locks', 'queues', 'sagas', 'topics'] }),
  ])
  const sum = (name: string, state?: string): number => sumMetrics(metrics, name, state)
  return {
    jobs_waiting: sum('dure_queue_jobs', 'waiting'),
    dead_letters: sum('dure_queue_dead_letters') + sum('dure_group_dead_letters'),
    events_behind: sum('dure_group_lag_events'),
    locks_held: sum('dure_locks', 'holds'),
    locks_waited_for: sum('dure_locks', 'waits'),
    sagas_open: sum('dure_sagas'),
    sagas_stuck: sum('dure_sagas', 'stuck'),
    ...services,
    lower_bounds: lowerBounds(metrics),
  }
}

/** The totals that may be too low, because their data could not be read. */
function lowerBounds(metrics: readonly Metric[]): BlockTotal[] {
  const hasFailed = (collector: string): boolean =>
    metrics.some(({ labels, value }) => labels?.collector === collector && value === 0)
  const totals: BlockTotal[] = []
  if (hasFailed('queues')) totals.push('jobs_waiting')
  if (hasFailed('queues') || hasFailed('topics')) totals.push('dead_letters')
  // A consumer group of a topic in Kafka has no metric for its lag.
  const count = (name: string): number => metrics.filter((metric) => metric.name === name).length
  if (hasFailed('topics') || count('dure_group_lag_events') < count('dure_group_members'))
    totals.push('events_behind')
  if (hasFailed('sagas')) totals.push('sagas_open', 'sagas_stuck')
  return totals
}

const READING = { consistency: 'eventual', timeoutMs: 1_000 } as const

async function countServices(
  store: KeyValueStore,
): Promise<Pick<BlockStatistics, 'open_breakers' | 'service_processes'>> {
  const counts = { service_processes: 0, open_breakers: 0 }
  try {
    counts.service_processes = await countInstances(store, READING)
    for await (const { state } of listBreakers(store, READING)) if (state === 'open') counts.open_breakers++
  } catch {
    // The node cannot read the store yet, so return the counts collected so far.
  }
  return counts
}

const sumMetrics = (metrics: readonly Metric[], name: string, state?: string): number =>
  metrics.reduce((total, metric) => total + (matches(metric, name, state) ? metric.value : 0), 0)

const matches = (metric: Metric, name: string, state: string | undefined): boolean =>
  metric.name === name && (state === undefined || metric.labels?.state === state)
