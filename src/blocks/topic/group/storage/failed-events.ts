import { utf8 } from '../../../../foundation/bytes.ts'
import type { EventPlace, LogPosition } from '../../../../ports/event-log/event-log.ts'
import { isBefore } from '../../../../ports/event-log/position.ts'
import type {
  Comparison,
  KeyValueStore,
  Operation,
  StoredRow,
} from '../../../../ports/key-value/key-value-store.ts'
import type { AttemptCounts } from '../../../core/failure-policy.ts'
import { decodeRow } from './checkpoint.ts'
import { offsetId } from './group-rows.ts'

export interface FailedEvent {
  /** The attempt counts. The field name is part of the stored format. */
  readonly tries: AttemptCounts
  /** How often the handler has started. */
  readonly runs: number
  /** How many deliveries to remote consumers have expired. */
  readonly crashes?: number | undefined
  readonly firstError: string
  /** When the retry is due, in milliseconds since 1970. Only set if the application chose the delay. */
  readonly retryAtMs?: number | undefined
  /** For a replayed dead letter, the version of its row. Each replay has its own attempts. */
  readonly replay?: number | undefined
}

/** The rows of earlier releases lack `runs`. */
export const upgradeFailure = <Failure extends FailedEvent>(stored: Failure): Failure => ({
  ...stored,
  runs: stored.runs ?? stored.tries.counted + (stored.tries.spared ?? 0),
})

type StoredFailure = FailedEvent & EventPlace

/**
 * The maximum number of failing events whose attempt counts are passed to the next member in a rebalance. That many fit
 * in one row even with the longest error messages. The counts of further events restart at zero, unless they have retry rows.
 */
const HANDED_OVER_MAX = 64

/**
 * The attempt counts of the events in one slot (virtual partition) that wait for a retry. They are stored when a
 * rebalance moves the slot to another member. Otherwise frequent rebalances would let an event that always fails block
 * its key indefinitely.
 */
export class FailedEvents {
  readonly #key: Uint8Array
  readonly #byOffset: Map<string, StoredFailure>
  #isStored: boolean

  /** Decodes the attempt counts that the previous owner stored. Throws a `corrupt` error if the row is malformed. */
  static decode(row: StoredRow): FailedEvents {
    return decodeRow(row, 'a list of failed events', (value) => {
      const stored = JSON.parse(value) as StoredFailure[]
      if (!stored.every(({ tries }) => Number.isSafeInteger(tries.counted))) throw new Error('no attempts')
      return new FailedEvents(row.key, stored.map(upgradeFailure))
    })
  }

  constructor(key: Uint8Array, stored: readonly StoredFailure[], isStored = stored.length > 0) {
    this.#key = key
    this.#byOffset = new Map(stored.map((failure) => [offsetId(failure), failure]))
    this.#isStored = isStored
  }

  get(event: EventPlace): FailedEvent | undefined {
    return this.#byOffset.size === 0 ? undefined : this.#byOffset.get(offsetId(event))
  }

  record(event: EventPlace, failure: FailedEvent): void {
    this.#byOffset.set(offsetId(event), { ...failure, partition: event.partition, offset: event.offset })
  }

  /** Adds the counts of a retry row, unless the previous owner has handed over later ones. */
  restore(event: EventPlace, failure: FailedEvent): void {
    const known = this.get(event)
    const ahead = (known?.replay ?? 0) - (failure.replay ?? 0) || (known?.runs ?? 0) - failure.runs
    if (ahead <= 0) this.record(event, failure)
  }

  delete(event: EventPlace): void {
    if (this.#byOffset.size > 0) this.#byOffset.delete(offsetId(event))
  }

  /** The events whose counts belong to a replayed dead letter. */
  get replayed(): EventPlace[] {
    return [...this.#byOffset.values()].filter(({ replay }) => replay !== undefined)
  }

  /** Whether a stored row is of no use once the slot's position is `done`. */
  isObsoleteAt(done: LogPosition): boolean {
    return (
      this.#isStored &&
      [...this.#byOffset.values()].every((failure) => failure.replay === undefined && isBefore(failure, done))
    )
  }

  /** Records that an offset commit has deleted the stored row. */
  dropped(): void {
    this.#isStored = false
  }

  async handOver(
    store: KeyValueStore,
    done: LogPosition,
    owner: Comparison,
    isReplaying: (event: EventPlace) => boolean,
  ): Promise<void> {
    const unfinished = [...this.#byOffset.values()].filter((failure) =>
      failure.replay === undefined ? !isBefore(failure, done) : isReplaying(failure),
    )
    if (unfinished.length === 0 && !this.#isStored) return
    const key = this.#key
    const value = utf8(JSON.stringify(unfinished.slice(0, HANDED_OVER_MAX)))
    const operation: Operation =
      unfinished.length === 0 ? { kind: 'delete', key } : { kind: 'put', key, value }
    await store.commit({ comparisons: [owner], operations: [operation] })
  }
}
