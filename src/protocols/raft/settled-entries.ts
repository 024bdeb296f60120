import { logIndex, type Term, term } from '../../foundation/ids.ts'
import type { Entry, EntryKind } from './entry.ts'

const PAGE_ENTRIES = 1_024
const COLUMNS = 3

/**
 * A fixed-size page of applied log entries, stored in arrays instead of one object per entry. `numbers` holds three
 * values per entry: the term, and the offset and length of the entry's data within its element of `buffers`.
 */
interface Page {
  readonly buffers: (ArrayBufferLike | undefined)[]
  readonly numbers: Float64Array
  /** The kinds of the entries that are not commands, by offset in the page. */
  kinds: Map<number, EntryKind> | undefined
}

/**
 * Compact storage for applied entries, which the log keeps for lagging followers and rarely reads. Keeping two heap
 * objects per entry would make garbage collection slow, so entry objects are created only on demand.
 */
export class SettledEntries {
  readonly #pages: Page[] = []
  /** The log index of the first slot of the first page. */
  #start: number
  #next: number

  /** Creates an empty store whose first entry will have index `next`. */
  constructor(next: number) {
    this.#start = next
    this.#next = next
  }

  /** The index after the last entry. */
  get next(): number {
    return this.#next
  }

  push({ term, kind, data }: Entry): void {
    const position = (this.#next - this.#start) % PAGE_ENTRIES
    if (position === 0) {
      this.#pages.push({
        buffers: [],
        numbers: new Float64Array(PAGE_ENTRIES * COLUMNS),
        kinds: undefined,
      })
    }
    const page = this.#pages[this.#pages.length - 1]!
    page.buffers.push(data.buffer)
    const at = position * COLUMNS
    page.numbers[at] = term
    page.numbers[at + 1] = data.byteOffset
    page.numbers[at + 2] = data.length
    if (kind !== 'command') {
      page.kinds ??= new Map()
      page.kinds.set(position, kind)
    }
    this.#next++
  }

  at(index: number): Entry {
    const page = this.#pageOf(index)
    const position = this.#offsetOf(index)
    const at = position * COLUMNS
    const data = new Uint8Array(page.buffers[position]!, page.numbers[at + 1]!, page.numbers[at + 2]!)
    const kind = page.kinds?.get(position) ?? 'command'
    return { index: logIndex(index), term: term(page.numbers[at]!), kind, data }
  }

  termAt(index: number): Term {
    return term(this.#pageOf(index).numbers[this.#offsetOf(index) * COLUMNS]!)
  }

  dataBytesAt(index: number): number {
    return this.#pageOf(index).numbers[this.#offsetOf(index) * COLUMNS + 2]!
  }

  /** Forgets the oldest entry, at `index`. */
  drop(index: number): void {
    const position = this.#offsetOf(index)
    this.#pages[0]!.buffers[position] = undefined
    if (position < PAGE_ENTRIES - 1) return
    this.#pages.shift()
    this.#start += PAGE_ENTRIES
  }

  #pageOf(index: number): Page {
    return this.#pages[Math.floor((index - this.#start) / PAGE_ENTRIES)]!
  }

  #offsetOf(index: number): number {
    return (index - this.#start) % PAGE_ENTRIES
  }
}
