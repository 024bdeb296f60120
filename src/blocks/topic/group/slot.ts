import { setMaxListeners } from 'node:events'
import type { EventPlace, LogEvent, LogPosition } from '../../../ports/event-log/event-log.ts'
import { after, earlier, isAtLeast, isBefore, later } from '../../../ports/event-log/position.ts'
import type { Comparison } from '../../../ports/key-value/key-value-store.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import type { Checkpoint } from './checkpoint.ts'
import type { DoneRows } from './done-rows.ts'
import { Drain } from './drain.ts'
import type { FailedEvents } from './failed-events.ts'
import { offsetId } from './group-rows.ts'
import type { Backlog, Entry } from './lane-entry.ts'
import type { OwnedSlot } from './membership.ts'

/** Starts the name of a keyless event's lane. Keys are well-formed strings, so none starts with a lone surrogate. */
const KEYLESS = '\udc00'

export interface SlotStart {
  /** The committed position: all events of the slot before it are done. */
  readonly position: LogPosition
  /** The row that stores `position`. */
  readonly row: Comparison
  readonly checkpoint: Checkpoint | undefined
  readonly doneRows: DoneRows
  readonly failures: FailedEvents
}

/**
 * The in-memory state of a slot that this member owns: how far it has read the log, and which events are unfinished.
 */
export class Slot {
  readonly owned: OwnedSlot
  readonly failures: FailedEvents
  readonly doneRows: DoneRows
  readonly drain: Drain
  /** The lanes by event key. Every event before `next` is either done or in one of them. */
  readonly lanes = new Map<string, Lane>()
  readonly #losing = new AbortController()
  readonly #aborting = new AbortController()
  readonly #lost: () => void
  #next: LogPosition
  /** The committed position. */
  stored: LogPosition
  row: Comparison
  /** The `next` of the stored checkpoint, if there is one. */
  checkpointed: LogPosition | undefined
  /** Events finished since the last checkpoint. */
  finishedCount = 0
  /** Asks the next offset commit to rewrite the owner row, which fences off every attempt that has started. */
  isRenewalDue = false
  /**
   * For each partition, the range of offsets with a confirmation in doubt: it had no response, and may still commit.
   */
  readonly #inDoubt = new Map<number, { readonly first: number; readonly last: number }>()

  /** `lost` is called after `signal` has been aborted. */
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
    // Every handler in flight may add a listener to the signal.
    setMaxListeners(0, this.signal, this.handlerSignal)
  }

  /** Aborted when another member owns the slot, or may own it. */
  get signal(): AbortSignal {
    return this.#losing.signal
  }

  /** Aborted with `signal`, and also by a shutdown, during which the slot still commits its offsets. */
  get handlerSignal(): AbortSignal {
    return this.#aborting.signal
  }

  /** The position of the first event that the slot has not seen. */
  get next(): LogPosition {
    return this.#next
  }

  /** The position before which all events of the slot are done. */
  get done(): LogPosition {
    let done = this.#next
    for (const { position } of this.lanes.values()) {
      if (position === undefined || isAtLeast(position, done)) continue
      done = earlier(done, position)
      // The result is never before the committed position, and blocked lanes tend to come first.
      if (isAtLeast(this.stored, done)) break
    }
    return done
  }

  get checkpoint(): Checkpoint {
    const behind = new Map<string, LogPosition>()
    for (const { key, position } of this.lanes.values()) {
      if (position === undefined) continue
      // A checkpoint names the keys of events, so the lanes of keyless events share one entry.
      const eventKey = key.startsWith(KEYLESS) ? '' : key
      behind.set(eventKey, earlier(behind.get(eventKey) ?? position, position))
    }
    return { next: this.#next, behind }
  }

  /**
   * Returns the name of the lane for a new event. A keyless event gets a lane of its own, so that such events run
   * concurrently. While a lane for the empty key exists they join it instead, because a scan of its backlog finds them.
   */
  laneKeyOf(event: LogEvent): string {
    return event.isKeyless && !this.lanes.has('') ? `${KEYLESS}${offsetId(event)}` : event.key
  }

  /** Moves past an event of this slot, and returns its position; undefined if the slot has seen it before. */
  advancePast(event: EventPlace): LogPosition | undefined {
    if (isBefore(event, this.#next)) return undefined
    this.#next = after(this.#next, event)
    return this.#next.with(event.partition, event.offset)
  }

  /** Records that the slot has been offered every event before `position`. */
  advanceTo(position: LogPosition): void {
    this.#next = later(this.#next, position)
  }

  markInDoubt({ partition, offset }: EventPlace): void {
    const { first = offset, last = offset } = this.#inDoubt.get(partition) ?? {}
    this.#inDoubt.set(partition, { first: Math.min(first, offset), last: Math.max(last, offset) })
  }

  /** Whether an in-doubt confirmation of an event before `position` may still commit. */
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

  abortHandlers(reason: unknown): void {
    this.#aborting.abort(reason)
  }

  lose(): void {
    if (this.signal.aborted) return
    this.#losing.abort()
    this.#aborting.abort()
    this.#lost()
    this.owned.lost()
  }
}

/**
 * The unfinished events of one key, in order: first those in memory, then those of the backlog. Only the first is ever
 * in flight.
 */
export class Lane {
  readonly slot: Slot
  readonly key: string
  entries: Entry[] = []
  backlog: Backlog | undefined
  /** The total size of the entries. */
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
