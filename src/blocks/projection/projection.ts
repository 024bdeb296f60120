import { checkOptions, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import type { LogPosition } from '../../ports/event-log/event-log.ts'
import { isAtLeast, later } from '../../ports/event-log/position.ts'
import type { ReadOptions } from '../../ports/key-value/key-value-store.ts'
import type { Closable } from '../core/graceful-close.ts'
import { logOf, monitorOf } from '../core/monitor.ts'
import { type AwaitOptions, awaitRange, type Failure } from '../core/rows/await-row.ts'
import {
  checkpointKey,
  liveVersion,
  projectionRange,
  readCheckpoint,
} from '../core/rows/projection-checkpoints.ts'
import type { Entry } from '../keyspace/entry.ts'
import type { Keyspace } from '../keyspace/keyspace.ts'
import type { ListedEntry, ListOptions } from '../keyspace/list-options.ts'
import type { PublishedEvent } from '../topic/event.ts'
import type { TopicContext } from '../topic/topic-context.ts'
import type { Transactions } from '../transaction/transact.ts'
import { AwaitedPosition } from './awaited-position.ts'
import { checkSource, type ProjectionSource, runProjection, sourceOf } from './run-projection.ts'
import { StoreTarget, type View } from './store-target.ts'
import { refuseCheckpoint } from './verify-checkpoint.ts'
import { DIAGNOSIS_INTERVAL_MS, WaitDiagnosis } from './wait-diagnosis.ts'

export interface ProjectionOptions<Data, Row> extends ProjectionSource<Data> {
  /**
   * Updates the rows for one event, through the `get`, `list`, `put` and `delete` of its `View`. Events arrive in
   * publication order. The handler must have no other side effects, because it runs again when a transaction is retried
   * and when a new version is built. Use `subscribe` for side effects.
   */
  readonly handle: (event: PublishedEvent<Data>, view: View<Row>) => unknown
}

const names: Names<ProjectionOptions<unknown, unknown>> = {
  from: 'pass a topic or an event store',
  version: 'start with 1, and increase it whenever `handle` changes',
  handle: 'pass a function',
  allowTrimmed: true,
  onTrouble: true,
}
/** How long a reader caches the live version. The rows of an older version are kept for longer than this. */
const LIVE_CACHE_MS = 1_000
/** How often `upTo('end')` checks whether the outbox has been relayed. */
const RELAY_POLL_MS = 100

/**
 * A read model (materialized view) that is built from events, for queries that the events cannot answer quickly.
 *
 * ```ts
 * const open = dure.projection<OrderEvent, Order>('open-orders', {
 *   from: orders,
 *   version: 1,
 *   handle: ({ data }, view) => (data.type === 'placed' ? view.put(data.orderId, data) : view.delete(data.orderId)),
 * })
 * const running = await open.run()
 * console.log(await open.get('o-1'))
 * ```
 *
 * Guarantee: the rows reflect all events up to some position, each applied exactly once. They lag slightly behind the
 * events; use `upTo` to read your own writes.
 */
export class Projection<Data, Row> {
  readonly name: string
  readonly #context: TopicContext
  readonly #options: ProjectionOptions<Data, Row>
  readonly #target: StoreTarget<Row>
  #live: { readonly version: number; readonly untilMs: number } | undefined
  /**
   * The furthest log position that `upTo` has waited for. Later reads through this object must reflect all events up to
   * that position.
   */
  #awaitedPosition: LogPosition = []

  constructor(
    context: TopicContext,
    transactions: Transactions,
    name: string,
    options: ProjectionOptions<Data, Row>,
  ) {
    checkOptions('dure.projection', options, names as Names<typeof options>)
    checkSource(name, options)
    this.name = name
    this.#context = context
    this.#options = { ...options }
    this.#target = new StoreTarget<Row>(context, transactions, name)
  }

  /**
   * Keeps the rows up to date until the result is closed. If several processes call it, one is elected to do the
   * work. Rejects with `forbidden` if the user lacks the required role.
   */
  async run(): Promise<Closable> {
    return runProjection(this.#context, this.name, { ...this.#options, target: this.#target })
  }

  /**
   * Reads a row of the live version. Rejects as `Keyspace.get` does, and with `unavailable` until this version or a
   * newer one is live. Warns if it reads a newer one.
   */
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
   * Waits until the live rows, of this version or a newer one, include the event with this cursor. With `'end'`, they
   * include every event that was committed before the call. Use it to read your own writes, and to wait for a rebuild.
   *
   * ```ts
   * await orders.publish({ type: 'placed', orderId: 'o-1' })
   * await open.upTo('end', { waitMs: 2_000 })
   * ```
   *
   * Errors: `not-acquired` after `waitMs`. Without `waitMs`, `invalid` if the projection cannot catch up, as after a
   * refused rebuild or a rollback.
   */
  async upTo(cursor: string, options?: AwaitOptions): Promise<void> {
    const awaited = new AwaitedPosition(
      sourceOf(this.#options)[internal],
      cursor,
      this.#context.runtime,
      options?.waitMs,
    )
    const diagnosis = new WaitDiagnosis(this.#context, { ...this.#options, name: this.name }, options?.waitMs)
    let wanted: LogPosition = []
    const { store, runtime } = this.#context
    const version = await awaitRange(this.#context, projectionRange(this.name), options, {
      pollMs: () => (awaited.isKnown ? DIAGNOSIS_INTERVAL_MS : RELAY_POLL_MS),
      dueInMs: () => diagnosis.dueInMs,
      poll: async (call) => {
        const position = await awaited.read(call)
        if (position === undefined) return undefined
        wanted = position
        // Wait for whichever version of the projection is live. If a newer version has gone live, the one that this
        // process declares no longer advances.
        const live = await liveVersion(store, this.name, call)
        const isCurrent = live !== undefined && live >= this.#options.version
        const applied = isCurrent ? await this.#positionOf(live, call) : undefined
        if (applied !== undefined && (await awaited.isReachedBy(applied))) return live
        await diagnosis.check(live, call.signal)
        return undefined
      },
      timeoutMessage: (waitMs) => awaited.timeoutMessage(this.name, waitMs, diagnosis.reason),
      findFailure: async () => this.#localFailure(),
    })
    this.#awaitedPosition = later(this.#awaitedPosition, wanted)
    this.#live = { version, untilMs: runtime.clock.monotonicMs() + LIVE_CACHE_MS }
  }

  /** The error on which a projector of this process is stuck, if there is one. */
  #localFailure(): Failure | undefined {
    for (const { health, handlerProblem } of monitorOf(this.#context).workers)
      if (health.kind === 'projection' && health.name === this.name && handlerProblem !== undefined)
        return { error: handlerProblem.error, isRetried: true }
    return undefined
  }

  async #hasReached(version: number, position: LogPosition): Promise<boolean> {
    const applied = await this.#positionOf(version)
    return applied !== undefined && isAtLeast(applied, position)
  }

  async #positionOf(version: number, call?: ReadOptions): Promise<LogPosition | undefined> {
    const key = checkpointKey(this.name, version)
    const { value } = await this.#context.store.get(key, call)
    if (value === undefined) return undefined
    const checkpoint = readCheckpoint(key, value)
    if (version === this.#options.version && checkpoint.topic !== this.#options.from.name)
      refuseCheckpoint(`belongs to the topic ${checkpoint.topic}`)
    return checkpoint.position
  }

  async #rows(): Promise<Keyspace<Row>> {
    const nowMs = this.#context.runtime.clock.monotonicMs()
    if (this.#live === undefined || this.#live.untilMs <= nowMs) {
      let version = await this.#target.live()
      if (version === undefined || version < this.#options.version) {
        const message = `version ${this.#options.version} of projection ${this.name} is not built yet: call run() in at least one process, and await upTo('end'); \`dure projection list\` shows its state`
        throw new DureError('unavailable', message, { retryable: true })
      }
      // Switch to a new live version only once it has applied the events that `upTo` has waited for, so that reads
      // never go back in time. Until then, read the previous version, whose rows still exist.
      const cached = this.#live?.version ?? version
      if (version !== cached && !(await this.#hasReached(version, this.#awaitedPosition))) version = cached
      this.#live = { version, untilMs: nowMs + LIVE_CACHE_MS }
    }
    if (this.#live.version !== this.#options.version) this.#warnOfVersion(this.#live.version)
    return this.#target.keyspace(this.#live.version)
  }

  #warnOfVersion(live: number): void {
    const { version } = this.#options
    const where = `projection ${this.name}`
    const advice = `replace this process, or after a rollback raise its version to ${live + 1}`
    logOf(this.#context).warnOnce(
      { event: 'projection-version-differs', where, version, live },
      `${where}: this process declares version ${version}, but reads the rows of version ${live}: ${advice}`,
    )
  }
}
