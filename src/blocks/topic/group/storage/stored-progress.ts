import type { EventPlace, LogEvent, LogPosition } from '../../../../ports/event-log/event-log.ts'
import { earlier, isBefore, later } from '../../../../ports/event-log/position.ts'
import type { KeyValueStore, RangeOptions, StoredRow } from '../../../../ports/key-value/key-value-store.ts'
import { hasCode } from '../../../core/classify-error.ts'
import { type Checkpoint, decodeCheckpoint, decodePosition, isDoneAt } from './checkpoint.ts'
import { type GroupRows, offsetId, offsetOfKey, partsOf, SLOTS, slotOf } from './group-rows.ts'

/**
 * The events that a consumer group has handled, according to its rows. It is for inspection; members use `loadSlots`.
 */
export class StoredProgress {
  readonly #positions: LogPosition[] = Array.from({ length: SLOTS }, () => [])
  readonly #checkpoints = new Map<number, Checkpoint>()
  readonly #done = new Map<string, EventPlace>()

  /**
   * Reads a group's progress from the store. With `options.limit`, per-event done markers beyond the limit are left
   * out.
   */
  static async read(store: KeyValueStore, rows: GroupRows, options: RangeOptions): Promise<StoredProgress> {
    const progress = new StoredProgress()
    let count = 0
    for await (const row of store.range(rows.progress, options)) {
      progress.#add(row)
      count++
    }
    // The committed offsets sort last among the progress rows, so read them separately if the limit may have cut them
    // off.
    if (count === options.limit)
      for await (const row of store.range(rows.positions, options)) progress.#add(row)
    return progress
  }

  /** The position before which every event is done. */
  get first(): LogPosition {
    return this.#positions.reduce(earlier)
  }

  /** The position before which every event is done, except those of some keys. */
  firstExcept(isExcepted: (key: string) => boolean): LogPosition {
    const firsts = this.#positions.map((position, slot) => {
      const { next = [], behind = [] } = this.#checkpoints.get(slot) ?? {}
      let first: LogPosition = next
      for (const [key, from] of behind) if (!isExcepted(key)) first = earlier(first, from)
      return later(position, first)
    })
    return firsts.reduce(earlier)
  }

  setCheckpoint(slot: number, checkpoint: Checkpoint): void {
    this.#checkpoints.set(slot, checkpoint)
  }

  /**
   * The furthest position that any committed offset or checkpoint reaches. A later event is done only if it has its own
   * done marker.
   */
  get last(): LogPosition {
    return [...this.#positions, ...[...this.#checkpoints.values()].map(({ next }) => next)].reduce(later)
  }

  get doneRows(): readonly EventPlace[] {
    return [...this.#done.values()]
  }

  isDone(event: LogEvent): boolean {
    const slot = slotOf(event.key)
    const checkpoint = this.#checkpoints.get(slot)
    if (checkpoint !== undefined && isDoneAt(checkpoint, event)) return true
    return isBefore(event, this.#positions[slot]!) || this.#done.has(offsetId(event))
  }

  #add(row: StoredRow): void {
    const [, kind, name] = partsOf(row.key)
    const slot = Number(name)
    if (this.#positions[slot] === undefined) return
    const event = kind === 'done' ? offsetOfKey(row.key) : undefined
    try {
      if (event !== undefined) this.#done.set(offsetId(event), event)
      else if (kind === 'position') this.#positions[slot] = decodePosition(row)
      else if (kind === 'checkpoint') this.#checkpoints.set(slot, decodeCheckpoint(row))
    } catch (error) {
      // Skip a malformed row; the group member that needs it reports it. The events that it covers count as not done,
      // so the problem shows up as lag.
      if (!hasCode(error, 'corrupt')) throw error
    }
  }
}
