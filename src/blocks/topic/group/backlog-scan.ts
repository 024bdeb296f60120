import { lookUpKey } from '../../../ports/event-log/event-key.ts'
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
 * Events that did not fit in memory are reloaded by scanning the log. Several keys share one scan if their first
 * missing events are at most this many events apart.
 */
const NEAR_EVENTS = 10_000
/**
 * The maximum number of events that one scan of the log reads. It then ends, so that the next scan can serve keys that
 * have run out of buffered events meanwhile.
 */
const EVENTS_MAX = 50_000

/** Excludes the unavailable partitions from a read that ends at `to`. */
type Readable = (to: LogPosition) => LogPosition

interface Target {
  readonly lane: Lane
  readonly backlog: Backlog
  /**
   * How far this consumer's `GroupReader` had read the log when the scan began. The scan skips later events, because
   * that reader will deliver them.
   */
  readonly seen: LogPosition
}

/**
 * Rereads part of the log to reload backlogs. A backlog is the unfinished events of one key that did not fit into that
 * key's in-memory queue (lane).
 *
 * The scan starts at the oldest backlog of any nearly empty lane. This lets the lane that is furthest behind catch up
 * with the others, so that one later scan can serve them all.
 */
export class BacklogScan {
  readonly #buffer: EventBuffer
  readonly #targets = new Map<string, Target>()
  readonly from: LogPosition
  readonly #to: LogPosition

  /** Returns undefined if no key that is about to run out of buffered events has more outside these partitions. */
  static plan(buffer: EventBuffer, unavailable: readonly number[]): BacklogScan | undefined {
    const readable: Readable = (to) =>
      to.map((offset, partition) => (unavailable.includes(partition) ? 0 : offset))
    const waits = ({ from, to }: Backlog): boolean => !isAtLeast(from, to) && isAtLeast(from, readable(to))
    const starving = [...buffer.starving].filter(({ backlog }) => !waits(backlog!))
    if (starving.length === 0) return undefined
    const refillable = buffer.refillable.filter(({ backlog }) => !waits(backlog!))
    return new BacklogScan(buffer, { starving, refillable }, readable)
  }

  private constructor(
    buffer: EventBuffer,
    { starving, refillable }: Record<'starving' | 'refillable', readonly Lane[]>,
    readable: Readable,
  ) {
    this.#buffer = buffer
    const oldest = starving
      .map(({ backlog }) => backlog!.from)
      .reduce((left, right) => (countBetween([], right) < countBetween([], left) ? right : left))
    let [from, to] = [oldest, oldest]
    for (const lane of [...starving, ...refillable]) {
      const backlog = lane.backlog!
      if (countBetween(oldest, backlog.from) + countBetween(backlog.from, oldest) > NEAR_EVENTS) continue
      this.#targets.set(lane.key, { lane, backlog, seen: lane.slot.next })
      from = earlier(from, backlog.from)
      to = later(to, backlog.to)
    }
    this.from = from
    this.#to = readable(to)
  }

  /**
   * Whether this scan is short enough to reload all the missing events of its keys. During such a scan, the consumer
   * stops reading new events. Otherwise the backlog of a busy key would keep growing and never be cleared.
   */
  get isShort(): boolean {
    return countBetween(this.from, this.#to) <= NEAR_EVENTS
  }

  async run(log: EventLog, topic: string, signal: AbortSignal): Promise<void> {
    this.endAt(await this.#read(log, topic, signal))
  }

  /** Records that the scan's keys have no more events to reload before `position`. */
  endAt(position: LogPosition): void {
    for (const target of this.#targets.values()) this.#end(target, position)
  }

  /**
   * Reads the log, and adds the events of the keys in `#targets` to their in-memory queues. Returns the log position
   * that the scan reached.
   */
  async #read(log: EventLog, topic: string, signal: AbortSignal): Promise<LogPosition> {
    let position = this.from
    let count = 0
    for await (const events of log.read(topic, { from: position, to: this.#to, signal })) {
      for (const event of events) {
        const target = lookUpKey(this.#targets, event)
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
