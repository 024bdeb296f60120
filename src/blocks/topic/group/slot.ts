import { setMaxListeners } from 'node:events'
import type { EventPlace, LogPosition } from '../../../ports/event-log/event-log.ts'
import { after, earlier, isAtLeast, isBefore, later } from '../../../ports/event-log/position.ts'
import type { Comparison } from '../../../ports/key-value/key-value-store.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import type { Checkpoint } from './checkpoint.ts'
import type { DoneRows } from './done-rows.ts'
import { Drain } from './drain.ts'
import type { FailedEvents } from './failed-events.ts'
import type { Backlog, Entry } from './lane-entry.ts'
import type { OwnedSlot } from './membership.ts'

export interface SlotStart {
  /** Everything before it is done. */
  readonly position: LogPosition
  /** The row that says so. */
  readonly row: Comparison
  readonly checkpoint: Checkpoint | undefined
  readonly doneRows: DoneRows
  readonly failures: FailedEvents
}

/** The events of one slot that this member has: what it has seen of the log, and which of that is not done. */
export class Slot {
  readonly owned: OwnedSlot
  readonly failures: FailedEvents
  readonly doneRows: DoneRows
  readonly drain: Drain
  /** By key. Every event before `next` is done, or belongs to one of them. */
  readonly lanes = new Map<string, Lane>()
  readonly #losing = new AbortController()
  readonly #lost: () => void
  #next: LogPosition
  /** What the store has. */
  stored: LogPosition
  row: Comparison
  /** The `next` of the stored checkpoint, if there is one. */
  checkpointed: LogPosition | undefined
  /** Events finished since the last checkpoint. */
  finishedCount = 0
  /** For each partition, the span of offsets in which a confirmation had no response, and may still commit. */
  readonly #inDoubt = new Map<number, { readonly first: number; readonly last: number }>()

  /** `lost` is called when the signal has fired. */
  constructor(runtime: BlockRuntime, owned: OwnedSlot, start: SlotStart, lost: () => void) {
    const { position, row, checkpoint, doneRows, failures } = start
    this.owned = owned
    this.#lost = lost
    this.failures = failures
    this.doneRows = doneRows
    this.drain = new Drain(runtime)
    this.row = row
    this.stored = position
    this.checkpointed = checkpoint?.next
    this.#next = later(position, checkpoint?.next ?? [])
    // Each event that is under way may listen to it.
    setMaxListeners(0, this.signal)
  }

  /** Fires when another member has the slot, or may have it. */
  get signal(): AbortSignal {
    return this.#losing.signal
  }

  /** The first event that it has not seen. */
  get next(): LogPosition {
    return this.#next
  }

  /** The position before which everything is done. */
  get done(): LogPosition {
    let done = this.#next
    for (const { position } of this.lanes.values()) {
      if (position === undefined || isAtLeast(position, done)) continue
      done = earlier(done, position)
      // It never goes back, and blocked lanes tend to be the first.
      if (isAtLeast(this.stored, done)) break
    }
    return done
  }

  get checkpoint(): Checkpoint {
    const behind = new Map<string, LogPosition>()
    for (const { key, position } of this.lanes.values()) if (position !== undefined) behind.set(key, position)
    return { next: this.#next, behind }
  }

  /** Moves past an event of this slot, and returns its position; undefined if the slot has seen it before. */
  advancePast(event: EventPlace): LogPosition | undefined {
    if (isBefore(event, this.#next)) return undefined
    this.#next = after(this.#next, event)
    return this.#next.with(event.partition, event.offset)
  }

  /** It was offered every event up to here. */
  advanceTo(position: LogPosition): void {
    this.#next = later(this.#next, position)
  }

  markInDoubt({ partition, offset }: EventPlace): void {
    const { first = offset, last = offset } = this.#inDoubt.get(partition) ?? {}
    this.#inDoubt.set(partition, { first: Math.min(first, offset), last: Math.max(last, offset) })
  }

  /** Whether something may come true yet that an event before this position was to be confirmed by. */
  hasInDoubtBefore(position: LogPosition): boolean {
    for (const [partition, { first }] of this.#inDoubt) if (first < (position[partition] ?? 0)) return true
    return false
  }

  clearInDoubtBefore(position: LogPosition): void {
    for (const [partition, { first, last }] of this.#inDoubt) {
      const offset = position[partition] ?? 0
      if (last < offset) this.#inDoubt.delete(partition)
      else this.#inDoubt.set(partition, { first: Math.max(first, offset), last })
    }
  }

  lose(): void {
    if (this.signal.aborted) return
    this.#losing.abort()
    this.#lost()
    this.owned.lost()
  }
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
