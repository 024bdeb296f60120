import { text } from '../../foundation/bytes.ts'
import { checkOptions } from '../../foundation/check-names.ts'
import { described } from '../../foundation/text/described.ts'
import type { EventLog, LogEvent } from '../../ports/event-log/event-log.ts'
import { checkTopicName } from '../../ports/event-log/limits.ts'
import { readRetained } from '../../ports/event-log/read-retained.ts'
import type { KeyValueStore, ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { readNames } from '../../ports/key-value/names.ts'
import { SAGA_STUCK_AFTER_FAILURES } from '../core/failure-policy.ts'
import { listNames } from '../core/rows/list-names.ts'
import { jsonCodec } from '../keyspace/value-codec.ts'
import { failingEvents } from './group/storage/failing-events.ts'
import { GroupRows, offsetId, partsOf } from './group/storage/group-rows.ts'
import { decodeDeadLetter } from './group/storage/stored-dead-letter.ts'
import { StoredProgress } from './group/storage/stored-progress.ts'

/** The state of an event in one consumer group. An event is still `waiting` while its handler runs. */
export interface Handling {
  readonly group: string
  readonly state: 'done' | 'waiting' | 'dead-letter'
  /** The last error, if the event was dead-lettered or waits for a retry. */
  readonly error?: string
  /** The failed attempts, if the event waits for a retry. */
  readonly attempts?: number
}

export interface ChoreographyEvent {
  readonly topic: string
  readonly id: string
  readonly data: unknown
  readonly publishedAtMs: number
  readonly groups: readonly Handling[]
}

/** All events about one entity, such as an order. */
export interface ChoreographyState {
  /** The event key that all of the entity's events share. */
  readonly id: string
  /** `stuck` if any group has dead-lettered one of the events, or is retrying one after five failures; `done` if every group has handled all of them. */
  readonly state: 'done' | 'running' | 'stuck'
  /** The events, in publication order. */
  readonly events: readonly ChoreographyEvent[]
}

/**
 * A read-only view of a choreographed saga: there is no orchestrator, and each service publishes events and reacts to
 * those of the others. The events about one entity have the same key in all topics, which is how they are correlated.
 *
 * ```ts
 * const trips = dure.choreography([orders, rooms, payments])
 * console.log(await trips.get('o-17')) // { id: 'o-17', state: 'stuck', events: […] }
 * ```
 *
 * Every call reads all retained events of the topics. Use it for inspection, not on a request path.
 */
export class Choreography {
  readonly #context: ChoreographyContext
  readonly #topics: readonly string[]

  constructor(context: ChoreographyContext, topics: readonly { readonly name: string }[]) {
    if (!Array.isArray(topics) || topics.length === 0) {
      refuseArgument(
        `the topics are ${described(topics)}`,
        'pass a non-empty array of topics from `dure.topic(name)`',
      )
    }
    this.#context = context
    this.#topics = topics.map(({ name }) => name)
    for (const name of this.#topics) checkTopicName(name)
  }

  /** Returns the state of the entity with this event key, or undefined if no event has the key. */
  async get(id: string, options?: ReadOptions): Promise<ChoreographyState | undefined> {
    checkOptions('choreography.get', options, readNames)
    const [found] = await choreographiesOf(this.#context, this.#topics, { ...options, only: id })
    return found
  }

  /** Lists all entities, starting with the one that has the most recent event. */
  async list(options?: ReadOptions): Promise<readonly ChoreographyState[]> {
    checkOptions('choreography.list', options, readNames)
    return choreographiesOf(this.#context, this.#topics, options)
  }
}

/** The log holds the events, and the store holds the offsets and dead letters of the consumer groups. */
export interface ChoreographyContext {
  readonly store: KeyValueStore
  readonly log: EventLog
}

export async function choreographiesOf(
  { store, log }: ChoreographyContext,
  topics: readonly string[],
  { only, ...readOptions }: ReadOptions & { readonly only?: string } = {},
): Promise<readonly ChoreographyState[]> {
  const codec = jsonCodec<unknown>()
  const eventsByKey = new Map<string, ChoreographyEvent[]>()
  for (const topic of topics) {
    // Events that are published after this point are not included.
    const { start, end } = await log.extent(topic, readOptions)
    const groups = await groupsOf(store, topic, readOptions)
    for await (const { events } of readRetained(log, topic, { from: start, to: end, end })) {
      for (const event of events) {
        if (only !== undefined && event.key !== only) continue
        const related = eventsByKey.getOrInsert(event.key, [])
        const data = await Promise.resolve(event.data)
          .then((bytes) => codec.decode(bytes))
          // Data that is not JSON is shown as a string.
          .catch(() => text(event.data))
        const { id, timeMs: publishedAtMs } = event
        related.push({ topic, id, data, publishedAtMs, groups: groups.map((group) => group(event)) })
      }
    }
  }
  return [...eventsByKey]
    .map(([id, events]) => ({ id, state: stateOf(events), events: events.sort(byTime) }))
    .sort((left, right) => byTime(right.events.at(-1)!, left.events.at(-1)!))
}

const byTime = (left: ChoreographyEvent, right: ChoreographyEvent): number =>
  left.publishedAtMs - right.publishedAtMs

function stateOf(events: readonly ChoreographyEvent[]): ChoreographyState['state'] {
  const handlings = events.flatMap(({ groups }) => groups)
  const states = new Set(handlings.map(({ state }) => state))
  const keepsFailing = handlings.some(({ attempts = 0 }) => attempts >= SAGA_STUCK_AFTER_FAILURES)
  if (states.has('dead-letter') || keepsFailing) return 'stuck'
  return states.has('waiting') ? 'running' : 'done'
}

/** Returns one function per consumer group of the topic, which looks up the state of an event in that group. */
async function groupsOf(
  store: KeyValueStore,
  topic: string,
  readOptions: ReadOptions,
): Promise<readonly ((event: LogEvent) => Handling)[]> {
  const found: ((event: LogEvent) => Handling)[] = []
  for await (const group of listNames(store, `+group\0${topic}\0`, readOptions)) {
    const rows = new GroupRows(topic, group)
    // A replayed event moves from the dead letters to the replay rows, and then counts as handled. Read the rows in the
    // same order, so that an event that moves between the reads is not missed (at worst, it is seen twice).
    const errors = new Map<string, string>()
    for await (const row of store.range(rows.deadLetters, readOptions)) {
      const { event, error } = decodeDeadLetter(row)
      errors.set(offsetId(event), error)
    }
    const replayed = new Set<string>()
    for await (const row of store.range(rows.membership, readOptions)) {
      if (partsOf(row.key)[1] === 'again') replayed.add(offsetId(decodeDeadLetter(row).event))
    }
    const failing = new Map<string, Pick<Handling, 'error' | 'attempts'>>()
    for await (const { position, error, attempts } of failingEvents(store, rows, readOptions))
      failing.set(position, { error, attempts })
    const progress = await StoredProgress.read(store, rows, readOptions)
    found.push((event) => {
      const id = offsetId(event)
      const error = errors.get(id)
      if (error !== undefined) return { group, state: 'dead-letter', error }
      if (progress.isDone(event) && !replayed.has(id)) return { group, state: 'done' }
      return { group, state: 'waiting', ...failing.get(id) }
    })
  }
  return found
}
