import type { Entry } from '../../../protocols/raft/entry.ts'

/** So much of a buffer may be something else, besides as much as the commands in it take. */
const SLACK_BYTES = 256
const SLAB_BYTES = 16 << 10

/** Copies that lie side by side. A partition gets few commands with each message, and a buffer for each few would cost more than they do. */
export class Slab {
  #buffer: ArrayBuffer
  #usedBytes = 0

  constructor(sizeBytes = 0) {
    this.#buffer = new ArrayBuffer(sizeBytes)
  }

  copy(bytes: Uint8Array): Uint8Array {
    if (this.#usedBytes + bytes.length > this.#buffer.byteLength) {
      if (bytes.length > SLAB_BYTES / 4) return new Uint8Array(bytes)
      this.#buffer = new ArrayBuffer(SLAB_BYTES)
      this.#usedBytes = 0
    }
    const copy = new Uint8Array(this.#buffer, this.#usedBytes, bytes.length)
    this.#usedBytes += bytes.length
    copy.set(bytes)
    return copy
  }
}

/**
 * Commands as the log and the change feed keep them for long: views of the messages that they came in, or of segments
 * that were read, and these stay in memory with them. So where a buffer is mostly something else (reads, heartbeats,
 * zeros), the commands are copied out of it. What they hold is then at most twice their size and a little.
 *
 * Those of one buffer stand beside each other.
 */
export const detachCommands = (commands: readonly Uint8Array[], slab?: Slab): readonly Uint8Array[] =>
  own(commands, itself, (_, data) => data, slab)

/** As `detachCommands`. */
export const detachEntries = (entries: readonly Entry[], slab?: Slab): readonly Entry[] =>
  own(
    entries,
    ({ data }) => data,
    ({ index, term, kind }, data) => ({ index, term, kind, data }),
    slab,
  )

const itself = (command: Uint8Array): Uint8Array => command

function own<Item>(
  items: readonly Item[],
  dataOf: (item: Item) => Uint8Array,
  withData: (item: Item, data: Uint8Array) => Item,
  slab: Slab | undefined,
): readonly Item[] {
  let owned: Item[] | undefined
  for (let first = 0; first < items.length; ) {
    const { buffer } = dataOf(items[first]!)
    let sizeBytes = 0
    let end = first
    for (; end < items.length; end++) {
      const data = dataOf(items[end]!)
      if (data.buffer !== buffer) break
      sizeBytes += data.length
    }
    if (buffer.byteLength > 2 * sizeBytes + SLACK_BYTES) {
      owned ??= [...items]
      const into = slab ?? new Slab(sizeBytes)
      for (let i = first; i < end; i++) owned[i] = withData(items[i]!, into.copy(dataOf(items[i]!)))
    }
    first = end
  }
  return owned ?? items
}
