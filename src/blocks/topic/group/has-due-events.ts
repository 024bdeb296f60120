import { lookUpKey } from '../../../ports/event-log/event-key.ts'
import type { EventLog, EventPlace, LogEvent, LogExtent } from '../../../ports/event-log/event-log.ts'
import { countBetween, later } from '../../../ports/event-log/position.ts'
import type { KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import type { Checkpoint } from './storage/checkpoint.ts'
import { failedEventIn } from './storage/failing-events.ts'
import { type GroupRows, offsetId, partsOf } from './storage/group-rows.ts'
import { decodeDeadLetter } from './storage/stored-dead-letter.ts'
import { StoredProgress } from './storage/stored-progress.ts'

/** A checkpoint covers all but the latest done rows, of which a slot with a failing event collects many. */
const PROGRESS_ROWS_MAX = 10_000

interface DueOptions {
  readonly extent: LogExtent
  /** A retry that is due after this time does not count, and neither do the events behind it. */
  readonly dueByMs: number
  /** The progress of the caller's own slots. A stored checkpoint may be cut short. */
  readonly checkpoints: ReadonlyMap<number, Checkpoint>
}

/** Whether a group has an unhandled event, a replay or an operator's request that does not wait for a later retry. */
export async function hasDueEvents(
  store: KeyValueStore,
  log: EventLog,
  rows: GroupRows,
  { extent: { start, end, withheld }, dueByMs, checkpoints }: DueOptions,
): Promise<boolean> {
  if ((withheld?.count ?? 0) > 0) return true
  const waiting = new Set<string>()
  /** The first waiting event of each key. */
  const holders = new Map<string, EventPlace>()
  for await (const row of store.range(rows.allFailed)) {
    const failed = failedEventIn(row)
    if (failed === undefined || (failed.retryAtMs ?? dueByMs) <= dueByMs) continue
    waiting.add(offsetId(failed))
    if (failed.failure !== undefined) holders.getOrInsert(failed.failure.key, failed)
  }
  const isHeld = (event: LogEvent): boolean => {
    if (waiting.has(offsetId(event))) return true
    const holder = event.isKeyless ? undefined : lookUpKey(holders, event)
    return holder !== undefined && (holder.partition !== event.partition || holder.offset < event.offset)
  }
  for await (const row of store.range(rows.membership)) {
    const kind = partsOf(row.key)[1]
    if (kind === 'request') return true
    if (kind !== 'again') continue
    const { event, corruption } = decodeDeadLetter(row)
    if (corruption === undefined && !isHeld(event)) return true
  }
  const progress = await StoredProgress.read(store, rows, { limit: PROGRESS_ROWS_MAX })
  for (const [slot, checkpoint] of checkpoints) progress.setCheckpoint(slot, checkpoint)
  // A checkpoint lists all events without a key under the empty key, although they do not hold each other back.
  const from = later(
    progress.firstExcept((key) => key !== '' && holders.has(key)),
    start,
  )
  if (countBetween(from, end) === 0) return false
  for await (const events of log.read(rows.topic, { from, to: end }))
    if (events.some((event) => !progress.isDone(event) && !isHeld(event))) return true
  return false
}
