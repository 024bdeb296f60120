import { utf8 } from '../../../foundation/bytes.ts'
import type { EventPlace, LogPosition } from '../../../ports/event-log/event-log.ts'
import { isBefore } from '../../../ports/event-log/position.ts'
import type {
  Comparison,
  KeyValueStore,
  Operation,
  StoredRow,
} from '../../../ports/key-value/key-value-store.ts'
import type { AttemptCounts } from '../../core/failure-policy.ts'
import { decodeRow } from './checkpoint.ts'

export interface Failure {
  readonly tries: AttemptCounts
  readonly firstError: string
}

type PlacedFailure = Failure & EventPlace

/** So many fit in a row, with the longest errors. The events after them begin to count anew. */
const HANDED_OVER_MAX = 64

const nameOf = ({ partition, offset }: EventPlace): string => `${partition}.${offset}`

/**
 * The events of one slot that wait for another try. They are stored when the slot moves to another member. Otherwise an event that always fails would
 * block its key for as long as members come and go.
 */
export class Failures {
  readonly #key: Uint8Array
  readonly #byPlace: Map<string, PlacedFailure>
  readonly #isStored: boolean

  /** Throws `corrupt`. */
  static decode(row: StoredRow): Failures {
    return decodeRow(row, 'a list of failed events', (value) => {
      const stored = JSON.parse(value) as PlacedFailure[]
      if (!stored.every(({ tries }) => Number.isSafeInteger(tries.counted))) throw new Error('no attempts')
      return new Failures(row.key, stored)
    })
  }

  constructor(key: Uint8Array, stored: readonly PlacedFailure[], isStored = stored.length > 0) {
    this.#key = key
    this.#byPlace = new Map(stored.map((failure) => [nameOf(failure), failure]))
    this.#isStored = isStored
  }

  of(event: EventPlace): Failure | undefined {
    return this.#byPlace.size === 0 ? undefined : this.#byPlace.get(nameOf(event))
  }

  note(event: EventPlace, failure: Failure): void {
    this.#byPlace.set(nameOf(event), { ...failure, partition: event.partition, offset: event.offset })
  }

  forget(event: EventPlace): void {
    if (this.#byPlace.size > 0) this.#byPlace.delete(nameOf(event))
  }

  async handOver(store: KeyValueStore, done: LogPosition, owner: Comparison): Promise<void> {
    const open = [...this.#byPlace.values()].filter((failure) => !isBefore(failure, done))
    if (open.length === 0 && !this.#isStored) return
    const key = this.#key
    const value = utf8(JSON.stringify(open.slice(0, HANDED_OVER_MAX)))
    const operation: Operation = open.length === 0 ? { kind: 'delete', key } : { kind: 'put', key, value }
    await store.commit({ comparisons: [owner], operations: [operation] })
  }
}
