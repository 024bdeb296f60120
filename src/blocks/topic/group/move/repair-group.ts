import { countBetween, earlier, positionToText } from '../../../../ports/event-log/position.ts'
import { logOf } from '../../../core/monitor.ts'
import type { TopicContext } from '../../topic-context.ts'
import type { Slot } from '../slot.ts'
import type { GroupRows } from '../storage/group-rows.ts'
import { putMarks } from '../storage/stored-marks.ts'
import { applyMove } from './apply-move.ts'
import { hasReusedOffsets, type Move, planMove } from './plan-move.ts'
import { logExpired } from './reports.ts'

/**
 * Moves a group back because its log has reused offsets, and gives up the member's slots. It decides by the stored rows
 * alone, so that a second member does not repeat the move of the first.
 */
export async function repairGroup(
  context: TopicContext,
  rows: GroupRows,
  slots: readonly Slot[],
  to: 'retained' | 'intact',
): Promise<void> {
  const { store, log } = context
  const { where } = rows
  if (slots.length === 0) return
  const marks = slots.flatMap((each) => each.marks)
  const comparisons = slots.map(({ owned }) => owned.owner)
  await store.commit({ comparisons, operations: [putMarks(rows, slots[0]!.owned.slot, marks)] })
  const move: Move = { store, log, rows, to, call: {} }
  const plan = hasReusedOffsets(await planMove(move)) ? await applyMove(move) : undefined
  for (const each of slots) each.lose()
  if (plan === undefined || !hasReusedOffsets(plan)) return
  const { last, first, reusedFrom, isReplaced, extent } = plan
  if (isReplaced) {
    const message = `${where}: the Kafka topic was recreated or is on another cluster, so the group continues at its oldest event`
    logOf(context).error({ event: 'topic-replaced', where }, message)
    return
  }
  const message = `${where}: Kafka has lost events that the group had read, and reuses their offsets, so the group returns from position ${positionToText(last)} to ${positionToText(earlier(last, reusedFrom))}`
  logOf(context).error({ event: 'log-truncated', where }, message)
  if (to === 'retained' && countBetween(first, extent.start) > 0)
    logExpired(context, where, first, extent.start)
}
