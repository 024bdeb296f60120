import { checkNames, type Names } from '../../../../foundation/check-names.ts'
import { described } from '../../../../foundation/text/described.ts'
import type { EventLog } from '../../../../ports/event-log/event-log.ts'
import { countBetween, earlier, later, positionToText } from '../../../../ports/event-log/position.ts'
import type { CallOptions } from '../../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../../ports/key-value/limits.ts'
import { callNames } from '../../../../ports/key-value/names.ts'
import { validateCallOptions } from '../../../../ports/key-value/validation.ts'
import { logOf } from '../../../core/monitor.ts'
import { hasStreams } from '../../event-store-topic.ts'
import { StoredEventLog } from '../../stored-log/stored-event-log.ts'
import type { TopicContext } from '../../topic-context.ts'
import { checkGroupLocation } from '../../topic-location.ts'
import { firstSince } from '../../trim.ts'
import type { GroupRows } from '../storage/group-rows.ts'
import { lagOf } from '../storage/lag.ts'
import { applyMove } from './apply-move.ts'
import { hasReusedOffsets, type Move, planMove } from './plan-move.ts'

export interface MoveOptions extends CallOptions {
  /**
   * The oldest event (`start`), the `end`, or the first event that was published at or after a time in milliseconds
   * since 1970. All events from there on are delivered, and none before.
   * `retained` passes only the events that have expired, and repeats none. `same` does so too, and keeps the offsets
   * although the Kafka topic has been replaced, which is right for a mirror.
   */
  readonly to: 'start' | 'end' | 'retained' | 'same' | number
  /** Returns what the move would do, and changes nothing. */
  readonly dryRun?: boolean | undefined
}

export interface GroupMove {
  /** The position from which the group continues. */
  readonly cursor: string
  /** The number of retained events that the group had not handled before the move. */
  readonly lagBefore: number
  /** The number of events that it has to handle after the move. */
  readonly lagAfter: number
  /** At most this many events were deleted before the group handled them. */
  readonly expired: number
}

const names: Names<MoveOptions> = { ...callNames, to: true, dryRun: true }

/** Implements `Topic.move`. */
export async function moveGroup(
  context: TopicContext,
  rows: GroupRows,
  options: MoveOptions,
): Promise<GroupMove> {
  checkMoveOptions(options)
  const { to, dryRun, signal, timeoutMs } = options
  const call = { signal, timeoutMs }
  const { store } = context
  const log = await logOfGroup(context, rows, call)
  const extent = await log.extent(rows.topic, call)
  const move: Move = { store, log, rows, call, to: await resolve() }
  let plan = await planMove(move)
  const { events: lagBefore } = await lagOf(store, log, rows, plan.extent, call)
  const keepsProgress = to === 'retained' || to === 'same'
  const isNeeded =
    !keepsProgress ||
    plan.isMirror ||
    hasReusedOffsets(plan) ||
    countBetween(plan.first, plan.extent.start) > 0
  if (!dryRun && isNeeded) plan = await applyMove(move)
  const { start, end } = plan.extent
  const position = plan.slots.map((slot) => slot.position).reduce(earlier)
  const repeated = countBetween(later(plan.reusedFrom, start), earlier(plan.last, end))
  const lagAfter = Math.min(countBetween(position, end), keepsProgress ? lagBefore + repeated : Infinity)
  const expired = countBetween(earlier(plan.first, plan.reusedFrom), start)
  const result = { cursor: positionToText(position), lagBefore, lagAfter, expired }
  if (dryRun || !isNeeded) return result
  const { where } = rows
  const message = `${where}: was moved from position ${positionToText(plan.first)} to ${result.cursor}, which changes its lag from ${lagBefore} to ${lagAfter}`
  logOf(context).warn({ event: 'group-moved', where, ...result }, message)
  return result

  async function resolve(): Promise<Move['to']> {
    if (typeof to === 'string') return to === 'start' || to === 'end' ? extent[to] : to
    return log.history?.positionAt(rows.topic, to) ?? firstSince(log, rows.topic, extent, to)
  }
}

function checkMoveOptions(options: MoveOptions): void {
  checkNames('the options of topic.move', options, names)
  const { to, dryRun = false, signal, timeoutMs } = options
  validateCallOptions({ signal, timeoutMs })
  if (
    typeof to === 'number'
      ? !(Number.isSafeInteger(to) && to >= 0)
      : !['start', 'end', 'retained', 'same'].includes(to)
  )
    refuseArgument(
      `to is ${described(to)}`,
      "use 'start', 'end', 'retained', 'same' or a time, such as date.getTime()",
    )
  if (typeof dryRun !== 'boolean') refuseArgument(`dryRun is ${described(dryRun)}`, 'use true or false')
}

/** The groups of an event store read the store, also in a process whose topics are in Kafka. */
async function logOfGroup(context: TopicContext, rows: GroupRows, call: CallOptions): Promise<EventLog> {
  const { store } = context
  const isStored =
    !(context.log instanceof StoredEventLog) &&
    !(await store.get(rows.logId, call)).exists &&
    (await hasStreams(store, rows.topic, call))
  const log = isStored ? new StoredEventLog(store) : context.log
  await checkGroupLocation({ ...context, log }, rows)
  return log
}
