import { text } from '../../../../foundation/bytes.ts'
import type { EventPlace, LogPosition } from '../../../../ports/event-log/event-log.ts'
import { after, earlier, isAtLeast, isBefore, later } from '../../../../ports/event-log/position.ts'
import type { Comparison, KeyValueStore } from '../../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../../ports/key-value/limits.ts'
import { type GroupRows, offsetOfKey } from './group-rows.ts'

/**
 * Tracks the done markers of one slot (virtual partition). A done marker is a row that is written when an event is
 * confirmed or dead-lettered, and deleted once the committed offset passes the event. A stuck key can hold the offset
 * back until there are millions of markers, so only a limited number are tracked in memory.
 */
export class DoneRows {
  readonly #listedMax: number
  readonly #inheritedBefore: LogPosition
  #listed: EventPlace[] = []
  #unlistedBefore: LogPosition
  #sweptBefore: LogPosition = []

  /**
   * `inheritedBefore` is the log position after the last event that a previous owner of the slot marked as done.
   * `listedMax` is how many rows to remember in memory.
   */
  constructor(inheritedBefore: LogPosition, listedMax: number) {
    this.#listedMax = listedMax
    this.#inheritedBefore = inheritedBefore
    this.#unlistedBefore = inheritedBefore
  }

  /**
   * Returns the log position after the last event of the slot that has a row marking it as done. It reads one row for
   * each partition.
   */
  static async end(store: KeyValueStore, rows: GroupRows, slot: number): Promise<LogPosition> {
    let end: LogPosition = []
    for (let range = rows.doneIn(slot), isFound = true; isFound;) {
      isFound = false
      for await (const { key } of store.range(range, { reverse: true, limit: 1 })) {
        const event = offsetOfKey(key)
        isFound = true
        const isOurs = event !== undefined && text(rows.done(slot, event)) === text(key)
        if (isOurs) end = after(end, event)
        range = { ...range, to: isOurs ? rows.done(slot, { ...event, offset: 0 }) : key }
      }
    }
    return end
  }

  /** Whether a member that owned the slot earlier may have stored a row that marks this event as done. */
  mayBeInherited(event: EventPlace): boolean {
    return isBefore(event, this.#inheritedBefore)
  }

  add({ partition, offset }: EventPlace): void {
    if (this.#listed.length < this.#listedMax) this.#listed.push({ partition, offset })
    else this.#unlistedBefore = after(this.#unlistedBefore, { partition, offset })
  }

  listedBefore(position: LogPosition): readonly EventPlace[] {
    return this.#listed.filter((event) => isBefore(event, position))
  }

  deleted(events: readonly EventPlace[]): void {
    if (events.length > 0) this.#listed = this.#listed.filter((event) => !events.includes(event))
  }

  hasUnlistedBefore(stored: LogPosition): boolean {
    return !isAtLeast(this.#sweptBefore, earlier(stored, this.#unlistedBefore))
  }

  /**
   * Deletes one batch of obsolete done markers: rows that mark single events as done, for events before the committed
   * offset. It scans the store for the markers that are not tracked in memory. Returns false, and deletes nothing, if
   * the slot's owner row has changed.
   */
  async sweep(
    store: KeyValueStore,
    rows: GroupRows,
    { slot, owner, stored }: { slot: number; owner: Comparison; stored: LogPosition },
  ): Promise<boolean> {
    const end = earlier(stored, this.#unlistedBefore)
    const partition = end.findIndex((offset, i) => offset > (this.#sweptBefore[i] ?? 0))
    if (partition === -1) return true
    const from = rows.done(slot, { partition, offset: this.#sweptBefore[partition] ?? 0 })
    const to = rows.done(slot, { partition, offset: end[partition]! })
    const limit = limits.commitOperationsMax
    const keys: Uint8Array[] = []
    for await (const { key } of store.range({ from, to }, { limit })) keys.push(key)
    const operations = keys.map((key) => ({ kind: 'delete', key }) as const)
    if (keys.length > 0 && !(await store.commit({ comparisons: [owner], operations })).committed) return false
    const last = keys.length < limit ? { partition, offset: end[partition]! - 1 } : offsetOfKey(keys.at(-1)!)
    if (last !== undefined) this.#sweptBefore = later(this.#sweptBefore, after([], last))
    return true
  }
}
