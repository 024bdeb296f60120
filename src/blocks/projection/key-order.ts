import type { LogEvent } from '../../ports/event-log/event-log.ts'

/** Keys that are applied too early are at the start of the added partitions, so the first keys are the ones to watch. */
const KEYS_MAX = 100_000

/** Detects a key whose events are applied out of order, because adding partitions has moved it to another partition. */
export class KeyOrder {
  readonly #latest = new Map<string, Pick<LogEvent, 'partition' | 'timeMs'>>()

  /** Records an applied event, and returns whether a newer event of its key was applied from another partition. */
  isOvertaken(event: LogEvent): boolean {
    const { id, key, partition, timeMs, isKeyless } = event
    // By default, the key of an event is its unique id.
    if (isKeyless || key === id) return false
    const latest = this.#latest.get(key)
    if (latest !== undefined && latest.timeMs > timeMs) return latest.partition !== partition
    if (latest !== undefined || this.#latest.size < KEYS_MAX) this.#latest.set(key, { partition, timeMs })
    return false
  }
}
