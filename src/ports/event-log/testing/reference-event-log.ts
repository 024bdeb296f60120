import { utf8 } from '../../../foundation/bytes.ts'
import { checksum } from '../../../foundation/checksum.ts'
import { compactedBefore } from '../compacted.ts'
import type {
  EventLog,
  EventPlace,
  LogEvent,
  LogExtent,
  LogPosition,
  NewEvent,
  ReadLogOptions,
} from '../event-log.ts'

interface Partition {
  readonly events: LogEvent[]
  start: number
}

/**
 * The executable specification of `EventLog`: one in-memory array per partition, written for clarity rather than speed.
 */
export class ReferenceEventLog implements EventLog {
  readonly guarantees = { engine: 'reference', durability: 'memory', atomic: true } as const
  readonly #partitions: number
  readonly #topics = new Map<string, readonly Partition[]>()
  readonly #listeners = new Set<() => void>()

  constructor({ partitions = 1 }: { readonly partitions?: number } = {}) {
    this.#partitions = partitions
  }

  async append(topic: string, events: readonly NewEvent[]): Promise<readonly EventPlace[]> {
    const places = events.map((event) => {
      const partition = checksum(utf8(event.key)) % this.#partitions
      const { events: kept, start } = this.#topic(topic)[partition]!
      const place = { partition, offset: start + kept.length }
      kept.push({ ...event, ...place })
      return place
    })
    for (const listener of [...this.#listeners]) listener()
    return places
  }

  async *read(topic: string, { from, to, signal }: ReadLogOptions): AsyncIterable<readonly LogEvent[]> {
    const next = [...from]
    while (signal?.aborted !== true) {
      const found = this.#topic(topic).flatMap(({ events, start }, partition) => {
        if (next[partition]! < start) throw compactedBefore(topic, next, this.#extent(topic).start)
        const end = to === undefined ? undefined : Math.max(0, (to[partition] ?? 0) - start)
        return events.slice(next[partition]! - start, end)
      })
      for (const { partition, offset } of found) next[partition] = offset + 1
      if (found.length > 0) yield found
      if (to !== undefined) return
      if (found.length === 0) await this.#change(signal)
    }
  }

  async extent(topic: string): Promise<LogExtent> {
    return this.#extent(topic)
  }

  async trim(topic: string, before: LogPosition): Promise<void> {
    for (const [index, partition] of this.#topic(topic).entries()) {
      const count = Math.min(Math.max(0, before[index]! - partition.start), partition.events.length)
      partition.events.splice(0, count)
      partition.start += count
    }
  }

  #extent(topic: string): LogExtent {
    const partitions = this.#topic(topic)
    return {
      start: partitions.map(({ start }) => start),
      end: partitions.map(({ start, events }) => start + events.length),
    }
  }

  #topic(name: string): readonly Partition[] {
    return this.#topics.getOrInsertComputed(name, () =>
      Array.from({ length: this.#partitions }, () => ({ events: [], start: 0 })),
    )
  }

  #change(signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        this.#listeners.delete(end)
        signal?.removeEventListener('abort', end)
        resolve()
      }
      this.#listeners.add(end)
      signal?.addEventListener('abort', end, { once: true })
    })
  }
}
