import { checksum } from '../../foundation/checksum.ts'
import type { EventLog, EventPlace, LogEvent, LogPosition } from '../../ports/event-log/event-log.ts'
import { countBetween, later } from '../../ports/event-log/position.ts'

/** How many events of each partition are remembered. It is ten times the largest batch that the relay can repeat. */
const WINDOW_EVENTS = 5_000

/** Other producers may reuse an id, so a duplicate must also have the same time, key and data. */
const fingerprintOf = (event: LogEvent): string =>
  `${event.timeMs} ${checksum(event.data)} ${event.id} ${event.key}`

/**
 * Recognizes the events that an external log holds twice, because the outbox relay has repeated a batch. It stores
 * nothing: a new leader reads the events before its checkpoint again.
 */
export class Duplicates {
  readonly #firstPlaces = new Map<string, EventPlace>()
  /** The fingerprints of each partition, in a ring buffer. */
  readonly #windows: { readonly fingerprints: string[]; next: number }[] = []

  /** Remembers the events that precede `position`, as far back as `start`. */
  static async before(
    { log, name }: { readonly log: EventLog; readonly name: string },
    {
      start,
      position,
      signal,
    }: { readonly start: LogPosition; readonly position: LogPosition; readonly signal: AbortSignal },
  ): Promise<Duplicates> {
    const duplicates = new Duplicates()
    const from = later(
      start,
      position.map((offset) => offset - WINDOW_EVENTS),
    )
    if (countBetween(from, position) > 0)
      for await (const events of log.read(name, { from, to: position, signal }))
        for (const event of events) duplicates.isDuplicate(event)
    return duplicates
  }

  /** Whether the event was seen at another place. A repeated call gives the same answer, so a batch can be retried. */
  isDuplicate(event: LogEvent): boolean {
    const { partition, offset } = event
    const fingerprint = fingerprintOf(event)
    const first = this.#firstPlaces.get(fingerprint)
    if (first !== undefined) return first.partition !== partition || first.offset !== offset
    this.#firstPlaces.set(fingerprint, { partition, offset })
    const window = (this.#windows[partition] ??= { fingerprints: [], next: 0 })
    const oldest = window.fingerprints[window.next]
    if (oldest !== undefined) this.#firstPlaces.delete(oldest)
    window.fingerprints[window.next] = fingerprint
    window.next = (window.next + 1) % WINDOW_EVENTS
    return false
  }
}
