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

/** Backlogs that start within this many events of each other share a scan. */
const NEAR_EVENTS = 10_000
/** After this many events a scan ends, so that lanes that have run empty meanwhile are served. */
const EVENTS_MAX = 50_000

interface Target {
  readonly lane: Lane
  readonly backlog: Backlog
  /** The position of the main reader when the scan began. Later events are left to the main reader. */
  readonly seen: LogPosition
}

/**
 * One pass over a part of the log that refills lanes from their backlogs. It starts at the oldest starving lane, so
 * that lanes that are behind catch up with the others and then share their scans.
 */
export class BacklogScan {
  readonly #buffer: EventBuffer
  readonly #targets = new Map<string, Target>()
  readonly #from: LogPosition
  readonly #to: LogPosition

  /** The buffer must have a starving lane. */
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
   * Whether the scan is short enough to reach the end of its backlogs. The main reader waits for such a scan; otherwise
   * the backlog of a busy key would never end.
   */
  get isShort(): boolean {
    return countBetween(this.#from, this.#to) <= NEAR_EVENTS
  }

  async run(log: EventLog, topic: string, signal: AbortSignal): Promise<void> {
    const position = await this.#read(log, topic, signal)
    for (const target of this.#targets.values()) this.#end(target, position)
  }

  /** Returns the position up to which the remaining targets were offered every event. */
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
    // A log may end its iteration without an error when the signal fires.
    return signal.aborted ? position : this.#to
  }

  #end({ lane, backlog, seen }: Target, position: LogPosition): void {
    this.#targets.delete(lane.key)
    this.#buffer.refilled(lane, backlog, earlier(position, seen))
  }
}
