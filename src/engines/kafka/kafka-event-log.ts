import { DureError } from '../../foundation/errors.ts'
import type {
  EventLog,
  EventPlace,
  ExtentOptions,
  LogEvent,
  LogExtent,
  LogGuarantees,
  LogHistory,
  LogPosition,
  LogRetention,
  NewEvent,
  Partitioner,
  ReadLogOptions,
} from '../../ports/event-log/event-log.ts'
import { RefusedEventsError } from '../../ports/event-log/refused-events.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { Cluster, METADATA_MS } from './cluster.ts'
import type { KafkaPackage } from './connections.ts'
import { quoteLargeIntegers } from './large-integers.ts'
import type { KafkaOptions } from './options.ts'
import { Producer } from './producer.ts'
import { bytesOf, type KafkaEvent } from './records.ts'
import { StallDetector } from './stall-detector.ts'
import { TopicAdmin } from './topic-admin.ts'
import { TopicReader } from './topic-reader.ts'

/**
 * Implements `EventLog` on Kafka. A Dure topic is the Kafka topic of the same name, and includes the events that other
 * programs publish there.
 *
 * Readers store their own positions, so they join no Kafka consumer group and commit no offsets.
 */
export class KafkaEventLog implements EventLog, AsyncDisposable {
  /**
   * Durability is `memory`, because by default Kafka acknowledges a write without syncing it to disk. It does so even
   * when only one replica has the write.
   */
  readonly guarantees: LogGuarantees = { engine: 'kafka', durability: 'memory', atomic: false }
  readonly #cluster: Cluster
  readonly #admin: TopicAdmin
  readonly #producer: Producer
  readonly #stalls: StallDetector
  readonly #largeIntegers: KafkaOptions['largeIntegers']

  constructor(driver: KafkaPackage, options: KafkaOptions) {
    this.#cluster = new Cluster(driver, options)
    this.#admin = new TopicAdmin(this.#cluster, options)
    this.#producer = new Producer(this.#cluster, this.#admin)
    this.#stalls = new StallDetector(this.#admin)
    this.#largeIntegers = options.largeIntegers
  }

  async append(topic: string, events: readonly NewEvent[]): Promise<readonly EventPlace[]> {
    const places = await this.enqueue(topic, events)
    const outcomes = await Promise.all(places.map((place) => place.catch((error: DureError) => error)))
    const errors = outcomes.filter((outcome) => outcome instanceof DureError)
    if (errors.length === 0) return outcomes as EventPlace[]
    const failures = errors.filter(({ code }) => code !== 'invalid')
    if (failures.length === 0) throw new RefusedEventsError(outcomes)
    const cause = failures.find(({ outcome }) => outcome === 'unknown') ?? failures[0]!
    if (errors.length === events.length) throw cause
    const message = `only ${events.length - errors.length} of ${events.length} events are known to be published: ${cause.message}`
    throw new DureError(cause.code, message, { cause, outcome: 'unknown', retryable: cause.retryable })
  }

  readonly enqueue = (topic: string, events: readonly NewEvent[]): Promise<readonly Promise<EventPlace>[]> =>
    this.#producer.enqueue(topic, events)

  readonly partitioner: Partitioner = {
    countOf: async (topic) => (await this.#admin.ensure(topic, METADATA_MS)).leaders.length,
    partitionOf: (key, count) => this.#producer.partitionOf(bytesOf(key), count),
  }

  readonly wasThrottled = (withinMs: number): boolean => this.#producer.wasThrottled(withinMs)

  readonly stallOf = (topic: string): string | undefined => this.#stalls.stallOf(topic)

  readonly history: LogHistory = {
    idOf: async (topic) => (await this.#cluster.refresh(topic))?.id,
    truncations: (topic, marks) => this.#admin.truncations(topic, marks),
    positionAt: (topic, timeMs) => this.#admin.positionAt(topic, timeMs),
  }

  async *read(topic: string, options: ReadLogOptions): AsyncIterable<readonly LogEvent[]> {
    const dependencies = { cluster: this.#cluster, admin: this.#admin, stalls: this.#stalls }
    for await (const events of new TopicReader(dependencies, topic, options).read())
      yield events.map((event) => this.#withLargeIntegers(event))
  }

  readonly retention = (topic: string): Promise<LogRetention | undefined> => this.#admin.retention(topic)

  extent(topic: string, options?: ExtentOptions): Promise<LogExtent> {
    return this.#admin.extent(topic, options)
  }

  trim(topic: string, before: LogPosition, options?: CallOptions): Promise<void> {
    return this.#admin.trim(topic, before, options)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#cluster.close()
  }

  #withLargeIntegers(event: KafkaEvent): LogEvent {
    // Dure's own numbers were JavaScript numbers to begin with.
    if (event.headers === undefined || event.isOwn || this.#largeIntegers === 'number') return event
    const data = quoteLargeIntegers(event.data)
    return data === undefined ? event : { ...event, data }
  }
}
