import type { LogEvent, LogPosition } from '../../../ports/event-log/event-log.ts'
import type { Comparison } from '../../../ports/key-value/key-value-store.ts'
import type { Slot } from './slot.ts'

/** An event in memory. */
export interface Entry {
  /** Its `data` is empty while `isUnloaded`. */
  event: LogEvent
  isUnloaded?: boolean
  /** The position of the event. Earlier events of its key are done, or precede it in the lane. */
  readonly from: LogPosition
  /** For a replayed dead letter, the row that holds it. Such an event is not read from the log, and does not hold the position back. */
  readonly replay?: Comparison
  /** What it counts toward the limit of the buffer. */
  sizeBytes: number
}

/** The events of a key that were left in the log. */
export interface Backlog {
  /** None of them is before this position. */
  from: LogPosition
  /** All of them are before this position. */
  to: LogPosition
}

/** The unfinished events of one key, in order: first those in memory, then those of the backlog. Only the first is ever in flight. */
export class Lane {
  readonly slot: Slot
  readonly key: string
  entries: Entry[] = []
  backlog: Backlog | undefined
  /** The sum over its entries. */
  sizeBytes = 0
  /** Set from the first failure of its first event until that event is done. */
  retry: { readonly keptBytes: number } | undefined

  constructor(slot: Slot, key: string) {
    this.slot = slot
    this.key = key
  }

  /** The position before which all events of the key are done; undefined if it has only replayed events. */
  get position(): LogPosition | undefined {
    for (const { from, replay } of this.entries) if (replay === undefined) return from
    return this.backlog?.from
  }

  /** The size of the entries after the first. They can be evicted. */
  get tailBytes(): number {
    return this.sizeBytes - (this.entries[0]?.sizeBytes ?? 0)
  }
}
