import type { LogPosition } from '../../../ports/event-log/event-log.ts'
import { countBetween, positionToText } from '../../../ports/event-log/position.ts'
import { hasCode } from '../../core/classify-error.ts'
import { logOf } from '../../core/monitor.ts'
import { StoredEventLog } from '../stored-log/stored-event-log.ts'
import type { TopicContext } from '../topic-context.ts'
import type { GroupRows } from './storage/group-rows.ts'

interface FailedRead {
  readonly error: unknown
  readonly from: LogPosition
  readonly signal: AbortSignal
}

/**
 * If a trim of a stored log has overtaken a group's read, warns and returns the position to continue from. A trim keeps
 * the events of every group that exists when it begins, so it can only overtake a group that is created while it runs.
 * An external log also deletes events by itself, which is a loss.
 */
export async function skipTrimmed(
  context: TopicContext,
  { topic, where }: Pick<GroupRows, 'topic' | 'where'>,
  { error, from, signal }: FailedRead,
): Promise<LogPosition | undefined> {
  const { log } = context
  if (!hasCode(error, 'compacted') || !(log instanceof StoredEventLog)) return undefined
  const { start } = await log.extent(topic, { signal })
  if (countBetween(from, start) === 0) return undefined
  logOf(context).warnOnce(
    { event: 'group-overtaken', where },
    `${where}: continues at position ${positionToText(start)}, because a trim has removed the earlier events`,
    `trim of ${where}`,
  )
  return start
}
