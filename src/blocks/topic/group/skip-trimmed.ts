import type { LogPosition } from '../../../ports/event-log/event-log.ts'
import { countBetween, positionToText } from '../../../ports/event-log/position.ts'
import { hasCode } from '../../core/classify-error.ts'
import { logOf } from '../../core/monitor.ts'
import { StoredEventLog } from '../stored-log/stored-event-log.ts'
import type { SubscribeOptions } from '../subscribe-options.ts'
import type { TopicContext } from '../topic-context.ts'
import { logExpired } from './move/reports.ts'
import type { GroupRows } from './storage/group-rows.ts'

interface FailedRead {
  readonly error: unknown
  readonly from: LogPosition
  readonly signal: AbortSignal
}

/**
 * If a trim of a stored log has overtaken a group's read, warns and returns the position to continue from. A trim keeps
 * the events of every group that exists when it begins, so it can only overtake a group that is created while it runs.
 * An external log also deletes events by itself, which is a loss. A group passes those only with `ifExpired`.
 */
export async function skipTrimmed(
  context: TopicContext,
  {
    topic,
    where,
    ifExpired,
  }: Pick<GroupRows, 'topic' | 'where'> & Pick<SubscribeOptions<unknown>, 'ifExpired'>,
  { error, from, signal }: FailedRead,
): Promise<LogPosition | undefined> {
  const { log } = context
  const isStored = log instanceof StoredEventLog
  if (!hasCode(error, 'compacted') || !(isStored || ifExpired === 'continue')) return undefined
  const { start } = await log.extent(topic, { signal, allowPartial: true })
  if (countBetween(from, start) === 0) return undefined
  if (!isStored) logExpired(context, where, from, start)
  else
    logOf(context).warnOnce(
      { event: 'group-overtaken', where },
      `${where}: continues at position ${positionToText(start)}, because a trim has removed the earlier events`,
      `trim of ${where}`,
    )
  return start
}
