import type { LogEvent, LogPosition } from '../../../ports/event-log/event-log.ts'
import { headerBytes } from '../../../ports/event-log/headers.ts'
import { after, earlier, isAtLeast, later } from '../../../ports/event-log/position.ts'
import type { Comparison } from '../../../ports/key-value/key-value-store.ts'
import { EVENT_OVERHEAD_BYTES, type GroupLimits } from './group-limits.ts'
import { type Backlog, type Entry, overtakes } from './lane-entry.ts'
import type { Slot } from './slot.ts'
import { Lane } from './slot.ts'
import type { Checkpoint } from './storage/checkpoint.ts'

const NO_DATA = new Uint8Array()

/**
 * Keeps a consumer's unfinished events in memory, in one queue (lane) per key, within a memory limit. At the limit it
 * evicts the newest events of the longest lanes. Evicted events, and later events of their keys, stay only in the log,
 * as the lane's backlog, until a `BacklogScan` reads them again.
 */
export class EventBuffer {
  /** The per-key queues that are about to run out of events in memory, and have more events in the log. */
  readonly starving = new Set<Lane>()
  readonly #limits: GroupLimits
  readonly #runnable: (lane: Lane) => void
  readonly #lanes = new Set<Lane>()
  #sizeBytes = 0
  #tailBytes = 0
  #retryBytes = 0
  #retrying = 0

  /** `runnable` is called when the empty queue (lane) of a key gets an event, so that it can be scheduled. */
  constructor(limits: GroupLimits, runnable: (lane: Lane) => void) {
    this.#limits = limits
    this.#runnable = runnable
  }

  /**
   * Whether reading new events must pause, because the buffer has reached its limit of bytes or keys. Evicting more
   * would not help, because the first event of each key always stays in memory.
   */
  get isFull(): boolean {
    return this.#sizeBytes >= this.#limits.bufferBytes || this.#lanes.size >= this.#limits.keys
  }

  /**
   * Whether there is room to reload evicted events. Reloading can fill the buffer to 1.5 times its normal limit.
   * Without that headroom, new events would take all freed memory, and evicted events would never be reloaded.
   */
  get canRefill(): boolean {
    return this.#sizeBytes < 1.5 * this.#limits.bufferBytes
  }

  /**
   * The per-key queues that have had events evicted, and now have room to reload some. They do not trigger a scan of
   * the log, but are refilled when another key triggers one.
   */
  get refillable(): readonly Lane[] {
    const belowBytes = 0.75 * this.#shareBytes
    return [...this.#lanes].filter(
      ({ backlog, retry, sizeBytes }) => backlog !== undefined && !retry && sizeBytes <= belowBytes,
    )
  }

  /**
   * How many bytes of evicted events one key may reload. Together the keys get at most half of the buffer, so that
   * reloading alone never causes another eviction.
   */
  get #shareBytes(): number {
    return this.#limits.bufferBytes / 2 / Math.max(1, this.#lanes.size - this.#retrying)
  }

  /**
   * Restores a slot (virtual partition) from its checkpoint. Each key that had unfinished events gets an empty queue,
   * with the log range from which those events must be reloaded.
   */
  restore(slot: Slot, { behind }: Checkpoint): void {
    for (const [key, position] of behind) {
      const from = earlier(later(position, slot.stored), slot.next)
      if (isAtLeast(from, slot.next)) continue
      const lane = this.#laneOf(slot, key)
      lane.backlog = { from, to: slot.next }
      this.starving.add(lane)
    }
  }

  /**
   * Adds an event that was just read from the log to the queue of its key. If earlier events of that key were evicted,
   * it only extends the range that must be read again.
   */
  add(slot: Slot, event: LogEvent): void {
    const from = slot.advancePast(event)
    if (from === undefined) return
    const lane = this.#laneOf(slot, slot.laneKeyOf(event))
    if (lane.backlog === undefined) this.#push(lane, entryOf(event, from))
    else lane.backlog.to = after(lane.backlog.to, event)
  }

  /**
   * Adds a replayed dead letter to the queue of its key. `isUnloaded` is true if the payload must be read from the log,
   * because it was too large for the dead letter.
   */
  addReplayed(slot: Slot, event: LogEvent, replay: Comparison, isUnloaded = false): Lane {
    // A replayed event cannot be evicted, so its size counts as 0 toward the buffer's limit.
    const entry: Entry = { event, from: slot.next, replay, isUnloaded, sizeBytes: 0 }
    const lane = this.#laneOf(slot, slot.orderingKeyOf(event))
    // The first event may be running, so it stays in place until `promoteReplays`.
    const index = lane.entries.findIndex((other, i) => i > 0 && overtakes(entry, other))
    if (index === -1) this.#push(lane, entry)
    else lane.entries.splice(index, 0, entry)
    return lane
  }

  /** Moves the first event of a key, which must not be running, behind the replays that were published before it. */
  promoteReplays(lane: Lane): void {
    this.#endRetry(lane)
    this.#resize(lane, () => {
      const first = lane.entries.shift()!
      lane.entries.splice(lane.entries.findLastIndex((entry) => overtakes(entry, first)) + 1, 0, first)
    })
  }

  /**
   * Adds an event that a log scan has reloaded to its key's queue. Returns false if the queue or the buffer is full, or
   * if `backlog` (the range being scanned) is outdated because of a newer eviction.
   */
  refill(lane: Lane, backlog: Backlog, event: LogEvent): boolean {
    if (lane.backlog !== backlog || !this.canRefill) return false
    if (lane.entries.length > 0 && lane.sizeBytes + sizeOf(event) > this.#shareBytes) {
      this.starving.delete(lane)
      return false
    }
    backlog.from = after(backlog.from, event)
    this.#push(lane, entryOf(event, backlog.from.with(event.partition, event.offset)))
    return true
  }

  /**
   * Records that all of a key's evicted events before `position` have been reloaded. Does nothing if `backlog` (the log
   * range that was scanned) is outdated because of a newer eviction.
   */
  refilled(lane: Lane, backlog: Backlog, position: LogPosition): void {
    if (lane.backlog !== backlog) return
    backlog.from = later(backlog.from, position)
    if (!isAtLeast(backlog.from, backlog.to)) return
    lane.backlog = undefined
    this.starving.delete(lane)
    if (lane.entries.length === 0) this.#remove(lane)
  }

  /**
   * Records that the first event in a key's queue has failed and waits for a retry. The event no longer counts toward
   * `bufferBytes`, so that failing keys cannot fill the buffer.
   */
  failed(lane: Lane): void {
    const entry = lane.entries[0]!
    this.starving.delete(lane)
    if (lane.retry === undefined) {
      this.#resize(lane, () => {
        lane.sizeBytes -= entry.sizeBytes
        entry.sizeBytes = 0
      })
      const { length } = entry.event.data
      lane.retry = { keptBytes: this.#retryBytes + length <= this.#limits.retryBytes ? length : 0 }
      this.#retryBytes += lane.retry.keptBytes
      this.#retrying++
    }
    if (entry.replay !== undefined || entry.event.data.length === lane.retry.keptBytes) return
    entry.event = { ...entry.event, data: NO_DATA }
    entry.isUnloaded = true
  }

  /** Removes the first event from a key's queue, once that event is done. */
  finished(lane: Lane): void {
    this.#endRetry(lane)
    this.#resize(lane, () => {
      lane.sizeBytes -= lane.entries.shift()!.sizeBytes
    })
    if (lane.backlog !== undefined) {
      if (lane.sizeBytes <= this.#shareBytes / 2) this.starving.add(lane)
    } else if (lane.entries.length === 0) this.#remove(lane)
  }

  /**
   * Discards the buffered events of a slot (virtual partition) that this member no longer owns. Afterwards `slot.done`
   * is no longer valid, because it is computed from those events.
   */
  drop(slot: Slot): void {
    for (const lane of slot.lanes.values()) {
      this.#endRetry(lane)
      this.#resize(lane, () => Object.assign(lane, { entries: [], sizeBytes: 0, backlog: undefined }))
      this.starving.delete(lane)
      this.#remove(lane)
    }
  }

  #laneOf(slot: Slot, key: string): Lane {
    let lane = slot.lanes.get(key)
    if (lane === undefined) {
      lane = new Lane(slot, key)
      slot.lanes.set(key, lane)
      this.#lanes.add(lane)
    }
    return lane
  }

  #remove(lane: Lane): void {
    lane.slot.lanes.delete(lane.key)
    this.#lanes.delete(lane)
  }

  #endRetry(lane: Lane): void {
    if (lane.retry === undefined) return
    this.#retryBytes -= lane.retry.keptBytes
    this.#retrying--
    lane.retry = undefined
  }

  #push(lane: Lane, entry: Entry): void {
    this.#resize(lane, () => {
      lane.entries.push(entry)
      lane.sizeBytes += entry.sizeBytes
    })
    const { bufferBytes } = this.#limits
    if (this.#sizeBytes >= bufferBytes && this.#tailBytes >= bufferBytes / 4) this.#evict()
    if (lane.entries[0] === entry) this.#runnable(lane)
  }

  /** Applies a change to a key's queue, and updates the buffer's size totals. */
  #resize(lane: Lane, change: () => unknown): void {
    const { sizeBytes, tailBytes } = lane
    change()
    this.#sizeBytes += lane.sizeBytes - sizeBytes
    this.#tailBytes += lane.tailBytes - tailBytes
  }

  /**
   * Frees half of the bytes that can be evicted (all but the first event of each key), by cutting the largest per-key
   * queues down to a common size.
   */
  #evict(): void {
    const shortestFirst = [...this.#lanes]
      .filter(({ tailBytes }) => tailBytes > 0)
      .sort((left, right) => left.tailBytes - right.tailBytes)
    let leftBytes = this.#tailBytes / 2
    for (const [i, lane] of shortestFirst.entries()) {
      const allowedBytes = leftBytes / (shortestFirst.length - i)
      if (lane.tailBytes > allowedBytes) this.#resize(lane, () => cut(lane, allowedBytes))
      leftBytes -= lane.tailBytes
    }
  }
}

function cut(lane: Lane, tailBytes: number): void {
  const replayed: Entry[] = []
  let backlog = lane.backlog
  while (lane.tailBytes > tailBytes) {
    const entry = lane.entries.pop()!
    lane.sizeBytes -= entry.sizeBytes
    if (entry.replay !== undefined) replayed.push(entry)
    else backlog = { from: entry.from, to: after(backlog?.to ?? [], entry.event) }
  }
  for (const entry of replayed.reverse()) lane.entries.push(entry)
  lane.backlog = backlog
}

const sizeOf = (event: LogEvent): number =>
  EVENT_OVERHEAD_BYTES + event.key.length + event.data.length + headerBytes(event)

/**
 * Returns the event with its own copy of the payload. The original is a view into a whole batch that was read from the
 * log, and would keep that batch from being garbage collected.
 */
export const detached = (event: LogEvent): LogEvent => ({ ...event, data: new Uint8Array(event.data) })

const entryOf = (event: LogEvent, from: LogPosition): Entry => ({
  event: detached(event),
  from,
  sizeBytes: sizeOf(event),
})
