import { anyKeyOf, isAmbiguous, textKeyOf } from '../../../ports/event-log/event-key.ts'
import type { EpochMark, EventPlace, LogEvent, LogPosition } from '../../../ports/event-log/event-log.ts'
import { after, earlier, isAtLeast, isBefore, later } from '../../../ports/event-log/position.ts'
import type { Comparison } from '../../../ports/key-value/key-value-store.ts'
import type { BlockRuntime } from '../../core/block-context.ts'
import { CrashGuard } from './crash-guard.ts'
import { Drain } from './drain.ts'
import type { Unrecorded } from './kept-outcomes.ts'
import { type Backlog, type Entry, overtakes } from './lane-entry.ts'
import type { OwnedSlot } from './membership/membership.ts'
import type { Checkpoint } from './storage/checkpoint.ts'
import type { DoneRows } from './storage/done-rows.ts'
import type { FailedEvents } from './storage/failed-events.ts'
import { offsetId } from './storage/group-rows.ts'
import { InheritedDone } from './storage/inherited-done.ts'

/**
 * The prefix of the queue (lane) name for an event without a key. It is a lone surrogate, so it cannot collide with
 * real keys, which are well-formed strings.
 */
const KEYLESS = '\udc00'

interface FinishedEvent extends EventPlace {
  readonly id: string
  /** See `Delivery.unrecorded`. */
  readonly unrecorded: Unrecorded | undefined
}

export interface SlotStart {
  /** The committed position: all events of the slot before it are done. */
  readonly position: LogPosition
  /** The row that stores `position`. */
  readonly row: Comparison
  readonly checkpoint: Checkpoint | undefined
  readonly doneRows: DoneRows
  readonly failures: FailedEvents
  readonly marks: readonly EpochMark[]
}

/**
 * The in-memory state of a slot that this member owns: how far it has read the log, and which events are unfinished. A
 * slot is a virtual partition: the events whose keys hash to its number.
 */
export class Slot {
  readonly owned: OwnedSlot
  readonly failures: FailedEvents
  readonly doneRows: DoneRows
  readonly inheritedDone = new InheritedDone()
  readonly drain: Drain
  readonly crashGuard: CrashGuard
  /**
   * The queues of unfinished events, by event key. Every event that has been read is either done or belongs to a queue.
   */
  readonly lanes = new Map<string, Lane>()
  readonly #losing = new AbortController()
  readonly #aborting = new AbortController()
  readonly #lost: () => void
  #unwatchHold: (() => void) | undefined
  #next: LogPosition
  /** The committed position. */
  stored: LogPosition
  row: Comparison
  /** What the group has read of an external log, by which a truncation is detected. */
  marks: readonly EpochMark[]
  /** The log position that the slot's stored checkpoint reaches (`Checkpoint.next`), if there is a checkpoint. */
  checkpointed: LogPosition | undefined
  /** The finished events that neither the committed position nor the checkpoint covers yet. */
  readonly finished: FinishedEvent[] = []
  /**
   * Whether the next offset commit must rewrite the slot's owner row, which fences off every attempt that has started.
   */
  isRenewalDue = false
  /**
   * For each partition, the range of offsets whose events have a `tx.confirm` with an unknown outcome: its commit got
   * no response, and may still apply.
   */
  readonly #inDoubt = new Map<number, { readonly first: number; readonly last: number }>()

  /** `lost` is called when this member loses ownership of the slot, after `signal` has been aborted. */
  constructor(runtime: BlockRuntime, owned: OwnedSlot, start: SlotStart, lost: () => void) {
    const { position, row, checkpoint, doneRows, failures } = start
    this.owned = owned
    this.#lost = lost
    this.failures = failures
    this.doneRows = doneRows
    this.drain = new Drain(runtime)
    this.crashGuard = new CrashGuard(owned.isAfterCrash, runtime.clock.wallMs())
    this.row = row
    this.marks = start.marks
    this.stored = position
    this.checkpointed = checkpoint?.next
    this.#next = later(position, checkpoint?.next ?? [])
  }

  /** Aborted when another member owns the slot, or may own it. */
  get signal(): AbortSignal {
    return this.#losing.signal
  }

  /**
   * The abort signal for handlers. It aborts when the slot is lost, unless its hold keeps their claims. It also aborts
   * at a shutdown, during which the slot must still commit its offsets.
   */
  get handlerSignal(): AbortSignal {
    return this.#aborting.signal
  }

  /** The log position up to which events have been read for this slot. */
  get next(): LogPosition {
    return this.#next
  }

  /** The position before which all events of the slot are done. */
  get done(): LogPosition {
    let done = this.#next
    for (const { position } of this.lanes.values()) {
      if (position === undefined || isAtLeast(position, done)) continue
      done = earlier(done, position)
      // Stop searching once `done` is down to the committed position, which is its lower bound. This usually happens
      // early, because the keys that are furthest behind tend to come first in the map.
      if (isAtLeast(this.stored, done)) break
    }
    return done
  }

  get checkpoint(): Checkpoint {
    const behind = new Map<string, LogPosition>()
    for (const { key, position } of this.lanes.values()) {
      if (position === undefined) continue
      // A checkpoint is keyed by event key. Events without a key each have their own queue, so merge them into one
      // entry under the empty key.
      const eventKey = key.startsWith(KEYLESS) ? '' : key
      behind.set(eventKey, earlier(behind.get(eventKey) ?? position, position))
    }
    return { next: this.#next, behind }
  }

  /**
   * Returns the name of the queue (lane) for a new event, which is normally the event's key. Each keyless event gets
   * its own queue, so that keyless events run concurrently.
   *
   * If a queue for the empty key `''` exists, keyless events join that queue instead. It picks up keyless events
   * whenever it reloads events from the log, so separate queues could deliver them twice.
   */
  laneKeyOf(event: LogEvent): string {
    return event.isKeyless && !this.lanes.has('') ? `${KEYLESS}${offsetId(event)}` : this.orderingKeyOf(event)
  }

  /**
   * Returns the name of the queue that keeps the order of an event's key. The checkpoint of an earlier release has only the
   * text of a binary key, so until the queue that was restored from it is empty, it holds all keys with that text.
   */
  orderingKeyOf(event: LogEvent): string {
    const { key } = event
    if (!isAmbiguous(key)) return key
    const shared = anyKeyOf(textKeyOf(key))
    return this.lanes.has(shared) ? shared : key
  }

  /**
   * Advances `next` past an event of this slot, and returns the event's log position. Returns undefined if the event
   * was already read.
   */
  advancePast(event: EventPlace): LogPosition | undefined {
    if (isBefore(event, this.#next)) return undefined
    this.#next = after(this.#next, event)
    return this.#next.with(event.partition, event.offset)
  }

  /** Advances `next`, after all of this slot's events before `position` have been read. */
  advanceTo(position: LogPosition): void {
    this.#next = later(this.#next, position)
  }

  markInDoubt({ partition, offset }: EventPlace): void {
    const { first = offset, last = offset } = this.#inDoubt.get(partition) ?? {}
    this.#inDoubt.set(partition, { first: Math.min(first, offset), last: Math.max(last, offset) })
  }

  /** Whether an event before `position` has a `tx.confirm` whose outcome is unknown, and which may still commit. */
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
    const { hold } = this.owned
    if (hold.outlastsLease && !this.drain.isIdle) this.#unwatchHold = hold.watch(() => this.#aborting.abort())
    else this.#aborting.abort()
    this.#lost()
    this.owned.lost()
  }

  /** Called when an attempt has ended. The last one ends the hold on a lost slot. */
  finishedAttempt(lane: Lane): void {
    this.drain.finished(lane)
    if (this.#unwatchHold === undefined || !this.drain.isIdle) return
    this.#unwatchHold()
    this.#aborting.abort()
  }
}

/**
 * The queue of one key's unfinished events, in order: first those in memory (`entries`), then those that are only in
 * the log (`backlog`). Only the first event is ever being handled.
 */
export class Lane {
  readonly slot: Slot
  readonly key: string
  entries: Entry[] = []
  backlog: Backlog | undefined
  /** The total size of the entries. */
  sizeBytes = 0
  /**
   * Set while the event at the head of the queue is being retried. `keptBytes` is how much of its payload stays in
   * memory between attempts.
   */
  retry: { readonly keptBytes: number } | undefined

  constructor(slot: Slot, key: string) {
    this.slot = slot
    this.key = key
  }

  /**
   * The log position before which all events of this key are done. Undefined if the queue holds only replayed dead
   * letters.
   */
  get position(): LogPosition | undefined {
    for (const { from, replay } of this.entries) if (replay === undefined) return from
    return this.backlog?.from
  }

  /** Whether a replayed dead letter waits to take the place of the first event. */
  get isOvertaken(): boolean {
    return this.entries.length > 1 && overtakes(this.entries[1]!, this.entries[0]!)
  }

  /** The total size of the entries that can be evicted, which are all but the first. */
  get tailBytes(): number {
    return this.sizeBytes - (this.entries[0]?.sizeBytes ?? 0)
  }
}
