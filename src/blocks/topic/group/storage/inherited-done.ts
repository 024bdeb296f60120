import type { EventPlace } from '../../../../ports/event-log/event-log.ts'
import type { KeyValueStore } from '../../../../ports/key-value/key-value-store.ts'
import { type GroupRows, offsetOfKey } from './group-rows.ts'

/** More than a member can finish during an outage, which its buffer limits. */
const ROWS_MAX = 10_000
/** The key of a done row has 15 digits for the offset. */
const OFFSET_MAX = 10 ** 15 - 1

/** The offsets that have a done row, from `first` to `last`. */
interface Window {
  readonly first: number
  readonly last: number
  readonly offsets: ReadonlySet<number>
}

/**
 * Looks up the done rows that earlier owners of a slot (virtual partition) have written. Those owners are fenced off, so one
 * range read for each partition answers for all the events that follow.
 */
export class InheritedDone {
  readonly #windows = new Map<number, Promise<Window>>()

  async has(store: KeyValueStore, rows: GroupRows, slot: number, event: EventPlace): Promise<boolean> {
    const { partition, offset } = event
    const reading = this.#windows.getOrInsertComputed(partition, () => readWindow(store, rows, slot, event))
    const { first, last, offsets } = await reading.catch((error: unknown) => {
      this.#windows.delete(partition)
      throw error
    })
    if (first <= offset && offset <= last) return offsets.has(offset)
    return (await store.get(rows.done(slot, event))).exists
  }
}

async function readWindow(
  store: KeyValueStore,
  rows: GroupRows,
  slot: number,
  event: EventPlace,
): Promise<Window> {
  const range = {
    from: rows.done(slot, event),
    to: rows.done(slot, { partition: event.partition, offset: OFFSET_MAX }),
  }
  const offsets = new Set<number>()
  let last = event.offset
  let count = 0
  for await (const { key } of store.range(range, { limit: ROWS_MAX })) {
    count++
    const found = offsetOfKey(key)
    if (found !== undefined) offsets.add((last = found.offset))
  }
  return { first: event.offset, last: count < ROWS_MAX ? Number.POSITIVE_INFINITY : last, offsets }
}
