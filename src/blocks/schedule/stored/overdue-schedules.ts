import { text } from '../../../foundation/bytes.ts'
import { countRows } from '../../../ports/key-value/count-rows.ts'
import type { KeyValueStore, ReadOptions } from '../../../ports/key-value/key-value-store.ts'
import type { ScheduledQueue } from './scheduled-queue.ts'
import { TIME_DIGITS, timerKey } from './stored-schedule-rows.ts'

export interface OverdueSchedules {
  readonly count: number
  /** How long the earliest of them has been due. */
  readonly overdueMs: number
}

/** Counts the stored schedules of a queue whose time has come, and which no worker has fired yet. */
export async function countOverdueSchedules(
  store: Pick<KeyValueStore, 'range' | 'count'>,
  queue: Pick<ScheduledQueue, 'rowKey'>,
  nowMs: number,
  options?: ReadOptions,
): Promise<OverdueSchedules> {
  const from = queue.rowKey('cron-timer')
  const to = timerKey(queue, { id: '', atMs: Math.floor(nowMs) })
  const filters = [{ minimumOf: { at: from.length, length: TIME_DIGITS } }]
  const { count, minimum } = (await countRows(store, [{ from, to, filters }], options))[0]![0]!
  // Workers take a malformed timer to be due since 1970.
  return { count, overdueMs: minimum ? nowMs - (Number.parseInt(text(minimum), 16) || 0) : 0 }
}
