import type { BlockContext } from '../blocks/core/block-context.ts'
import { checkSchedules } from '../blocks/schedule/inspect.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

const OVERDUE = 'How long the schedule has been due without a process that runs it.'
const FAILED = '1 if the last finished run of the schedule threw or timed out.'

/** The metrics of `dure.schedule`. Those of stored schedules belong to their queue. */
export async function scheduleMetrics(context: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const metrics: Metric[] = []
  for await (const { name: schedule, overdueMs, hasFailed } of checkSchedules(context, options)) {
    metrics.push(
      gauge('dure_schedule_overdue_seconds', OVERDUE, overdueMs / 1_000, { schedule }),
      gauge('dure_schedule_last_run_failed', FAILED, Number(hasFailed), { schedule }),
    )
  }
  return metrics
}
