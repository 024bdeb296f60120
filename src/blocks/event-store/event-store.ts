import { assert } from '../../foundation/assert.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { withResolvers } from '../../foundation/with-resolvers.ts'
import type { NewEvent } from '../../ports/event-log/event-log.ts'
import type { CallOptions, Comparison, Operation } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { getMany } from '../../ports/key-value/read-together.ts'
import { checkGivenIdempotencyKey, validateCallOptions } from '../../ports/key-value/validation.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { currentTraceParent } from '../../tracing/trace-parent.ts'
import { aborted, sleep, unlessAborted } from '../block-context.ts'
import { type Claim, claimsOf, commitHolding, comparisonsOf } from '../claim/claim.ts'
import type { StandardSchema } from '../keyspace/value-codec.ts'
import { type Change, SharedCommits } from '../sharing/shared-commits.ts'
import { tellSchema } from '../topic/async-api/event-schema.ts'
import { Topic } from '../topic/topic.ts'
import type { TopicContext } from '../topic/topic-context.ts'
import { EventVersions, type Upcasts } from './event-versions.ts'
import { decodeSnapshot, encodeSnapshot, fits } from './snapshot.ts'
import { lastOfBatch, StreamRows } from './stream-rows.ts'

export interface EventStoreOptions<State, Event> {
  /** What events are today, by any library of the Standard Schema family. */
  readonly schema?: StandardSchema<Event>
  /** Before the first event. */
  readonly initial: State
  /** Makes the next state out of the one before, which stays as it is. It does nothing else, as it runs often. */
  readonly evolve: (state: State, event: Event) => State
  /**
   * Keeps the state after every so many events, so that long streams load at once. Another `version` than the kept one: all is folded anew. A state above 1 MiB as JSON is
   * not kept, which `dure.counts().snapshotsLeftOut` tells.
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

interface Folded<State> extends Stream<State> {
  /** Of the head's row. */
  readonly version: Version
  /** How many events it had when a snapshot was due last. */
  readonly snapshotAt: number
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

interface Head {
  readonly length: number
  readonly snapshotAt: number
}

interface Batched {
  readonly at: number
  readonly data: unknown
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
const TIMEOUT_MS = 5_000
const ONCE_MS = 24 * 60 * 60_000
const KNOWN_MAX = 1_000
const PAUSE_MS_MAX = 100

let revealTopic: <State, Event>(store: EventStore<State, Event>) => Topic<Event>

/** The events of all streams, for who reads topics. */
export const topicOf = <State, Event>(store: EventStore<State, Event>): Topic<Event> => revealTopic(store)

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
  static {
    revealTopic = (events) => events.#topic
  }

  readonly name: string
  readonly #context: TopicContext
  readonly #options: EventStoreOptions<State, Event>
  readonly #versions: EventVersions<Event>
  readonly #topic: Topic<Event>
  readonly #counts: EventStoreCounts
  readonly #publish: (events: readonly NewEvent[]) => Operation
  readonly #commits: SharedCommits<Change & Pick<Appended<State>, 'published'>>
  /** Streams as they were seen last. A commit finds out whether they are so still. */
  readonly #known = new Map<string, Folded<State>>()
  /** The last decision that this process was asked for about a stream. */
  readonly #turns = new Map<string, Promise<void>>()

  constructor(
    context: TopicContext,
    name: string,
    options: EventStoreOptions<State, Event>,
    counts: EventStoreCounts = { snapshotsLeftOut: 0 },
  ) {
    checkOptions(options)
    this.name = name
    this.#context = context
    this.#options = options
    this.#counts = counts
    const { operation } = context.log
    assert(operation !== undefined, 'the events of an event store are in the store')
    this.#publish = (events) => operation(name, events)
    this.#commits = new SharedCommits(context, (changes) => {
      const all: NewEvent[] = []
      for (const { published } of changes) for (const event of published) all.push(event)
      return all.length > 0 ? this.#publish(all) : undefined
    })
    this.#versions = new EventVersions(name, options.schema, options.upcast)
    this.#topic = new Topic<Event>(context, name, { schema: anyVersion(this.#versions) })
  }

  /**
   * Asks a function for the events that follow from the state, and appends them. When others were faster it is asked again. What it throws is passed on, and no events are
   * no change. Answers the state after them.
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
    checkNames('the options', options, decideNames)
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
    const turn = withResolvers<void>()
    const before = this.#turns.get(stream)
    this.#turns.set(stream, turn.promise)
    try {
      // Decisions of one process about one stream would only be in each other's way.
      if (before !== undefined) await this.#waitFor(before, timeoutMs, signal)
      const form = { name: `decide ${this.name}`, attributes: { 'dure.stream': stream } }
      const decision = { decide, holding: claimsOf(holding), claims, once, ifLength, call, untilMs, signal }
      return await inSpan(this.#context, form, () => this.#decide(stream, rows, decision))
    } finally {
      turn.resolve()
      if (this.#turns.get(stream) === turn.promise) this.#turns.delete(stream)
    }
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
    for (let attempt = 0; ; attempt++) {
      const known = this.#known.get(stream)
      const before = known !== undefined && attempt === 0 ? known : await this.#load(stream, rows, call())
      if (once !== undefined && (await store.get(once, call())).exists) {
        // What was seen before may be older than that decision.
        return (await this.#load(stream, rows, call())).state
      }
      const isSure = before !== known
      let events: readonly Event[]
      try {
        if (ifLength !== undefined && before.length !== ifLength) {
          const found = `${this.name}/${stream} was expected to have ${ifLength} events and has ${before.length}`
          throw new DureError('comparison-failed', `${found}: read it again and decide anew`)
        }
        events = await decide(before.state)
      } catch (error) {
        // What it found wrong may have been true a moment ago only.
        if (isSure || !(await this.#hasChanged(rows, before, call()))) throw error
        continue
      }
      if (!Array.isArray(events)) refuseArgument(`decided ${described(events)}`, 'return a list of events')
      if (events.length === 0 && once === undefined) {
        if (isSure || !(await this.#hasChanged(rows, before, call()))) return before.state
        continue
      }
      const { after, operations, published } = await this.#append(stream, rows, before, events)
      const comparisons: Comparison[] = [...claims, { key: rows.head, version: before.version }]
      if (once !== undefined) {
        comparisons.push({ key: once, version: absent })
        operations.push({ kind: 'put', key: once, value: utf8('{}'), ttlMs: ONCE_MS })
      }
      const send = () => this.#commits.commit({ names: [stream], comparisons, operations, published, call })
      const result = await (holding.length === 0 ? send() : commitHolding(holding, send))
      if (result.committed) {
        const { state, length, snapshotAt } = after
        const version = events.length === 0 ? before.version : result.version
        this.#remember(stream, { state, length, snapshotAt, version })
        return state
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
        await sleep(runtime, runtime.random.next() * Math.min(2 ** attempt, PAUSE_MS_MAX), signal)
    }
  }

  /** The state now. That of a stream without events is the initial one. */
  async get(stream: string, options: CallOptions = {}): Promise<Stream<State>> {
    validateCallOptions(options)
    const { state, length } = await this.#load(stream, new StreamRows(this.name, stream), options)
    return { state, length }
  }

  /** The events of one stream that there are, from the first one. */
  async *events(stream: string, options: CallOptions = {}): AsyncIterable<StreamEvent<Event>> {
    validateCallOptions(options)
    const rows = new StreamRows(this.name, stream)
    for await (const { key, value } of this.#context.store.range(rows.batchesAfter(0), options)) {
      const batch = JSON.parse(text(value)) as readonly Batched[]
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
    return this.#versions.read(stored)
  }

  async #load(stream: string, rows: StreamRows, call: CallOptions): Promise<Folded<State>> {
    const { store } = this.#context
    const known = this.#known.get(stream)
    const keys = known === undefined ? [rows.head, rows.snapshot] : [rows.head]
    const [head, snapshot] = await getMany(store, keys, call)
    if (known?.version === head!.version) return known
    if (!head!.exists) {
      return { state: this.#options.initial, length: 0, snapshotAt: 0, version: head!.version }
    }
    const { length, snapshotAt } = JSON.parse(text(head!.value)) as Head
    const begun = known !== undefined && known.length <= length ? known : this.#begin(snapshot?.value, length)
    let { state } = begun
    let at = begun.length
    for await (const { key, value } of store.range(rows.batchesAfter(at), call)) {
      const last = lastOfBatch(key)
      if (last > length) break
      const batch = JSON.parse(text(value)) as readonly Batched[]
      for (const { data } of batch.slice(batch.length - (last - at))) {
        state = this.#options.evolve(state, await this.#versions.read(data))
      }
      at = last
    }
    const folded = { state, length, snapshotAt, version: head!.version }
    this.#remember(stream, folded)
    return folded
  }

  /** From the snapshot, if it is of this version. */
  #begin(snapshot: Uint8Array | undefined, upTo: number): Stream<State> {
    const kept = snapshot && decodeSnapshot<State>(snapshot, this.#options.snapshot?.version)
    // A newer one than the head: it was written between the two reads, and the commit will say so.
    if (kept !== undefined && kept.length <= upTo) return kept
    return { state: this.#options.initial, length: 0 }
  }

  async #append(
    stream: string,
    rows: StreamRows,
    before: Folded<State>,
    events: readonly Event[],
  ): Promise<Appended<State>> {
    if (events.length === 0) return { after: before, operations: [], published: [] }
    const { runtime } = this.#context
    const trace = currentTraceParent()
    if (this.#options.schema !== undefined) tellSchema(this.#context, this.name, this.#options.schema)
    const { evolve, snapshot } = this.#options
    const timeMs = runtime.clock.wallMs()
    const written: string[] = []
    const published: NewEvent[] = []
    let { state } = before
    for (const event of events) {
      const stored = await this.#versions.write(event)
      written.push(`{"at":${timeMs},"data":${text(stored)}}`)
      published.push({
        id: runtime.random.id().toString(36),
        key: stream,
        timeMs,
        data: stored,
        ...(trace && { trace }),
      })
      state = evolve(state, event)
    }
    const length = before.length + events.length
    const operations: Operation[] = [
      { kind: 'put', key: rows.batch(length), value: utf8(`[${written.join(',')}]`) },
    ]
    let { snapshotAt } = before
    if (snapshot !== undefined && length - snapshotAt >= snapshot.every) {
      const value = encodeSnapshot(snapshot.version, { state, length })
      const when = fits(value, { key: rows.snapshot, beside: [...operations, this.#publish(published)] })
      if (when === 'now') operations.push({ kind: 'put', key: rows.snapshot, value })
      if (when === 'never') this.#counts.snapshotsLeftOut++
      if (when !== 'later') snapshotAt = length
    }
    const head: Head = { length, snapshotAt }
    operations.push({ kind: 'put', key: rows.head, value: utf8(JSON.stringify(head)) })
    return { after: { state, length, snapshotAt }, operations, published }
  }

  async #hasChanged(rows: StreamRows, { version }: Folded<State>, call: CallOptions): Promise<boolean> {
    return (await this.#context.store.get(rows.head, call)).version !== version
  }

  #remember(stream: string, folded: Folded<State>): void {
    // Who changes it in place would change what later decisions see.
    Object.freeze(folded.state)
    this.#known.delete(stream)
    this.#known.set(stream, folded)
    if (this.#known.size > KNOWN_MAX) this.#known.delete(this.#known.keys().next().value!)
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

function checkOptions<State, Event>(options: EventStoreOptions<State, Event>): void {
  checkNames('the options', options, storeNames as Names<EventStoreOptions<State, Event>>)
  if (typeof options.evolve !== 'function') {
    refuseArgument(`evolve is ${described(options.evolve)}`, 'give a function that makes the next state')
  }
  const { snapshot } = options
  if (snapshot !== undefined && !(snapshot.every >= 1 && Number.isSafeInteger(snapshot.version))) {
    refuseArgument(`snapshot is ${described(snapshot)}`, 'give { every: 100, version: 1 }')
  }
}
