import type { CountedQueue } from '../../blocks/queue/inspect.ts'
import { countInstances, listBreakers } from '../../blocks/service/inspect.ts'
import { blockMetrics } from '../../metrics/block-metrics.ts'
import type { Metric } from '../../metrics/metric.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { readQueueStatistics } from './queue-statistics.ts'
import type { BlockStatistics, BlockTotal } from './timeline-json.ts'

/** The metrics count this many runs of a saga, and dead letters of a consumer group. */
const COUNTED_MAX = 1_000

/**
 * Computes totals over all queues, topics, locks, sagas and services. The number of rows read is capped, as for
 * `/metrics`.
 */
export async function readBlockStatistics(store: KeyValueStore): Promise<Omit<BlockStatistics, 'at_ms'>> {
  const [services, queues, metrics] = await Promise.all([
    countServices(store),
    readQueueStatistics(store),
    blockMetrics({ store, runtime: nodeTime }, { only: ['locks', 'sagas', 'topics'] }),
  ])
  const sum = (name: string, state?: string): number => sumMetrics(metrics, name, state)
  return {
    jobs_waiting: queues.reduce((total, { waiting }) => total + waiting, 0),
    dead_letters: queues.reduce((total, { failed }) => total + failed, 0) + sum('dure_group_dead_letters'),
    events_behind: sum('dure_group_lag_events'),
    locks_held: sum('dure_locks', 'holds'),
    locks_waited_for: sum('dure_locks', 'waits'),
    sagas_open: sum('dure_sagas'),
    sagas_stuck: sum('dure_sagas', 'stuck'),
    ...services,
    lower_bounds: lowerBounds(queues, metrics),
  }
}

/** The totals that may be too low, because a count reached its limit or its data could not be read. */
function lowerBounds(queues: readonly CountedQueue[], metrics: readonly Metric[]): BlockTotal[] {
  const hasFailed = (collector: string): boolean =>
    metrics.some(({ labels, value }) => labels?.collector === collector && value === 0)
  const partial = queues.filter(({ isPart }) => isPart)
  const totals: BlockTotal[] = []
  if (partial.some(({ waiting, delayed }) => waiting + delayed > 0)) totals.push('jobs_waiting')
  if (
    partial.some(({ failed }) => failed > 0) ||
    hasFailed('topics') ||
    sumMetrics(metrics, 'dure_group_dead_letters') >= COUNTED_MAX
  )
    totals.push('dead_letters')
  // A consumer group of a topic in Kafka has no metric for its lag.
  const count = (name: string): number => metrics.filter((metric) => metric.name === name).length
  if (hasFailed('topics') || count('dure_group_lag_events') < count('dure_group_members'))
    totals.push('events_behind')
  if (hasFailed('sagas') || sumMetrics(metrics, 'dure_sagas') >= COUNTED_MAX)
    totals.push('sagas_open', 'sagas_stuck')
  return totals
}

const READING = { consistency: 'eventual', timeoutMs: 1_000, limit: 10_000 } as const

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
