import { assert } from '../../foundation/assert.ts'
import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import type { Misplaced, Names } from '../../foundation/check-names.ts'
import { copyValue } from '../../foundation/copy-value.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import { withResolvers } from '../../foundation/with-resolvers.ts'
import type { NewEvent } from '../../ports/event-log/event-log.ts'
import type { CallOptions, Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { checkGivenIdempotencyKey, validateCallOptions } from '../../ports/key-value/validation.ts'
import { absent } from '../../ports/key-value/version.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { currentTraceParent } from '../../tracing/trace-parent.ts'
import { type Change, CommitBatcher } from '../core/batching/commit-batcher.ts'
import { aborted, sleep, unlessAborted } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { type Claim, claimsOf, commitHolding, comparisonsOf } from '../core/claim/claim.ts'
import { errorText } from '../core/error-text.ts'
import { logOf } from '../core/monitor.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'
import { registerSchema } from '../topic/async-api/event-schema.ts'
import { Topic } from '../topic/topic.ts'
import type { TopicContext } from '../topic/topic-context.ts'
import { EventVersions, type Upcasts } from './event-versions.ts'
import { encodeSnapshot, fits, type Snapshot } from './snapshot.ts'
import { type Folded, StreamReader } from './stream-reader.ts'
import { type Head, lastOfBatch, readBatch, StreamRows } from './stream-rows.ts'

export interface EventStoreOptions<State, Event> {
  /** What events are today, by any library of the Standard Schema family. */
  readonly schema?: StandardSchema<Event>
  /** The state before the first event. Each stream starts with its own copy. */
  readonly initial: State
  /** Returns the next state. It may mutate `state` and return it. It must have no other effects, because it runs again for old events. */
  readonly evolve: (state: State, event: Event) => State
  /**
   * Stores the state after every `every` events, so that long streams load quickly. Snapshots of another `version` are ignored. A state
   * above 1 MiB, or one that holds class instances or functions, is not stored: that is logged once, and counted in
   * `dure.counts().snapshotsLeftOut`.
   */
  readonly snapshot?: { readonly every: number; readonly version: number }
  readonly upcast?: Upcasts
}

export interface DecideOptions extends CallOptions {
  /** However often it is decided under this key within 24 hours, events are appended once. */
  readonly idempotencyKey?: string
  /** The expected version: decides only if the stream has exactly so many events, 0 for a new one. Otherwise `comparison-failed`. */
  readonly ifLength?: number
  /** Nothing is appended once one of these claims is lost. */
  readonly holding?: Claim | readonly Claim[]
}

/** A stream as it is now. */
export interface Stream<State> {
  readonly state: State
  /** How many events it has. */
  readonly length: number
}

export interface StreamEvent<Event> {
  /** From 1. */
  readonly number: number
  readonly data: Event
  readonly appendedAtMs: number
}

/** Only ever grow. */
export interface EventStoreCounts {
  snapshotsLeftOut: number
}

interface Decision<State, Event> {
  readonly decide: (state: State) => readonly Event[] | Promise<readonly Event[]>
  readonly holding: readonly Claim[]
  readonly claims: readonly Comparison[]
  /** The row that says that it was decided before. */
  readonly once: Uint8Array | undefined
  readonly ifLength: number | undefined
  /** For the next call of the store. */
  readonly call: () => CallOptions
  readonly untilMs: number
  readonly signal: AbortSignal | undefined
}

interface Appended<State> {
  readonly after: Omit<Folded<State>, 'version'>
  readonly operations: Operation[]
  readonly published: readonly NewEvent[]
}

const storeNames: Names<EventStoreOptions<unknown, unknown>> = {
  schema: true,
  initial: 'give the state of a stream without events',
  evolve: 'give a function that makes the next state',
  snapshot: true,
  upcast: true,
}
const decideNames: Names<DecideOptions> = {
  ...callNames,
  idempotencyKey: true,
  ifLength: true,
  holding: true,
}
const notInDecisions: Misplaced = {
  tx: 'a decision is its own transaction and cannot join another; react to its events with `subscribe` or a projection',
}
const TIMEOUT_MS = 5_000
const ONCE_MS = 24 * 60 * 60_000
const CONFLICT_BACKOFF: JitteredBackoff = { firstMs: 1, maxMs: 100, jitter: 'full' }

/**
 * Things whose state follows from what happened to them: a stream of events for each.
 *
 * ```ts
 * const carts = dure.eventStore('carts', {
 *   initial: { items: 0 },
 *   evolve: (cart, event: { added: number }) => ({ items: cart.items + event.added }),
 * })
 * await carts.decide('cart-9', (cart) => (cart.items < 10 ? [{ added: 1 }] : []))
 * ```
 *
 * Guarantee: the events of one decision are appended all together, to the very state that it saw. All streams have one order without holes, which
 * `subscribe` and `read` show.
 */
export class EventStore<State, Event> {
  readonly name: string
  readonly #context: TopicContext
  readonly #options: Pick<EventStoreOptions<State, Event>, 'schema' | 'evolve' | 'snapshot'>
  readonly #versions: EventVersions<Event>
  readonly #topic: Topic<Event>
  readonly #counts: EventStoreCounts
  readonly #publish: (events: readonly NewEvent[]) => Operation
  readonly #commits: CommitBatcher<Change & Pick<Appended<State>, 'published'>>
  readonly #reader: StreamReader<State, Event>
  /** The last decision that this process was asked for about a stream. */
  readonly #turns = new Map<string, Promise<void>>()

  constructor(
    context: TopicContext,
    name: string,
    options: EventStoreOptions<State, Event>,
    counts: EventStoreCounts = { snapshotsLeftOut: 0 },
  ) {
    checkOptions(context, options)
    const { schema, initial, evolve, snapshot, upcast } = options
    this.name = name
    this.#context = context
    this.#options = { evolve, ...(schema && { schema }), ...(snapshot && { snapshot: { ...snapshot } }) }
    this.#counts = counts
    const { operation } = context.log
    assert(operation !== undefined, 'the events of an event store are in the store')
    this.#publish = (events) => operation(name, events)
    this.#commits = new CommitBatcher(context, (changes) => {
      const all: NewEvent[] = []
      for (const { published } of changes) for (const event of published) all.push(event)
      return all.length > 0 ? this.#publish(all) : undefined
    })
    this.#versions = new EventVersions(name, schema, upcast)
    const fold = { name, initial, evolve, versions: this.#versions, snapshotVersion: snapshot?.version }
    this.#reader = new StreamReader(context, fold)
    this.#topic = new Topic<Event>(context, name, { schema: anyVersion(this.#versions) })
  }

  /**
   * Asks a function for the events that follow from the state, and appends them. When others were faster it is asked again. What it throws is passed on, and no events are
   * no change. Answers the state after them. Both states are copies, which the application may mutate.
   *
   * Errors: as `dure.transact`. `timeout` with the outcome `unknown`: decide again with the same `idempotencyKey`.
   */
  async decide(
    stream: string,
    decide: (state: State) => readonly Event[] | Promise<readonly Event[]>,
    options: DecideOptions = {},
  ): Promise<State> {
    const rows = new StreamRows(this.name, stream)
    if (typeof decide !== 'function') {
      refuseArgument(
        `asked to decide by ${described(decide)}`,
        'give a function that returns a list of events',
      )
    }
    checkOptionNames(this.#context, options, {
      call: 'eventStore.decide',
      names: decideNames,
      misplaced: notInDecisions,
      foreign: { expectedVersion: 'use ifLength', expectedRevision: 'use ifLength' },
    })
    const { idempotencyKey, ifLength, holding, signal, timeoutMs = TIMEOUT_MS } = options
    validateCallOptions({ signal, timeoutMs })
    if (idempotencyKey !== undefined) checkGivenIdempotencyKey(idempotencyKey)
    if ('ifLength' in options && !(Number.isSafeInteger(ifLength) && ifLength! >= 0)) {
      refuseArgument(
        `ifLength is ${described(ifLength)}`,
        'give the length that `get` answered, or leave it out',
      )
    }
    const { store, runtime } = this.#context
    const claims = comparisonsOf(holding, store)
    const untilMs = runtime.clock.monotonicMs() + timeoutMs
    const call = (): CallOptions => ({
      signal,
      timeoutMs: Math.max(1, untilMs - runtime.clock.monotonicMs()),
    })
    const once = idempotencyKey === undefined ? undefined : rows.once(idempotencyKey)
    const decision = {
      decide,
      holding: [...claimsOf(holding)],
      claims,
      once,
      ifLength,
      call,
      untilMs,
      signal,
    }
    const turn = withResolvers<void>()
    const before = this.#turns.get(stream)
    this.#turns.set(stream, turn.promise)
    try {
      // Decisions of one process about one stream would only be in each other's way.
      if (before !== undefined) await this.#waitFor(before, timeoutMs, signal)
      const form = { name: `decide ${this.name}`, attributes: { 'dure.stream': stream } }
      return await inSpan(this.#context, form, () => this.#decide(stream, rows, decision))
    } finally {
      turn.resolve()
      if (this.#turns.get(stream) === turn.promise) this.#turns.delete(stream)
    }
  }

  /** `topic` has the events of all streams, for projections. */
  get [internal](): { readonly topic: Topic<Event> } {
    return { topic: this.#topic }
  }

  async #waitFor(turn: Promise<void>, timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    const late = withResolvers<void>()
    const timer = this.#context.runtime.timer(timeoutMs, late.resolve)
    try {
      await unlessAborted(Promise.race([turn, late.promise]), signal)
    } catch {
      throw aborted(signal)
    } finally {
      timer.cancel()
    }
  }

  async #decide(
    stream: string,
    rows: StreamRows,
    { decide, holding, claims, once, ifLength, call, untilMs, signal }: Decision<State, Event>,
  ): Promise<State> {
    const { store, runtime } = this.#context
    const reader = this.#reader
    for (let attempt = 0; ; attempt++) {
      const known = reader.cached(rows)
      const before = known !== undefined && attempt === 0 ? known : await reader.load(rows, call())
      if (once !== undefined && (await store.get(once, call())).exists) {
        // What was seen before may be older than that decision.
        return reader.stateOf(rows, await reader.load(rows, call()), call)
      }
      const isSure = before !== known
      let events: readonly Uint8Array[]
      try {
        if (ifLength !== undefined && before.length !== ifLength) {
          const found = `${this.name}/${stream} was expected to have ${ifLength} events and has ${before.length}`
          throw new DureError('comparison-failed', `${found}: read it again and decide anew`)
        }
        const decided = decide(await reader.stateOf(rows, before, call))
        // No `await` for a synchronous function: it may reuse its event objects in the next decision.
        events = await this.#encode(Array.isArray(decided) ? decided : await decided)
      } catch (error) {
        // What it found wrong may have been true a moment ago only.
        if (isSure || !(await this.#hasChanged(rows, before, call()))) throw error
        continue
      }
      if (events.length === 0 && once === undefined) {
        if (isSure || !(await this.#hasChanged(rows, before, call())))
          return reader.stateOf(rows, before, call)
        continue
      }
      const { after, operations, published } = await this.#append(rows, before, { events, call })
      const comparisons: Comparison[] = [...claims, { key: rows.head, version: before.version }]
      if (once !== undefined) {
        comparisons.push({ key: once, version: absent })
        operations.push({ kind: 'put', key: once, value: utf8('{}'), ttlMs: ONCE_MS })
      }
      const send = () => this.#commits.commit({ names: [stream], comparisons, operations, published, call })
      const result = await (holding.length === 0 ? send() : commitHolding(holding, send))
      if (result.committed) {
        const version = events.length === 0 ? before.version : result.version
        return reader.stateOf(rows, reader.remember(rows, { ...after, version }), call)
      }
      if (claims.some(({ version }, i) => result.found[i] !== version)) {
        throw new DureError(
          'lease-lost',
          `nothing was appended to ${this.name}/${stream}: another one has what was held`,
        )
      }
      if (runtime.clock.monotonicMs() >= untilMs) {
        const message = `others were faster ${attempt + 1} times: nothing was appended to ${this.name}/${stream}`
        throw new DureError('timeout', message, { retryable: true })
      }
      if (attempt > 0)
        await sleep(runtime, backoffMs(CONFLICT_BACKOFF, attempt, runtime.random.next()), signal)
    }
  }

  /** The state now. That of a stream without events is the initial one. */
  async get(stream: string, options: CallOptions = {}): Promise<Stream<State>> {
    validateCallOptions(options)
    const [rows, call] = [new StreamRows(this.name, stream), { ...options }]
    const folded = await this.#reader.load(rows, call)
    return { state: await this.#reader.stateOf(rows, folded, () => call), length: folded.length }
  }

  /** The events of one stream that there are, from the first one. */
  async *events(stream: string, options: CallOptions = {}): AsyncIterable<StreamEvent<Event>> {
    validateCallOptions(options)
    const rows = new StreamRows(this.name, stream)
    for await (const { key, value } of this.#context.store.range(rows.batchesAfter(0), options)) {
      const batch = readBatch(key, value)
      const first = lastOfBatch(key) - batch.length + 1
      for (const [i, { at, data }] of batch.entries()) {
        yield { number: first + i, data: await this.#versions.read(data), appendedAtMs: at }
      }
    }
  }

  /** Runs a function for each event of all streams; see `Topic.subscribe`. `event.key` names the stream. */
  subscribe(...args: Parameters<Topic<Event>['subscribe']>): ReturnType<Topic<Event>['subscribe']> {
    return this.#topic.subscribe(...args)
  }

  /** The events of all streams in their order; see `Topic.read`. */
  read(...args: Parameters<Topic<Event>['read']>): ReturnType<Topic<Event>['read']> {
    return this.#topic.read(...args)
  }

  /** What this program makes of a stored event: for tests with a file of each form that was ever written. */
  upcast(stored: unknown): Promise<Event> {
    return this.#versions.read(copyValue(stored))
  }

  /** Captures all events before it returns. */
  #encode(events: readonly Event[]): Promise<Uint8Array[]> {
    if (!Array.isArray(events)) refuseArgument(`decided ${described(events)}`, 'return a list of events')
    return Promise.all(Array.from(events, async (event) => this.#versions.write(event)))
  }

  async #append(
    rows: StreamRows,
    before: Folded<State>,
    { events, call }: { readonly events: readonly Uint8Array[]; readonly call: () => CallOptions },
  ): Promise<Appended<State>> {
    if (events.length === 0) return { after: before, operations: [], published: [] }
    const { runtime } = this.#context
    const trace = currentTraceParent()
    if (this.#options.schema !== undefined) registerSchema(this.#context, this.name, this.#options.schema)
    const { evolve, snapshot } = this.#options
    const timeMs = runtime.clock.wallMs()
    const written: string[] = []
    const published: NewEvent[] = []
    let state: State = await this.#reader.stateOf(rows, before, call)
    for (const stored of events) {
      const json = text(stored)
      written.push(`{"at":${timeMs},"data":${json}}`)
      published.push({
        id: runtime.random.id().toString(36),
        key: rows.stream,
        timeMs,
        data: stored,
        ...(trace && { trace }),
      })
      state = evolve(state, await this.#versions.readBack(json))
    }
    const length = before.length + events.length
    const operations: Operation[] = [
      { kind: 'put', key: rows.batch(length), value: utf8(`[${written.join(',')}]`) },
    ]
    let { snapshotAt } = before
    if (snapshot !== undefined && length - snapshotAt >= snapshot.every) {
      const put = this.#snapshotWrite(rows, snapshot.version, { state, length })
      const isPostponed = put !== undefined && !fits(put, [...operations, this.#publish(published)])
      if (put !== undefined && !isPostponed) operations.push(put)
      if (!isPostponed) snapshotAt = length
    }
    const head: Head = { length, snapshotAt }
    operations.push({ kind: 'put', key: rows.head, value: utf8(JSON.stringify(head)) })
    return { after: { kept: this.#reader.keep(state), length, snapshotAt }, operations, published }
  }

  /** Undefined for a state that cannot be stored. The decision succeeds without the snapshot. */
  #snapshotWrite(rows: StreamRows, version: number, snapshot: Snapshot<State>): Operation | undefined {
    try {
      return { kind: 'put', key: rows.snapshot, value: encodeSnapshot(version, snapshot) }
    } catch (error) {
      this.#counts.snapshotsLeftOut++
      const where = `event store ${this.name}`
      logOf(this.#context).warnOnce(
        { event: 'snapshot-skipped', where, stream: rows.stream },
        `${where}: skipped the snapshot of stream ${rows.stream}, so it loads from its events: ${errorText(error)}`,
        `${where} snapshot-skipped`,
      )
      return undefined
    }
  }

  async #hasChanged(rows: StreamRows, { version }: Folded<State>, call: CallOptions): Promise<boolean> {
    return (await this.#context.store.get(rows.head, call)).version !== version
  }
}

/** For the topic: what is read is of any version, and what is written was checked. */
const anyVersion = <Event>(versions: EventVersions<Event>): StandardSchema<Event> => ({
  '~standard': {
    version: 1,
    vendor: 'dure',
    validate: async (value) => ({ value: await versions.read(value) }),
  },
})

function checkOptions<State, Event>(context: TopicContext, options: EventStoreOptions<State, Event>): void {
  checkOptionNames(context, options, { call: 'dure.eventStore', names: storeNames as Names<typeof options> })
  if (typeof options.evolve !== 'function') {
    refuseArgument(`evolve is ${described(options.evolve)}`, 'give a function that makes the next state')
  }
  const { snapshot } = options
  if (snapshot !== undefined && !(snapshot.every >= 1 && Number.isSafeInteger(snapshot.version))) {
    refuseArgument(`snapshot is ${described(snapshot)}`, 'give { every: 100, version: 1 }')
  }
}
