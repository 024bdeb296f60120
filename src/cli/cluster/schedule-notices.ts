import type { BlockContext } from '../../blocks/core/block-context.ts'
import { checkStoredSchedules } from '../../blocks/queue/inspect.ts'
import { checkSchedules } from '../../blocks/schedule/inspect.ts'
import type { ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { formatDuration } from '../../terminal/format.ts'
import type { Cell } from '../../terminal/table.ts'

/** A schedule that is due for less time may only be waiting for a restart. */
const OVERDUE_MS_MIN = 60_000

/** The lines of `dure status` about schedules that were missed or have failed. */
export async function scheduleNotices(context: BlockContext, options: ReadOptions): Promise<Cell[]> {
  const lines: string[] = []
  for await (const { name, overdueMs, hasFailed } of checkSchedules(context, options)) {
    if (overdueMs >= OVERDUE_MS_MIN)
      lines.push(
        `the schedule ${name} is ${formatDuration(overdueMs)} overdue: start a process that declares it, or remove it`,
      )
    if (hasFailed)
      lines.push(`the last run of the schedule ${name} failed: dure schedule list ${name} shows the error`)
  }
  for await (const { name, overdueMs } of checkStoredSchedules(context, options)) {
    if (overdueMs >= OVERDUE_MS_MIN)
      lines.push(
        `a schedule of the queue ${name} is ${formatDuration(overdueMs)} overdue: start a worker of the queue`,
      )
  }
  return lines.map((text) => ({ text, tone: 'warn' }))
}
