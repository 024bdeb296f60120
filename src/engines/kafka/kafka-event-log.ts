import type { Admin, BaseOptions, ClusterMetadata, Consumer, Producer } from '@platformatic/kafka'
import { DureError } from '../../foundation/errors.ts'
import { withResolvers } from '../../foundation/with-resolvers.ts'
import { compactedBefore } from '../../ports/event-log/compacted.ts'
import type {
  EventLog,
  EventPlace,
  LogEvent,
  LogExtent,
  LogGuarantees,
  LogPosition,
  LogRetention,
  NewEvent,
  ReadLogOptions,
} from '../../ports/event-log/event-log.ts'
import { type AppendOutcome, RefusedEventsError } from '../../ports/event-log/refused-events.ts'
import type { KafkaOptions } from './options.ts'
import { type PartitionResult, resultsOfFailedSend } from './produce-results.ts'
import { batchesOf, eventsOf, type FetchedPartition, recordsOf } from './records.ts'
import { toDureError } from './to-dure-error.ts'
import { KEEP_UNTIL_TRIMMED, retentionOf } from './topic-config.ts'

export type KafkaPackage = typeof import('@platformatic/kafka')

const PARTITIONS = 12
/** How long a broker may hold a fetch request open while there are no new events (long polling). */
const WAIT_MS = 500
/** How long the producer caches partition metadata. */
const METADATA_MS = 5_000
/**
 * The maximum number of retries of a send, one second apart. That is enough to outlast the leader election after a
 * broker's crash (9 seconds by default). Without a limit the client would retry forever, and one unavailable or deleted
 * topic would block the publishing of events to all other topics.
 */
const PRODUCER_RETRIES = 15
/** The maximum number of retries of a metadata request for a topic's partitions. */
const METADATA_RETRIES = 3
const FETCH_BYTES = 8 << 20
const PARTITION_BYTES = 1 << 20
/**
 * The special timestamps with which Kafka's ListOffsets request asks for a partition's first retained offset and its
 * end.
 */
const [EARLIEST, LATEST] = [-2n, -1n]
const READ_COMMITTED = 1
/** The protocol's resource type of a topic's configuration. */
const TOPIC_RESOURCE = 2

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
  readonly #package: KafkaPackage
  readonly #options: KafkaOptions
  readonly #base: BaseOptions
  readonly #admin: Admin
  readonly #producer: Producer
  /** Topics that are known to exist, and are not checked again. */
  readonly #known = new Set<string>()
  #isClosed = false

  constructor(loaded: KafkaPackage, options: KafkaOptions) {
    this.#package = loaded
    this.#options = options
    const { brokers, tls, sasl } = options
    this.#base = {
      clientId: 'dure',
      bootstrapBrokers: [...brokers],
      ...(tls !== undefined && { tls }),
      ...(sasl !== undefined && { sasl }),
    }
    this.#admin = new loaded.Admin(this.#base)
    // All in-sync replicas must store an event before it is acknowledged, and retried sends are deduplicated.
    this.#producer = new loaded.Producer({
      ...this.#base,
      idempotent: true,
      acks: -1,
      retries: PRODUCER_RETRIES,
      metadataMaxAge: METADATA_MS,
    })
  }

  async append(topic: string, events: readonly NewEvent[]): Promise<readonly EventPlace[]> {
    this.#checkOpen()
    const outcomes = new Map<number, AppendOutcome>()
    let first = 0
    try {
      for (const batch of batchesOf(events)) {
        await this.#sendAll(
          topic,
          batch.map((event, i) => ({ event, index: first + i })),
          outcomes,
        )
        first += batch.length
      }
    } catch (error) {
      const published = [...outcomes.values()].filter(isAppended).length
      if (published === 0) throw error
      const message = `only ${published} of ${events.length} events are known to be published: ${(error as Error).message}`
      throw new DureError('unavailable', message, { cause: error, outcome: 'unknown', retryable: true })
    }
    const inOrder = events.map((_, index) => outcomes.get(index)!)
    if (inOrder.every(isAppended)) return inOrder
    throw new RefusedEventsError(inOrder)
  }

  /**
   * Sends events, and records the outcome of each. A partition refuses a batch as a whole, even if the only problem is
   * the batch's total size. So refused events are split in halves and resent, until each event has either been accepted
   * or been refused on its own.
   */
  async #sendAll(
    topic: string,
    events: readonly IndexedEvent[],
    outcomes: Map<number, AppendOutcome>,
  ): Promise<void> {
    const sent = await this.#send(
      topic,
      events.map(({ event }) => event),
    )
    const refused = events.filter((_, i) => !isAppended(sent[i]!))
    for (const [i, { index }] of events.entries())
      if (isAppended(sent[i]!) || refused.length === 1) outcomes.set(index, sent[i]!)
    if (refused.length <= 1) return
    const half = refused.length >> 1
    await this.#sendAll(topic, refused.slice(0, half), outcomes)
    await this.#sendAll(topic, refused.slice(half), outcomes)
  }

  async #send(topic: string, events: readonly NewEvent[]): Promise<readonly AppendOutcome[]> {
    const known = this.#producer.currentMetadata?.topics.get(topic)
    const isFresh = known !== undefined && Date.now() - known.lastUpdate < METADATA_MS
    const partitions = isFresh
      ? known.partitionsCount
      : ((await this.#partitionsOf(topic)) ?? (await this.#createTopic(topic)))
    const { compatibilityPartitioner } = this.#package
    // Partition like the Java client, so that events with the same key share a partition whichever client
    // publishes them.
    const messages = recordsOf(topic, events, (key) => compatibilityPartitioner({ topic }, key) % partitions)
    let results: ReadonlyMap<number, PartitionResult>
    try {
      const { offsets = [] } = await this.#producer.send({ messages })
      results = new Map(offsets.map(({ partition, offset }) => [partition, { offset: Number(offset) }]))
    } catch (error) {
      results = resultsOfFailedSend(error)
      if (!messages.every(({ partition = 0 }) => results.has(partition)))
        throw toDureError(error as Error, `publish to ${topic}`, 'unknown')
    }
    const counts = new Map<number, number>()
    return messages.map(({ partition = 0 }, i) => {
      const result = results.get(partition) ?? { offset: 0 }
      if ('refusal' in result) {
        const found = `Kafka refuses an event of ${events[i]!.data.length} bytes for the topic ${topic}`
        return new DureError(
          'invalid',
          `${found}, because ${result.refusal}: change the event or the topic's configuration`,
        )
      }
      const earlier = counts.get(partition) ?? 0
      counts.set(partition, earlier + 1)
      return { partition, offset: result.offset + earlier }
    })
  }

  async *read(
    topic: string,
    { from, to, signal, onGap, onLogId }: ReadLogOptions,
  ): AsyncIterable<readonly LogEvent[]> {
    if ((await this.#waitForTopic(topic, to !== undefined, signal)) === undefined) return
    const next = [...from]
    const ends = to === undefined ? undefined : await this.#offsetsOf(topic, to)
    const isWanted = (partition: number): boolean => {
      // Start at offset 0 in a partition that has no position yet, because partitions may be added while the topic is
      // read.
      next[partition] ??= 0
      return ends === undefined || next[partition] < (ends[partition] ?? 0)
    }
    // Give this reader its own connections. A broker handles a connection's requests in order, so a long-polling fetch
    // would block other requests on a shared connection.
    const consumer = new this.#package.Consumer({ ...this.#base, groupId: 'dure' })
    let aborted = withResolvers<undefined>()
    const abort = (): void => aborted.resolve(undefined)
    signal?.addEventListener('abort', abort, { once: true })
    /** The fetch request in flight to each broker, by broker id. */
    const asked = new Map<number, Promise<Fetched>>()
    let isInCallback = false
    let knownId: string | undefined
    try {
      while (signal?.aborted !== true) {
        this.#checkOpen()
        // A pending promise retains the result of every race that it has entered, so each race gets a new one.
        aborted = withResolvers<undefined>()
        const metadata = await consumer.metadata({ topics: [topic] })
        const { id } = metadata.topics.get(topic)!
        if (id !== knownId && !signal?.aborted) await onLogId?.(id)
        knownId = id
        for (const [broker, led] of byLeader(metadata, topic, isWanted)) {
          if (!asked.has(broker)) asked.set(broker, this.#fetch(consumer, metadata, topic, broker, led, next))
        }
        if (asked.size === 0) return
        const fetched = await Promise.race([aborted.promise, ...asked.values()])
        if (fetched === undefined) return
        asked.delete(fetched.broker)
        for (const { partition, next: after, events } of fetched.partitions) {
          const hasAdvanced = after > next[partition]!
          next[partition] = after
          const end = ends?.[partition] ?? Number.POSITIVE_INFINITY
          const wanted = events.filter(({ offset }) => offset < end)
          if (wanted.length > 0) yield wanted
          else if (hasAdvanced && !signal?.aborted) {
            isInCallback = true
            await onGap?.({ partition, offset: Math.min(after, end) - 1 })
            isInCallback = false
          }
        }
      }
    } catch (error) {
      if (isInCallback) throw error
      if (this.#hasErrorCode(error, 'OFFSET_OUT_OF_RANGE'))
        throw compactedBefore(topic, next, (await this.extent(topic)).start)
      throw toDureError(error as Error, `read ${topic}`)
    } finally {
      signal?.removeEventListener('abort', abort)
      for (const fetching of asked.values()) fetching.catch(() => undefined)
      await consumer.close(true).catch(() => undefined)
    }
  }

  async extent(topic: string): Promise<LogExtent> {
    const partitions = await this.#partitionsOf(topic, true)
    // A topic does not exist until the first event is published to it, so report a missing topic as empty.
    if (partitions === undefined) return { start: this.#emptyPosition, end: this.#emptyPosition }
    const at = async (timestamp: bigint): Promise<LogPosition> => {
      const asked = Array.from({ length: partitions }, (_, partitionIndex) => ({ partitionIndex, timestamp }))
      const [found] = await this.#admin.listOffsets({
        topics: [{ name: topic, partitions: asked }],
        isolationLevel: READ_COMMITTED,
      })
      const offsets = new Array<number>(partitions).fill(0)
      for (const { partitionIndex, offset } of found?.partitions ?? [])
        offsets[partitionIndex] = Number(offset)
      return offsets
    }
    try {
      // Clear the admin client's cached metadata if it does not know all of the topic's partitions yet.
      const { topics } = await this.#admin.metadata({ topics: [topic] })
      if (topics.get(topic)!.partitionsCount < partitions) this.#admin.clearMetadata()
      const [start, end] = await Promise.all([at(EARLIEST), at(LATEST)])
      return { start, end }
    } catch (error) {
      throw toDureError(error as Error, `look at ${topic}`)
    }
  }

  async trim(topic: string, before: LogPosition): Promise<void> {
    const { end } = await this.extent(topic)
    if (end.every((last) => last === 0)) return
    const partitions = end.map((last, partition) => ({
      partition,
      offset: BigInt(Math.min(before[partition] ?? 0, last)),
    }))
    await this.#admin.deleteRecords({ topics: [{ name: topic, partitions }] }).catch((error: Error) => {
      if (!this.#hasErrorCode(error, 'POLICY_VIOLATION'))
        throw toDureError(error, `remove events of ${topic}`)
      const advice = 'set its cleanup.policy to compact,delete, or leave the cleanup to Kafka'
      throw new DureError(
        'unsupported',
        `Kafka does not remove events of the compacted topic ${topic}: ${advice}`,
        { cause: error },
      )
    })
  }

  readonly retention = async (topic: string): Promise<LogRetention | undefined> => {
    if ((await this.#partitionsOf(topic)) === undefined) return undefined
    const configurationKeys = KEEP_UNTIL_TRIMMED.map(({ name }) => name)
    try {
      const [found] = await this.#admin.describeConfigs({
        resources: [{ resourceType: TOPIC_RESOURCE, resourceName: topic, configurationKeys }],
      })
      return retentionOf(found?.configs ?? [])
    } catch (error) {
      if (!this.#hasErrorCode(error, 'TOPIC_AUTHORIZATION_FAILED'))
        throw toDureError(error as Error, `describe the topic ${topic}`)
      const message = `Kafka does not show the retention of the topic ${topic}: allow its user the operation DescribeConfigs`
      throw new DureError('forbidden', message, { cause: error })
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true
    await Promise.allSettled([this.#producer.close(), this.#admin.close()])
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new DureError('closed', 'the connection to Kafka is closed')
  }

  /** The position in a topic that does not exist yet. */
  get #emptyPosition(): LogPosition {
    return new Array<number>(this.#options.partitions ?? PARTITIONS).fill(0)
  }

  /** The partition count, or undefined if the topic does not exist. */
  async #partitionsOf(topic: string, forceUpdate = false): Promise<number | undefined> {
    this.#checkOpen()
    try {
      if (!this.#known.has(topic) && !(await this.#admin.listTopics()).includes(topic)) return undefined
      this.#known.add(topic)
      const retries = forceUpdate ? METADATA_RETRIES : PRODUCER_RETRIES
      // Take the partition count from the producer's own metadata. If an event named a partition that the producer does
      // not know yet, the producer would send it to a different partition.
      const { topics } = await this.#producer.metadata({ topics: [topic], forceUpdate, retries })
      return topics.get(topic)!.partitionsCount
    } catch (error) {
      // The topic was deleted, or is so new that this broker does not know it. The client gives this error no code.
      if ((error as Error).message === `Unknown topic ${topic}.`) return void this.#known.delete(topic)
      throw toDureError(error as Error, `look for ${topic}`)
    }
  }

  /** Returns the partition count once the topic has been created. */
  async #waitForTopic(
    topic: string,
    isAskedOnce: boolean,
    signal?: AbortSignal,
  ): Promise<number | undefined> {
    for (;;) {
      const partitions = await this.#partitionsOf(topic)
      if (partitions !== undefined || isAskedOnce || signal?.aborted) return partitions
      await new Promise((resolve) => setTimeout(resolve, WAIT_MS))
    }
  }

  async #createTopic(topic: string): Promise<number> {
    const { partitions = PARTITIONS, replicas = -1 } = this.#options
    const options = { topics: [topic], partitions, replicas }
    try {
      await this.#admin
        .createTopics({ ...options, configs: [...KEEP_UNTIL_TRIMMED] })
        .catch((error: unknown) => {
          // If the cluster forbids unlimited retention, create the topic with the cluster's default retention instead.
          // Dure later logs that the broker's retention conflicts with Dure's.
          if (!['POLICY_VIOLATION', 'INVALID_CONFIG'].some((code) => this.#hasErrorCode(error, code)))
            throw error
          return this.#admin.createTopics(options)
        })
    } catch (error) {
      if (this.#hasErrorCode(error, 'INVALID_TOPIC_EXCEPTION')) {
        const advice = 'use a name that differs from those of other topics by more than "." and "_"'
        throw new DureError('invalid', `Kafka refuses the topic name ${topic}: ${advice}`, { cause: error })
      }
      // Another client created the topic first.
      if (!this.#hasErrorCode(error, 'TOPIC_ALREADY_EXISTS'))
        throw toDureError(error as Error, `create the topic ${topic}`)
    }
    return (await this.#waitForTopic(topic, false))!
  }

  #hasErrorCode(error: unknown, apiId: string): boolean {
    return this.#package.findErrorBy(error as Error, 'apiId', apiId) !== null
  }

  /** Caps `to` at the end of the log. */
  async #offsetsOf(topic: string, to: LogPosition): Promise<LogPosition> {
    const { end } = await this.extent(topic)
    return end.map((last, partition) => Math.min(last, to[partition] ?? 0))
  }

  async #fetch(
    consumer: Consumer,
    metadata: ClusterMetadata,
    topic: string,
    broker: number,
    led: readonly number[],
    next: readonly number[],
  ): Promise<Fetched> {
    const { id: topicId } = metadata.topics.get(topic)!
    const asked = led.map((partition) => ({
      partition,
      fetchOffset: BigInt(next[partition]!),
      partitionMaxBytes: PARTITION_BYTES,
      currentLeaderEpoch: -1,
      lastFetchedEpoch: -1,
    }))
    const { responses } = await consumer.fetch({
      node: broker,
      topics: [{ topicId, partitions: asked }],
      maxWaitTime: WAIT_MS,
      minBytes: 1,
      maxBytes: FETCH_BYTES,
      isolationLevel: READ_COMMITTED,
    })
    const partitions = responses.flatMap((response) =>
      response.partitions.map(({ partitionIndex, records, abortedTransactions }) =>
        eventsOf(topic, partitionIndex, next[partitionIndex]!, records ?? [], abortedTransactions ?? []),
      ),
    )
    return { broker, partitions }
  }
}

/** An event, with its index in the array that was passed to `append`. */
interface IndexedEvent {
  readonly event: NewEvent
  readonly index: number
}

const isAppended = (outcome: AppendOutcome): outcome is EventPlace => !(outcome instanceof DureError)

interface Fetched {
  readonly broker: number
  readonly partitions: readonly FetchedPartition[]
}

function byLeader(
  metadata: ClusterMetadata,
  topic: string,
  isWanted: (partition: number) => boolean,
): ReadonlyMap<number, readonly number[]> {
  const found = new Map<number, number[]>()
  for (const [partition, { leader }] of metadata.topics.get(topic)!.partitions.entries()) {
    if (isWanted(partition)) found.set(leader, [...(found.get(leader) ?? []), partition])
  }
  return found
}
