import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import type { NotInferred } from '../../foundation/not-inferred.ts'
import { checkResourceName } from '../../foundation/resource-name.ts'
import type { EventLog, LogPosition, NewEvent } from '../../ports/event-log/event-log.ts'
import { checkEventKey, checkEventSize } from '../../ports/event-log/limits.ts'
import { after, positionFromText, positionToText } from '../../ports/event-log/position.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { checkGivenIdempotencyKey, validateCallOptions } from '../../ports/key-value/validation.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { messageSpan } from '../../tracing/message-span.ts'
import { currentTraceParent } from '../../tracing/trace-parent.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { checkWriteAccess } from '../core/check-write-access.ts'
import { type AfterError, checkFailureOptions, DEFAULT_ATTEMPTS } from '../core/failure-policy.ts'
import type { OnTrouble } from '../core/trouble.ts'
import { readBySchema } from '../keyspace/read-by-schema.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'
import { jsonCodec, type ValueCodec } from '../keyspace/value-codec.ts'
import type { JoinOptions } from '../transaction/join.ts'
import { isDureTx } from '../transaction/open-transaction.ts'
import type { Participant, Staging } from '../transaction/participant.ts'
import { registerSchema } from './async-api/event-schema.ts'
import type { Event, PublishedEvent } from './event.ts'
import {
  foreignPublishOptions,
  foreignReadOptions,
  foreignSubscribeOptions,
  foreignTopicOptions,
} from './foreign-options.ts'
import { createGroup } from './group/create-group.ts'
import { type DeadEvent, deadLetters } from './group/dead-letters.ts'
import { forgetGroup } from './group/forget-group.ts'
import { GroupMember } from './group/group-member.ts'
import { GroupRows } from './group/group-rows.ts'
import { GroupSessions } from './group/group-sessions.ts'
import { type GroupState, inspectTopic } from './inspect.ts'
import { Publications } from './publications.ts'
import { publishInSql } from './publish-in-transaction.ts'
import { Publisher, type PublishOptions } from './publisher.ts'
import { Retention } from './retention.ts'
import type { TopicContext } from './topic-context.ts'
import { type TrimOptions, trimTopic } from './trim.ts'

export interface TopicOptions<Data> {
  /** What events are, by any library of the Standard Schema family. */
  readonly schema?: StandardSchema<Data>
  /**
   * Events with the same key are handled in the order in which they were published. Without it each event has a key of its own.
   * With a schema it is called with the data as readers get it, including defaults.
   */
  readonly key?: (data: Data) => string
  /**
   * Events that are older are removed, as far as every group has done them. Without it they are kept until `trim`. It is looked after by the processes that publish
   * or subscribe with this option, within a tenth of that time, or an hour.
   */
  readonly keepMs?: number | undefined
}

const publishNames: Names<PublishOptions & Partial<JoinOptions>> = {
  ...callNames,
  idempotencyKey: true,
  tx: true,
}
const topicNames: Names<TopicOptions<unknown>> = { schema: true, key: true, keepMs: true }

export interface SubscribeOptions<Data> {
  /** Events at a time, of different keys; 1 by default. */
  readonly concurrency?: number
  /** Tries of an event before it becomes a dead letter; 5 by default, with longer and longer pauses between them. */
  readonly attempts?: number
  /**
   * While the circuit breaker is open, failures use no attempts. This limits that to so long after an event's first failure (default one hour);
   * then all of its attempts count. 0 turns the breaker off.
   */
  readonly outageMs?: number
  /** Where a new group begins: at the first event that is kept (`start`, the default), or after those that are there (`now`). */
  readonly from?: 'start' | 'now'
  /** Called after each failed attempt. If it returns nothing or throws, the event is retried, and dead-lettered after the last attempt. */
  readonly onError?:
    | ((error: unknown, event: Event<Data>) => AfterError | Promise<AfterError>)
    | ((error: unknown, event: Event<Data>) => void)
  /** Called for dead letters, when the circuit breaker opens, for an error after `tx.confirm`, and for permanent errors. `webhook(url)` notifies an operator. */
  readonly onTrouble?: OnTrouble
}

const subscribeNames: Names<SubscribeOptions<unknown>> = {
  concurrency: true,
  attempts: true,
  outageMs: true,
  from: true,
  onError: true,
  onTrouble: true,
}

/** One member of a group, until it is disposed: that waits for the events that are under way, and hands over the rest. */
export interface Subscription extends AsyncDisposable {
  /** Settles when it was disposed. Rejects as `compacted` when events were removed before the group had them; Node ends the process when nobody awaits it. */
  readonly ended: Promise<void>
}

export interface ReadTopicOptions {
  /** `start` by default, or the cursor of an event: then it goes on after that one. */
  readonly from?: string
  /** Whether to wait for the events that come, as it does by default. Else it ends after those that are there. */
  readonly follow?: boolean
  readonly signal?: AbortSignal
}

const readNames: Names<ReadTopicOptions> = { from: true, follow: true, signal: true }

interface TxPublishOptions {
  readonly idempotencyKey?: string | undefined
}

/** What other blocks use of a topic: transactions publish to it, and projections read its log. */
export interface TopicHandle<Data> extends Participant<Data, TxPublishOptions | undefined> {
  readonly log: EventLog
  /** Decodes the data of an event in the log. */
  read(bytes: Uint8Array): Data | Promise<Data>
}

declare module '../transaction/tx.ts' {
  interface Tx {
    /**
     * Publishes an event, which exists if and only if this transaction commits. The event is skipped if its `idempotencyKey` was used in
     * the last 24 hours.
     */
    publish<Data>(
      topic: Topic<Data>,
      data: NotInferred<Data>,
      options?: { readonly idempotencyKey?: string | undefined },
    ): void
  }
}

/**
 * Events that happened, for everybody who wants to know: each group of readers gets every event.
 *
 * ```ts
 * const orders = dure.topic('orders', { schema: OrderEvent, key: (order) => order.orderId })
 * await orders.publish({ type: 'placed', orderId: 'o-1', total: 40 })
 * await using payment = await orders.subscribe('payment', (order) => charge(order.data, { idempotencyKey: order.id }))
 * ```
 *
 * Guarantee: an event that was published is given to each group until its function has returned, or it is a dead letter. Events of a key come in
 * order, one after another, also while one of them is tried again. What a function does outside the store happens at least once: `event.id`
 * stays the same.
 */
export class Topic<Data> {
  readonly name: string
  readonly #context: TopicContext
  readonly #codec: ValueCodec<Data>
  readonly #keyOf: ((data: Data) => string) | undefined
  readonly #publisher: Publisher
  readonly #retention: Retention | undefined

  constructor(context: TopicContext, name: string, options: TopicOptions<Data> = {}) {
    checkResourceName('topic', name)
    checkOptionNames(context, options, {
      call: 'dure.topic',
      names: topicNames as Names<TopicOptions<Data>>,
      foreign: foreignTopicOptions,
    })
    this.name = name
    this.#context = context
    this.#codec = jsonCodec(options.schema)
    this.#keyOf = options.key
    this.#publisher = new Publisher(context.runtime, context.log, name)
    const { keepMs } = options
    this.#retention = keepMs === undefined ? undefined : new Retention(context, name, keepMs)
  }

  /** Publishes inside a transaction: the event exists if and only if that commits. It has no cursor before then, so none is returned. */
  publish(data: Data, options: PublishOptions & JoinOptions): Promise<void>
  /** Resolves when the event is durable. `data` is serialized at the call, so the caller may reuse it. `cursor`: to read on after it. */
  publish(data: Data, options?: PublishOptions): Promise<{ readonly cursor: string }>
  /** For a `tx` that may be undefined. */
  publish(
    data: Data,
    options: PublishOptions & Partial<JoinOptions>,
  ): Promise<{ readonly cursor: string } | undefined>
  async publish(data: Data, options: PublishOptions & Partial<JoinOptions> = {}): Promise<unknown> {
    const rules = { call: 'topic.publish', names: publishNames, foreign: foreignPublishOptions }
    checkOptionNames(this.#context, options, rules)
    const { tx, idempotencyKey, signal, timeoutMs } = options
    const call = { signal, timeoutMs }
    validateCallOptions(call)
    if (idempotencyKey !== undefined) checkGivenIdempotencyKey(idempotencyKey)
    if (tx !== undefined && isDureTx(tx)) return tx.publish(this, data as never, { idempotencyKey })
    if (tx === undefined && idempotencyKey !== undefined) this.#checkSupportsIdempotencyKeys()
    return inSpan(this.#context, messageSpan('publish', this.name), async () => {
      const event = await this.#createEvent(data)
      if (tx !== undefined)
        return publishInSql(this.#context, this.name, event, { ...call, tx, idempotencyKey })
      const appended = await this.#publisher.publish(event, call, idempotencyKey)
      return { cursor: positionToText(after([], appended)) }
    })
  }

  /**
   * Runs a function for each event, as one member of a group: the events of a group are divided among its members by their keys. Until the
   * subscription is disposed, which waits for what is under way. Rejects with `forbidden` without the role.
   */
  async subscribe(
    group: string,
    handler: (event: Event<Data>) => unknown,
    options: SubscribeOptions<Data> = {},
  ): Promise<Subscription> {
    checkResourceName('group', group)
    if (typeof handler !== 'function') {
      refuseArgument(`asked to handle events by ${described(handler)}`, 'give a function that takes an event')
    }
    checkOptionNames(this.#context, options, {
      call: 'topic.subscribe',
      names: subscribeNames as Names<SubscribeOptions<Data>>,
      foreign: foreignSubscribeOptions,
    })
    const { concurrency = 1, attempts = DEFAULT_ATTEMPTS, from = 'start', onError } = options
    const { outageMs, onTrouble } = options
    for (const [name, value] of Object.entries({ concurrency, attempts })) {
      if (!(Number.isSafeInteger(value) && value > 0)) {
        refuseArgument(`${name} is ${described(value)}`, 'use a whole number above 0')
      }
    }
    checkFailureOptions(options)
    if (from !== 'start' && from !== 'now')
      refuseArgument(`from is ${described(from)}`, "use 'start' or 'now'")
    const context = this.#context
    const { subscribing } = GroupSessions.of(context, context.session)
    await subscribing.run(async () => {
      const extent = await context.log.extent(this.name)
      const rows = new GroupRows(this.name, group)
      const isNew = await createGroup(context.store, rows, from === 'start' ? extent.start : extent.end)
      if (!isNew) await checkWriteAccess(context, [rows.accessProbe])
    })
    const decode = (bytes: Uint8Array): Data | Promise<Data> => this.#decode(bytes)
    return new GroupMember(this.#context, {
      ...{ topic: this.name, group, decode, handler, onError, onTrouble, attempts, outageMs, concurrency },
      onPoll: () => this.#retention?.trimIfDue(),
    })
  }

  /** All events from a place on, and then those that come unless `follow` is false: for looking and for replays; no group changes. */
  read(options: ReadTopicOptions = {}): AsyncIterable<PublishedEvent<Data>> {
    // What is not an object is refused when the iteration starts.
    return this.#events(options?.constructor === Object ? { ...options } : options)
  }

  async *#events(options: ReadTopicOptions): AsyncIterable<PublishedEvent<Data>> {
    checkOptionNames(this.#context, options, {
      call: 'topic.read',
      names: readNames,
      foreign: foreignReadOptions,
    })
    const { from = 'start', follow = true, signal } = options
    const { log } = this.#context
    const { start, end } = await log.extent(this.name)
    let next: LogPosition = from === 'start' ? start : positionFromText(from)
    const to = follow ? undefined : end
    for await (const events of log.read(this.name, { from: next, to, signal })) {
      for (const event of events) {
        next = after(next, event)
        const { id, key, timeMs } = event
        const cursor = positionToText(next)
        yield { id, key, data: await this.#decode(event.data), cursor, publishedAtMs: timeMs }
      }
    }
  }

  /** Events that a group gave up, in the order in which they were published. */
  deadLetters(group: string): AsyncIterable<DeadEvent<Data>> {
    checkResourceName('group', group)
    return deadLetters(this.#context.store, this.name, group, {
      read: (bytes) => this.#decode(bytes),
      write: (data) => this.#encode(data),
    })
  }

  /** Who reads this topic in groups, and how far each of them is behind: also while none of their processes runs. */
  async groups(): Promise<readonly GroupState[]> {
    return (await inspectTopic(this.#context.store, this.#context.log, this.name)).groups
  }

  /**
   * Removes a group that is not needed any more: events are kept for it otherwise. False when there is none. Refused while it has members or dead letters.
   */
  async forget(group: string, options?: CallOptions): Promise<boolean> {
    checkResourceName('group', group)
    validateCallOptions(options)
    return forgetGroup(this.#context.store, new GroupRows(this.name, group), { ...options })
  }

  /**
   * Removes old events, or those up to a cursor, as far as every group has done them; answers how many. A reader that still asks for them is told so
   * (`compacted`).
   */
  trim(options: TrimOptions): Promise<number> {
    return trimTopic(this.#context, this.name, options)
  }

  get [internal](): TopicHandle<Data> {
    return {
      kind: 'topic',
      name: this.name,
      store: this.#context.store,
      log: this.#context.log,
      stage: (attempt, data, options) => this.#stage(attempt, data, options),
      read: (bytes) => this.#decode(bytes),
    }
  }

  #stage(attempt: Staging, data: Data, options: TxPublishOptions | undefined): void {
    if (options) {
      const names = { idempotencyKey: true } as const
      checkOptionNames(this.#context, options, { call: 'tx.publish', names, foreign: foreignPublishOptions })
      if (options.idempotencyKey !== undefined) checkGivenIdempotencyKey(options.idempotencyKey)
    }
    const publications = attempt.writeSet(Publications)
    publications.add(this.#context.log, this.name, () => this.#createEvent(data), options?.idempotencyKey)
  }

  #checkSupportsIdempotencyKeys(): void {
    if (this.#context.log.appendOnce !== undefined) return
    const { engine } = this.#context.log.guarantees
    throw new DureError(
      'unsupported',
      `topics on ${engine} know no idempotency keys: publish in a transaction, or let the readers compare event.id`,
    )
  }

  async #createEvent(data: Data): Promise<NewEvent> {
    this.#retention?.trimIfDue()
    const { schema } = this.#codec
    if (schema !== undefined) registerSchema(this.#context, this.name, schema)
    const { random, clock } = this.#context.runtime
    const id = random.id().toString(36)
    const metadata = { id, timeMs: clock.wallMs() }
    const trace = currentTraceParent()
    const keyOf = this.#keyOf
    if (keyOf === undefined || schema === undefined) {
      const key = keyOf === undefined ? id : keyOf(data)
      checkEventKey(key)
      return { ...metadata, key, data: await this.#encode(data), ...(trace && { trace }) }
    }
    const providedKey = outcomeOf(() => keyOf(data))
    const bytes = await this.#encode(data)
    return {
      ...metadata,
      key: await this.#storedKey(bytes, providedKey),
      data: bytes,
      ...(trace && { trace }),
    }
  }

  /** The key of the data as readers get it. If that has none, because the schema strips a field, it is the key of the data as it was given. */
  async #storedKey(bytes: Uint8Array, providedKey: () => string): Promise<string> {
    let key: string | undefined
    try {
      key = this.#keyOf!(await this.#decode(bytes))
    } catch {
      // `given` throws if the key function fails on the caller's data too.
    }
    if (typeof key !== 'string') key = providedKey()
    checkEventKey(key)
    return key
  }

  async #encode(data: Data): Promise<Uint8Array> {
    const bytes = await this.#codec.encode(data)
    checkEventSize(bytes.length)
    return bytes
  }

  #decode(bytes: Uint8Array): Data | Promise<Data> {
    const stored = this.#codec.decode(bytes)
    const { schema } = this.#codec
    return schema === undefined ? stored : readBySchema(schema, stored)
  }
}

/** Runs `compute` now. The returned function gives its result, or throws its error. */
function outcomeOf<Value>(compute: () => Value): () => Value {
  try {
    const value = compute()
    return () => value
  } catch (error) {
    return () => {
      throw error
    }
  }
}
