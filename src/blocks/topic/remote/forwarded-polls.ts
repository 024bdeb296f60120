import { utf8 } from '../../../foundation/bytes.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { limits } from '../../../ports/key-value/limits.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import { BackgroundTask } from '../../core/background-task.ts'
import { type BlockContext, pause } from '../../core/block-context.ts'
import { hasCode } from '../../core/classify-error.ts'
import type { Event } from '../event.ts'
import { type GroupRows, partsOf } from '../group/storage/group-rows.ts'
import { decodeDelivery } from './delivery-row.ts'

/**
 * When one server forwards events to a long poll on another server, the receiving server has this long to accept them.
 * The value is both the initial lease of those deliveries and the TTL of the row that carries the events.
 */
export const FORWARD_LEASE_MS = 5_000
/**
 * The name prefix of the rows that represent forwarded long polls. These rows share a key range with the group's
 * delivery rows, so that deleting the group deletes both. Delivery row names never start with `+`.
 */
const PREFIX = '+'

export interface ReceivedEvent {
  readonly event: Pick<
    Event<unknown>,
    'id' | 'key' | 'data' | 'attempt' | 'isLastAttempt' | 'cursor' | 'publishedAtMs' | 'headers'
  >
  /** Identifies this delivery in `heartbeat`, `ack` and `fail`. */
  readonly receipt: string
}

/**
 * The value of a long poll's row. It starts as a request (`limit`), which another server overwrites with its response
 * (`events`).
 */
type PollRecord = { readonly limit: number } | { readonly events: readonly ReceivedEvent[] }

/** A consumer's long poll that waits for events on another server. */
export interface ForeignPoll {
  readonly row: Comparison
  readonly limit: number
}

/**
 * A long poll that waits on this server, and that is published in the store so that other servers can send it events.
 */
export interface OwnPoll {
  readonly name: string
  readonly onResponse: () => void
  version?: Version
  /** The events that another server has sent to this poll. Empty if the poll's row has expired. */
  response?: readonly ReceivedEvent[]
}

/** Returns the write that sends events to another server's poll. Its commit must be conditional on `poll.row`. */
export const putResponse = ({ row }: ForeignPoll, events: readonly ReceivedEvent[]): Operation =>
  putPoll(row.key, { events }, FORWARD_LEASE_MS)

const putPoll = (key: Uint8Array, record: PollRecord, ttlMs: number): Operation => ({
  kind: 'put',
  key,
  value: utf8(JSON.stringify(record)),
  ttlMs: Math.max(ttlMs, limits.ttlMsMin),
})

/**
 * Forwards consumers' long polls between the servers of a group, through the store. A poll can thus receive events from
 * whichever server owns their keys, and no rebalance is needed when a load balancer sends the next poll to another
 * server.
 */
export class ForwardedPolls {
  readonly #context: BlockContext
  readonly #rows: GroupRows
  readonly #prefix: string
  readonly #onForeignPoll: () => void
  readonly #own = new Map<string, OwnPoll>()
  /** The polls that wait on other servers, oldest first. */
  readonly #foreign = new Map<string, ForeignPoll>()
  readonly #stopped = new AbortController()
  #count = 0

  constructor(context: BlockContext, rows: GroupRows, onForeignPoll: () => void) {
    this.#context = context
    this.#rows = rows
    this.#prefix = `${PREFIX}${context.runtime.random.id().toString(36)}-`
    this.#onForeignPoll = onForeignPoll
  }

  /** The oldest poll that waits on another server. */
  get next(): ForeignPoll | undefined {
    return this.#foreign.values().next().value
  }

  /**
   * Removes another server's poll from the local list as soon as it is known to have ended, without waiting for the
   * watch.
   */
  forget({ row }: ForeignPoll): void {
    this.#foreign.delete(partsOf(row.key)[1]!)
  }

  /**
   * Writes a row for a long poll, so that other servers can send it events during the next `waitMs`. Call `withdraw`
   * when the poll ends.
   */
  async publish(
    { limit, waitMs, timeoutMs }: { limit: number; waitMs: number; timeoutMs: number | undefined },
    onResponse: () => void,
  ): Promise<OwnPoll> {
    const poll: OwnPoll = { name: `${this.#prefix}${(this.#count++).toString(36)}`, onResponse }
    this.#own.set(poll.name, poll)
    try {
      const operations = [putPoll(this.#rows.delivery(poll.name), { limit }, waitMs)]
      const result = await this.#context.store.commit({ operations }, { timeoutMs })
      if (result.committed) poll.version = result.version
      return poll
    } catch (error) {
      this.#own.delete(poll.name)
      throw error
    }
  }

  /**
   * Ends a long poll that was published to other servers. Returns the events if one of them has responded; otherwise
   * deletes the poll's row.
   */
  async withdraw(poll: OwnPoll): Promise<readonly ReceivedEvent[]> {
    const { store } = this.#context
    const key = this.#rows.delivery(poll.name)
    this.#own.delete(poll.name)
    if (poll.response !== undefined) return poll.response
    const comparisons = [{ key, version: poll.version! }]
    if ((await store.commit({ comparisons, operations: [{ kind: 'delete', key }] })).committed) return []
    const { value } = await store.get(key)
    const record = value && decodeDelivery<PollRecord>(key, value)
    return record !== undefined && 'events' in record ? record.events : []
  }

  close(): void {
    this.#stopped.abort()
  }

  /** Watches the poll rows until `close`. */
  async follow(): Promise<void> {
    const { store, runtime } = this.#context
    const { signal } = this.#stopped
    const range = this.#rows.deliveries(PREFIX)
    const task = new BackgroundTask(this.#context, {
      where: this.#rows.where,
      action: 'watch the polls of other servers',
    })
    while (!signal.aborted) {
      try {
        const from = await store.cursor({ signal })
        this.#foreign.clear()
        for await (const row of store.range(range, { signal })) this.#apply(row.key, row)
        task.succeeded()
        for await (const change of store.watch(range, { from, signal }))
          this.#apply(change.key, change.kind === 'delete' ? undefined : change)
      } catch (error) {
        if (signal.aborted || hasCode(error, 'closed')) break
        await pause(runtime, task.failed(error), signal)
      }
    }
    task.close()
  }

  #apply(
    key: Uint8Array,
    stored: { readonly value: Uint8Array; readonly version: Version } | undefined,
  ): void {
    const name = partsOf(key)[1]!
    const record = stored === undefined ? { events: [] } : decodeDelivery<PollRecord>(key, stored.value)
    if ('events' in record) {
      this.#foreign.delete(name)
      const own = this.#own.get(name)
      if (own === undefined) return
      own.response ??= record.events
      own.onResponse()
    } else if (!name.startsWith(this.#prefix)) {
      this.#foreign.set(name, { row: { key, version: stored!.version }, limit: record.limit })
      this.#onForeignPoll()
    }
  }
}
