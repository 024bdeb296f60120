import type { Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import type { LogPosition } from '../../ports/event-log/event-log.ts'
import { isAtLeast, later, positionFromText } from '../../ports/event-log/position.ts'
import type { ReadOptions } from '../../ports/key-value/key-value-store.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { type AwaitOptions, awaitRange } from '../core/rows/await-row.ts'
import type { Entry, Keyspace } from '../keyspace/keyspace.ts'
import type { ListedEntry, ListOptions } from '../keyspace/list-options.ts'
import type { PublishedEvent } from '../topic/event.ts'
import type { TopicContext } from '../topic/topic-context.ts'
import type { Transactions } from '../transaction/transact.ts'
import { checkpointKey, liveVersion, projectionRange, readCheckpoint } from './checkpoint-rows.ts'
import { checkSource, type ProjectionSource, runProjection, sourceOf } from './run-projection.ts'
import { StoreTarget, type View } from './store-target.ts'

export interface ProjectionOptions<Data, Row> extends ProjectionSource<Data> {
  /**
   * Changes the rows for one event, in the order in which the events were published. It does nothing else: it runs again for old events when there
   * is a new version, and when a transaction has to be repeated. Effects belong in `subscribe`.
   */
  readonly handle: (event: PublishedEvent<Data>, view: View<Row>) => unknown
}

const names: Names<ProjectionOptions<unknown, unknown>> = {
  from: 'give a topic or an event store',
  version: 'give 1, and a larger number whenever `handle` changes',
  handle: 'give a function',
  onTrouble: true,
}
/** How long a reader relies on what it knows. Rows of an older version stay for longer than that. */
const LIVE_CACHE_MS = 1_000

/**
 * Rows made from events, for questions that the events do not answer quickly.
 *
 * ```ts
 * const open = dure.projection<OrderEvent, Order>('open-orders', {
 *   from: orders,
 *   version: 1,
 *   handle: ({ data }, view) => (data.type === 'placed' ? view.put(data.orderId, data) : view.delete(data.orderId)),
 * })
 * await using running = await open.run()
 * console.log(await open.get('o-1'))
 * ```
 *
 * Guarantee: the rows are those of all events up to some place, each handled once. They come a moment later than the events; `upTo` waits.
 */
export class Projection<Data, Row> {
  readonly name: string
  readonly #context: TopicContext
  readonly #options: ProjectionOptions<Data, Row>
  readonly #target: StoreTarget<Row>
  #live: { readonly version: number; readonly untilMs: number } | undefined
  /** What `upTo` has waited for: readers of this process see it from then on. */
  #awaitedPosition: LogPosition = []

  constructor(
    context: TopicContext,
    transactions: Transactions,
    name: string,
    options: ProjectionOptions<Data, Row>,
  ) {
    checkOptionNames(context, options, { call: 'dure.projection', names: names as Names<typeof options> })
    checkSource(name, options)
    this.name = name
    this.#context = context
    this.#options = { ...options }
    this.#target = new StoreTarget<Row>(context, transactions, { name, source: sourceOf(options).name })
  }

  /** Keeps the rows up to date, on one of the processes that ask for it, until it is disposed. Errors: `forbidden` without the role. */
  async run(): Promise<AsyncDisposable> {
    return runProjection(this.#context, this.name, { ...this.#options, target: this.#target })
  }

  /** Errors: as those of `Keyspace.get`; `unavailable` before any version is up to date. */
  async get(key: string, options?: ReadOptions): Promise<Entry<Row>> {
    const read = options && { ...options }
    return (await this.#rows()).get(key, read)
  }

  list(options?: ListOptions): AsyncIterable<ListedEntry<Row>> {
    return this.#list(options && { ...options })
  }

  async *#list(options: ListOptions | undefined): AsyncIterable<ListedEntry<Row>> {
    yield* (await this.#rows()).list(options)
  }

  /**
   * Waits until readers see rows of this version, or of a newer one, that have the event after which `cursor` stands: whoever has published something sees it then.
   *
   * ```ts
   * const { cursor } = await orders.publish({ type: 'placed', orderId: 'o-1' })
   * await open.upTo(cursor, { waitMs: 2_000 })
   * ```
   */
  async upTo(cursor: string, options?: AwaitOptions): Promise<void> {
    const wanted = positionFromText(cursor)
    const { store, runtime } = this.#context
    const version = await awaitRange(this.#context, projectionRange(this.name), options, {
      poll: async (call) => {
        // A newer program may have taken over, and then this version goes no further.
        const live = await liveVersion(store, this.name, call)
        const isCurrent = live !== undefined && live >= this.#options.version
        return isCurrent && (await this.#hasReached(live, wanted, call)) ? live : undefined
      },
      timeoutMessage: (waitMs) =>
        `projection ${this.name} did not come so far within ${waitMs} ms: does a process run it?`,
    })
    this.#awaitedPosition = later(this.#awaitedPosition, wanted)
    this.#live = { version, untilMs: runtime.clock.monotonicMs() + LIVE_CACHE_MS }
  }

  async #hasReached(version: number, position: LogPosition, call?: ReadOptions): Promise<boolean> {
    const key = checkpointKey(this.name, version)
    const { value } = await this.#context.store.get(key, call)
    return value !== undefined && isAtLeast(readCheckpoint(key, value).position, position)
  }

  async #rows(): Promise<Keyspace<Row>> {
    const nowMs = this.#context.runtime.clock.monotonicMs()
    if (this.#live === undefined || this.#live.untilMs <= nowMs) {
      let version = await this.#target.live()
      if (version === undefined) {
        const message = `projection ${this.name} is not built yet: a process has to run() it`
        throw new DureError('unavailable', message, { retryable: true })
      }
      // A new version may lack the last events for a moment. The rows of the old one are still there.
      const cached = this.#live?.version ?? version
      if (version !== cached && !(await this.#hasReached(version, this.#awaitedPosition))) version = cached
      this.#live = { version, untilMs: nowMs + LIVE_CACHE_MS }
    }
    return this.#target.keyspace(this.#live.version)
  }
}
