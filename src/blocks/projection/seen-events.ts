import type { EventLog, LogEvent, LogExtent, LogPosition } from '../../ports/event-log/event-log.ts'
import { leaderless, positionToText } from '../../ports/event-log/position.ts'
import type { BlockContext } from '../core/block-context.ts'
import { logOf } from '../core/monitor.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'
import { Duplicates } from './duplicates.ts'
import { KeyOrder } from './key-order.ts'

interface Projected {
  readonly name: string
  readonly version: number
  readonly source: { readonly log: EventLog; readonly name: string }
}

interface Seen {
  readonly duplicates: Duplicates
  readonly order: KeyOrder
  /** The partitions whose earlier events could not be read, because they had no leader. */
  readonly unread: readonly number[]
  position: LogPosition
}

/** What one leadership has seen of an external log. A log in the store has no duplicates, and one partition. */
export class SeenEvents {
  readonly #context: BlockContext
  readonly #projected: Projected
  #seen: Seen | undefined

  constructor(context: BlockContext, projected: Projected) {
    this.#context = context
    this.#projected = projected
  }

  /** Reads the events before `position` again, unless they are known. The extent may be partial. */
  async recall({ start, end }: LogExtent, position: LogPosition, signal: AbortSignal): Promise<void> {
    const { source } = this.#projected
    if (source.log instanceof StoredEventLog) return
    const unread = leaderless(end)
    // A late commit of the previous leader can move the checkpoint past events that this one has not seen.
    const isCurrent = this.#seen && positionToText(this.#seen.position) === positionToText(position)
    if (isCurrent && this.#seen!.unread.every((partition) => unread.includes(partition))) return
    const from = start.map((offset, at) => (unread.includes(at) ? (position[at] ?? 0) : offset))
    const duplicates = await Duplicates.before(source, { start: from, position, signal })
    this.#seen = { position, duplicates, unread, order: new KeyOrder() }
  }

  isDuplicate(event: LogEvent): boolean {
    return this.#seen?.duplicates.isDuplicate(event) ?? false
  }

  /** Records that these events were applied, and warns if one came after a newer event of its key. */
  applied(events: readonly LogEvent[], position: LogPosition): void {
    if (this.#seen === undefined) return
    this.#seen.position = position
    for (const event of events) if (this.#seen.order.isOvertaken(event)) this.#warnOfOrder(event)
  }

  forget(): void {
    this.#seen = undefined
  }

  #warnOfOrder(event: LogEvent): void {
    const { name, version, source } = this.#projected
    const where = `projection ${name}`
    logOf(this.#context).warnOnce(
      { event: 'projection-out-of-order', where, version, id: event.id, key: event.key },
      `${where}: version ${version} may have outdated rows, because it applied an event of the key ${JSON.stringify(event.key)} after a newer one from another partition, as happens once partitions were added to ${source.name}: make handle ignore an event that is older than its row, and raise the version`,
      `${where} ${version} out of order`,
    )
  }
}
