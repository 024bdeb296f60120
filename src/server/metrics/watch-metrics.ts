import type { WatchStatistics } from '../../cluster/node/watch/watch-statistics.ts'
import type { Metric } from '../../metrics/metric.ts'

/** Metrics of the watches that a node serves, to clients and to its own HTTP API. */
export function watchMetrics(statistics: WatchStatistics): Metric[] {
  const { watchers, lagging, sentChanges, sentBytes, compacted } = statistics
  const lags =
    'Watches that have not caught up, because they were just opened or are slower than the changes.'
  const refused = 'Watches refused or ended because the changes that they needed had been compacted.'
  return [
    { name: 'dure_watchers', help: 'Watches that are open.', kind: 'gauge', value: watchers },
    { name: 'dure_watchers_lagging', help: lags, kind: 'gauge', value: lagging },
    {
      name: 'dure_watch_changes_total',
      help: 'Changes sent to watches, counted once per watch.',
      kind: 'counter',
      value: sentChanges,
    },
    {
      name: 'dure_watch_bytes_total',
      help: 'Approximate bytes of keys and values sent to watches.',
      kind: 'counter',
      value: sentBytes,
    },
    { name: 'dure_watches_compacted_total', help: refused, kind: 'counter', value: compacted },
  ]
}
