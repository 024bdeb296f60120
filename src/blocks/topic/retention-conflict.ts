import type { EventLog, LogRetention } from '../../ports/event-log/event-log.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { logOf } from '../core/monitor.ts'
import type { TopicContext } from './topic-context.ts'

/**
 * The delay before the retention settings of a topic are checked again, if it did not exist yet or its log was
 * unavailable.
 */
const RECHECK_MS = 10_000

/**
 * When the retention settings of each topic are checked next. This is module state and not a field of `Topic`, because
 * a program may create a new `Topic` object for every event.
 */
const dueAtMsByLog = new WeakMap<EventLog, Map<string, number>>()

/**
 * Logs a warning if an external log deletes a topic's events earlier than Dure promises. Cheap enough to call for each
 * event: each topic is checked once, in the background.
 */
export function warnOfRetentionConflict(
  context: TopicContext,
  topic: string,
  keepMs: number | undefined,
): void {
  const { log, runtime } = context
  if (log.retention === undefined) return
  const dueAtMs = dueAtMsByLog.get(log) ?? new Map<string, number>()
  const name = `${topic} ${keepMs}`
  if (runtime.clock.monotonicMs() < (dueAtMs.get(name) ?? Number.NEGATIVE_INFINITY)) return
  dueAtMsByLog.set(log, dueAtMs.set(name, Number.POSITIVE_INFINITY))
  const where = `topic ${topic}`
  const checkLater = (): unknown => dueAtMs.set(name, runtime.clock.monotonicMs() + RECHECK_MS)
  log.retention(topic).then(
    (retention) => {
      if (retention === undefined) return checkLater()
      const conflicts = conflictsOf(retention, keepMs)
      if (conflicts.length === 0) return
      const advice =
        'to keep them, set retention.ms=-1, retention.bytes=-1 and cleanup.policy=delete on the topic'
      const message = `${where}: ${log.guarantees.engine} deletes events ${conflicts.join(' and ')}, even if a consumer group has not handled them: ${advice}`
      return logOf(context).warn({ event: 'retention-conflict', where, keepMs }, message)
    },
    (err: unknown) => {
      // If the log is unavailable, check again later without logging. The publisher or reader that triggered this check
      // reports that error itself.
      if (!hasCode(err, 'forbidden')) return checkLater()
      return logOf(context).warn({ event: 'retention-unknown', where, err }, `${where}: ${errorText(err)}`)
    },
  )
}

function conflictsOf(
  { ageMs, sizeBytes, isCompacted }: LogRetention,
  keepMs = Number.POSITIVE_INFINITY,
): readonly string[] {
  return [
    ...(ageMs < keepMs ? [`after ${ageMs} ms`] : []),
    ...(Number.isFinite(sizeBytes) ? [`beyond ${sizeBytes} bytes per partition`] : []),
    ...(isCompacted ? ['that a later event with the same key supersedes'] : []),
  ]
}
