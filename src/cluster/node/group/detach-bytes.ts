import type { Entry } from '../../../protocols/raft/entry.ts'

/** Commands are copied out of their buffer only if it is larger than twice their size plus this many bytes. */
const SLACK_BYTES = 256
const SLAB_BYTES = 16 << 10

/**
 * A slab allocator: packs copies of many commands into one buffer. A partition receives only a few commands per
 * message, so allocating a buffer per message would cost more than the commands themselves.
 */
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
 * Copies commands out of buffers that mostly hold other data. Commands arrive as views of network messages or log
 * segments. The log and the change feed keep commands for a long time, which would keep those whole buffers in memory.
 * After this call, the commands retain at most about twice their own size.
 *
 * Commands from the same buffer are expected to be adjacent in the list.
 */
export const detachCommands = (commands: readonly Uint8Array[], slab?: Slab): readonly Uint8Array[] =>
  own(commands, itself, (_, data) => data, slab)

/** Copies the commands of log entries out of buffers that mostly hold other data, as `detachCommands` does. */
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
  for (let first = 0; first < items.length;) {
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
