import { markCounts } from '../../foundation/marks.ts'
import type { Metric } from '../../metrics/metric.ts'

/** Counts optimistic-concurrency conflicts, the first thing to check when transactions are slow. */
export const commitMetrics = (): Metric[] => [
  {
    name: 'dure_comparisons_failed_total',
    help: 'Commits that this node saw rejected because a compared version had changed, such as retried transactions and contended locks.',
    kind: 'counter',
    value: markCounts().get('state-machine/comparison-failed') ?? 0,
  },
]
