import { DureError } from '../../foundation/errors.ts'
import type { NewEvent } from '../../ports/event-log/event-log.ts'
import { headerBytes } from '../../ports/event-log/headers.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import type { StagedCommit } from '../../ports/key-value/sql-transaction.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { Changes, ReadKey, WriteSet } from '../transaction/participant.ts'
import { publishedMarker } from './stored-log/stored-event-log.ts'
import { checkLocation, type Located } from './topic-location.ts'

/** Maximum size of one append. A transaction that publishes more uses several appends in its commit. */
const BYTES_MAX = 512 << 10

/** The events of one topic that a transaction publishes. */
interface Publication {
  readonly context: Located
  readonly operation: (events: readonly NewEvent[]) => Operation
  readonly events: Promise<NewEvent>[]
  /** For each idempotency key, the index of its first event. */
  readonly keys: Map<string, number>
}

/** The write set of the events that a transaction publishes. */
export class Publications implements WriteSet {
  readonly #read: ReadKey
  readonly #topics = new Map<string, Publication>()

  constructor(read: ReadKey) {
    this.#read = read
  }

  /**
   * Buffers an event for the transaction's commit. `createEvent` is called synchronously, unless this attempt has
   * already published an event with the same idempotency key.
   */
  add(
    context: Located,
    name: string,
    createEvent: () => Promise<NewEvent>,
    idempotencyKey: string | undefined,
  ): void {
    const { operation } = context.log
    if (operation === undefined) {
      throw new DureError(
        'invalid',
        `the events of topic ${name} are not in the store of this transaction: publish them with \`topic.publish\``,
      )
    }
    if (idempotencyKey !== undefined && this.#topics.get(name)?.keys.has(idempotencyKey)) return
    const event = createEvent()
    // Prevent an unhandled rejection. `addTo` rethrows the error at commit time, unless the transaction's function
    // throws first.
    event.catch(() => undefined)
    const topic: Publication = this.#topics.get(name) ?? {
      context,
      operation: (events) => operation(name, events),
      events: [],
      keys: new Map(),
    }
    if (idempotencyKey !== undefined) topic.keys.set(idempotencyKey, topic.events.length)
    topic.events.push(event)
    this.#topics.set(name, topic)
  }

  /**
   * Returns the events as commits that are applied later, once the enclosing SQL transaction has committed. An event
   * with an idempotency key gets its own commit, so that a duplicate skips only that event.
   */
  async toStaged(): Promise<readonly StagedCommit[]> {
    const commits: StagedCommit[] = []
    for (const [name, { context, operation, keys, events: pending }] of this.#topics) {
      const events = await Promise.all(pending)
      await checkLocation(context, name, this.#read)
      let next = 0
      const appendUpTo = (end: number): void => {
        if (end === next) return
        for (const batch of inBatches(events.slice(next, end)))
          commits.push({ operations: [operation(batch)] })
      }
      for (const [idempotencyKey, index] of keys) {
        appendUpTo(index)
        const marker = publishedMarker(name, idempotencyKey, events[index]!)
        const comparisons = [{ key: marker.key, version: absent }]
        commits.push({ comparisons, operations: [operation([events[index]!]), marker] })
        next = index + 1
      }
      appendUpTo(events.length)
    }
    return commits
  }

  /**
   * Adds the events to the transaction's commit, except those whose idempotency key was already used. If one of the
   * idempotency keys is used or expires before the commit, the transaction conflicts and is retried.
   */
  async addTo({ operations, comparisons }: Changes): Promise<void> {
    for (const [name, topic] of this.#topics) {
      const events = await Promise.all(topic.events)
      await checkLocation(topic.context, name, this.#read)
      const markers = await Promise.all(
        [...topic.keys].map(async ([idempotencyKey, index]) => {
          const marker = publishedMarker(name, idempotencyKey, events[index]!)
          return { index, marker, found: await this.#read(marker.key) }
        }),
      )
      const duplicates = new Set<number>()
      for (const { index, marker, found } of markers) {
        comparisons.push({ key: marker.key, version: found.version })
        if (found.exists) duplicates.add(index)
        else operations.push(marker)
      }
      const fresh = events.filter((_, index) => !duplicates.has(index))
      if (fresh.length > 0) operations.push(...inBatches(fresh).map(topic.operation))
    }
  }
}

function inBatches(events: readonly NewEvent[]): readonly (readonly NewEvent[])[] {
  const batches: NewEvent[][] = [[]]
  let sizeBytes = 0
  for (const event of events) {
    const eventBytes = event.data.length + event.key.length + headerBytes(event)
    if (sizeBytes > 0 && sizeBytes + eventBytes > BYTES_MAX) {
      batches.push([])
      sizeBytes = 0
    }
    batches.at(-1)!.push(event)
    sizeBytes += eventBytes
  }
  return batches
}
