import type { EventLog, LogPosition } from '../../../ports/event-log/event-log.ts'
import {
  after,
  countBetween,
  earlier,
  isAtLeast,
  isBefore,
  later,
} from '../../../ports/event-log/position.ts'
import type { EventBuffer } from './event-buffer.ts'
import type { Backlog } from './lane-entry.ts'
import type { Lane } from './slot.ts'

/**
 * One scan of the log serves all keys whose backlogs (unfinished events that are not in memory) start within this many
 * events of each other.
 */
const NEAR_EVENTS = 10_000
/**
 * The maximum number of events that one scan of the log reads. It then ends, so that the next scan can serve keys that
 * have run out of buffered events meanwhile.
 */
const EVENTS_MAX = 50_000

interface Target {
  readonly lane: Lane
  readonly backlog: Backlog
  /** How far the group's main reader had read the log when this scan began. Later events are left to that reader. */
  readonly seen: LogPosition
}

/**
 * Rereads part of the log to reload backlogs. A backlog is the unfinished events of one key that did not fit into that
 * key's in-memory queue (lane).
 *
 * Among the lanes that are about to run empty, the scan starts with the one that is furthest behind. That lane thus
 * catches up with the others, and can share later scans with them.
 */
export class BacklogScan {
  readonly #buffer: EventBuffer
  readonly #targets = new Map<string, Target>()
  readonly #from: LogPosition
  readonly #to: LogPosition

  /** `buffer.starving` must not be empty: at least one key must be about to run out of buffered events. */
  constructor(buffer: EventBuffer) {
    this.#buffer = buffer
    const oldest = [...buffer.starving]
      .map(({ backlog }) => backlog!.from)
      .reduce((left, right) => (countBetween([], right) < countBetween([], left) ? right : left))
    let [from, to] = [oldest, oldest]
    for (const lane of [...buffer.starving, ...buffer.refillable]) {
      const backlog = lane.backlog!
      if (countBetween(oldest, backlog.from) + countBetween(backlog.from, oldest) > NEAR_EVENTS) continue
      this.#targets.set(lane.key, { lane, backlog, seen: lane.slot.next })
      from = earlier(from, backlog.from)
      to = later(to, backlog.to)
    }
    this.#from = from
    this.#to = to
  }

  /**
   * Whether this scan is short enough to reload all the events that its keys are missing. The group's main reader
   * pauses during such a scan; otherwise a busy key would keep gaining new events and never catch up.
   */
  get isShort(): boolean {
    return countBetween(this.#from, this.#to) <= NEAR_EVENTS
  }

  async run(log: EventLog, topic: string, signal: AbortSignal): Promise<void> {
    const position = await this.#read(log, topic, signal)
    for (const target of this.#targets.values()) this.#end(target, position)
  }

  /**
   * Reads the log, and adds the events of the targeted keys to their in-memory queues. Returns the position up to which
   * the keys that are still in `#targets` have received all their events.
   */
  async #read(log: EventLog, topic: string, signal: AbortSignal): Promise<LogPosition> {
    let position = this.#from
    let count = 0
    for await (const events of log.read(topic, { from: position, to: this.#to, signal })) {
      for (const event of events) {
        const target = this.#targets.get(event.key)
        if (target !== undefined && isBefore(event, target.seen) && !isBefore(event, target.backlog.from)) {
          const { lane, backlog } = target
          const isTaken = this.#buffer.refill(lane, backlog, event)
          if (!isTaken || isAtLeast(backlog.from, backlog.to)) this.#end(target, position)
          if (this.#targets.size === 0) return position
        }
        position = after(position, event)
      }
      count += events.length
      if (count >= EVENTS_MAX) return position
    }
    // If the signal has aborted, the log may have ended its iteration early without an error, so report only the
    // position that was really reached.
    return signal.aborted ? position : this.#to
  }

  #end({ lane, backlog, seen }: Target, position: LogPosition): void {
    this.#targets.delete(lane.key)
    this.#buffer.refilled(lane, backlog, earlier(position, seen))
  }
}
