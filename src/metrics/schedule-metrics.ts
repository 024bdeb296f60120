import type { BlockContext } from '../blocks/core/block-context.ts'
import { checkStoredSchedules } from '../blocks/queue/inspect.ts'
import { checkSchedules } from '../blocks/schedule/inspect.ts'
import type { ReadOptions } from '../ports/key-value/key-value-store.ts'
import { gauge, type Metric } from './metric.ts'

const OVERDUE = 'How long the schedule has been due without a process that runs it.'
const FAILED = '1 if the last finished run of the schedule threw or timed out.'
const STORED = 'Stored schedules that are due, and that no worker has fired. Absent if there are none.'
const STORED_OVERDUE = 'How long the earliest overdue stored schedule has been due. Absent if there is none.'

/** Stored schedules are reported by queue, because an application may have one for each of its users. */
export async function scheduleMetrics(context: BlockContext, options: ReadOptions): Promise<Metric[]> {
  const metrics: Metric[] = []
  for await (const { name: schedule, overdueMs, hasFailed } of checkSchedules(context, options)) {
    metrics.push(
      gauge('dure_schedule_overdue_seconds', OVERDUE, overdueMs / 1_000, { schedule }),
      gauge('dure_schedule_last_run_failed', FAILED, Number(hasFailed), { schedule }),
    )
  }
  for await (const { name: queue, count, overdueMs } of checkStoredSchedules(context, options)) {
    if (count === 0) continue
    metrics.push(
      gauge('dure_queue_overdue_schedules', STORED, count, { queue }),
      gauge('dure_queue_schedule_overdue_seconds', STORED_OVERDUE, overdueMs / 1_000, { queue }),
    )
  }
  return metrics
}
