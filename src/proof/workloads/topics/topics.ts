import { sleep } from '../../../blocks/core/block-context.ts'
import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { errorText } from '../../../blocks/core/error-text.ts'
import { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import type { Event } from '../../../blocks/topic/event.ts'
import { EVENT_OVERHEAD_BYTES, type GroupLimits } from '../../../blocks/topic/group/group-limits.ts'
import { GroupRemovedError } from '../../../blocks/topic/group/group-removed-error.ts'
import { GroupRows } from '../../../blocks/topic/group/storage/group-rows.ts'
import { StoredProgress } from '../../../blocks/topic/group/storage/stored-progress.ts'
import { StoredEventLog } from '../../../blocks/topic/stored-log/stored-event-log.ts'
import { type Subscription, Topic } from '../../../blocks/topic/topic.ts'
import { Transactions } from '../../../blocks/transaction/transact.ts'
import { text } from '../../../foundation/bytes.ts'
import { ok } from '../client.ts'
import { limit, mix, repeat, retried } from '../generator/combinators.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import type { WorkerContext, Workload } from '../workload.ts'
import { checkEvents, isBlocked, isPoison } from './check-events.ts'

const KEYS = 16
const GROUP = 'group'
/** The fractions of handler attempts that fail before applying their effect (`FAILS_BEFORE`) and after applying it. */
const FAILS_BEFORE = 0.06
const FAILS_AFTER = 0.03
/**
 * A failed attempt can leave behind a background task that confirms the event late, as a timed-out handler would. This
 * is that task's maximum delay.
 */
const LATE_MS_MAX = 8_000
/** The time limit of a handler. */
const TIMEOUT_MS = 1_500
/**
 * The fraction of handler attempts that confirm their event within `RACE_MS` of the handler's timeout, to race with it.
 */
const RACES_TIMEOUT = 0.05
const RACE_MS = 60
/** The share of consumer group members that do not wait for their running handlers when they leave the group. */
const LEAVES_AT_ONCE = 0.3
/** The share of calls before which a member leaves the group and rejoins it. */
const REJOINS = 0.05
/** The share of events that are published twice under one idempotency key. */
const REPEATED = 0.1

/**
 * Consumer group limits so small that buffered events are evicted and re-read, and checkpoints are written, all the
 * time.
 */
const LIMITS: GroupLimits = {
  bufferBytes: 12 * EVENT_OVERHEAD_BYTES,
  retryBytes: 30,
  readyKeys: 4,
  keys: 64,
  doneRows: 2,
}

/**
 * The data of an event. Publishers and handlers overwrite `value` after use, to test that this affects neither the log
 * nor a retry.
 */
interface Data {
  value: number
}
const OVERWRITTEN = -1

/**
 * Returns an event's key. The handler always fails for the two `blocked-` keys, which share their hash slots with
 * healthy keys.
 */
const keyOf = (value: number): string => (isBlocked(value) ? `blocked-${value % 2}` : `${value % KEYS}`)

/**
 * Clients publish events, on their own or in a transaction with a state change. Each client is also a member of one
 * consumer group, and records each event that it handles in a transaction. In the end, every event must have been
 * recorded exactly once, in order within each key.
 *
 * There are two exceptions. One event in a hundred is a poison message, and must be dead-lettered. One in seven has a
 * key whose handler always fails; those events must stay pending without blocking other keys.
 */
export const topics: Workload = {
  name: 'topics',
  description:
    'publishes events, some in transactions, and handles them in a consumer group; each takes effect once, in order per key',
  plan({ prefix }) {
    let count = 0
    let terminalError: string | undefined
    const place = prefix.replaceAll('/', '-')
    return {
      load: mix([
        repeat(() => ({ f: 'publish', value: count++ })),
        repeat(() => ({ f: 'change', value: count++ })),
      ]),
      finalReads: retried(
        limit(
          1,
          repeat(() => ({ f: 'drain', value: null })),
        ),
      ),
      atLeast: { publish: 10, change: 10 },
      open(context) {
        const member = new Member(context, place, (error) => (terminalError ??= errorText(error)))
        return {
          async invoke({ f, value }, { timeoutMs }) {
            member.join()
            if (f === 'drain') return ok(terminalError ?? (await member.drained(timeoutMs)))
            if (context.runtime.random.next() < REJOINS) member.rejoin()
            await (f === 'publish'
              ? member.publish(value as number, timeoutMs)
              : member.change(value as number, timeoutMs))
            return ok(value)
          },
          close: () => member.close(),
        }
      },
      check: (history) => checkEvents(history),
    }
  },
}

class Member {
  readonly #topic: Topic<Data>
  readonly #context: WorkerContext
  readonly #log: StoredEventLog
  readonly #session: ClaimSession
  readonly #transactions: Transactions
  readonly #changed: Keyspace<number>
  readonly #handled: Keyspace<number>
  readonly #onEnded: (error: unknown) => void
  readonly #closing = new AbortController()
  /** The latest attempt of each event that this process has started, by event id. */
  readonly #latest = new Map<string, Event<Data>>()
  #leaving: Promise<unknown> | undefined
  #subscription: Promise<Subscription> | undefined

  constructor(context: WorkerContext, place: string, onEnded: (error: unknown) => void) {
    const { store } = context
    this.#onEnded = onEnded
    this.#context = context
    this.#log = new StoredEventLog(store)
    this.#session = new ClaimSession(context)
    this.#transactions = new Transactions(context)
    this.#changed = new Keyspace(store, `${place}changed`)
    this.#handled = new Keyspace(store, `${place}handled`)
    const topic = { ...context, log: this.#log, session: this.#session, groupLimits: LIMITS }
    this.#topic = new Topic<Data>(topic, `${place}events`, { key: ({ value }) => keyOf(value) })
  }

  join(): void {
    if (this.#subscription !== undefined) return
    const joined = this.#topic.subscribe(GROUP, (event) => this.#handle(event), {
      concurrency: 4,
      // Neither limit is ever reached. The faults crash more processes than the default allows for one event.
      ...(this.#context.runtime.random.next() < 0.5 ? { crashes: 1_000 } : { attempts: 1_000 }),
      timeoutMs: TIMEOUT_MS,
      // Without a grace period, a handler that has timed out overlaps with its retry, which tests the fence.
      graceMs: 0,
      onError: (error) => ((error as Error).message === 'poison' ? 'dead-letter' : undefined),
    })
    this.#subscription = joined
    const allowRejoin = (): void => {
      if (this.#subscription === joined) this.#subscription = undefined
    }
    // A defective store can make the consumer group appear deleted, which stops this member. It then rejoins, and the
    // check reports any missed events. No other error may end a member.
    const onError = (error: unknown): void =>
      error instanceof GroupRemovedError ? allowRejoin() : this.#onEnded(error)
    joined.then(({ ended }) => ended.catch(onError), allowRejoin)
  }

  rejoin(): void {
    this.#leaving = Promise.allSettled([this.#leaving, this.#leave()])
    this.join()
  }

  async publish(value: number, timeoutMs: number): Promise<void> {
    const isRepeated = this.#context.runtime.random.next() < REPEATED
    const options = { timeoutMs, ...(isRepeated && { idempotencyKey: `${value}` }) }
    const data = { value }
    const published = this.#topic.publish(data, options)
    data.value = OVERWRITTEN
    await published
    if (isRepeated) this.#later(() => this.#topic.publish({ value }, options))
  }

  /**
   * Records a change and publishes its event in one transaction, so the event exists if and only if the change does.
   */
  async change(value: number, timeoutMs: number): Promise<void> {
    await this.#transactions.run(
      async (tx) => {
        await this.#note(tx, this.#changed, value)
        const data = { value }
        tx.publish(this.#topic, data)
        data.value = OVERWRITTEN
      },
      { timeoutMs },
    )
  }

  /** Returns the final state, once the group has handled all events except those of the blocked keys. */
  async drained(timeoutMs: number): Promise<Map<string, number[]>> {
    const { name } = this.#topic
    const { start, end } = await this.#log.extent(name)
    const progress = await StoredProgress.read(this.#context.store, new GroupRows(name, GROUP), { timeoutMs })
    const found = new Map<string, number[]>()
    const add = (name: string, value: number): void => void found.getOrInsert(name, []).push(value)
    let left = 0
    for await (const events of this.#log.read(name, { from: start, to: end })) {
      for (const event of events) {
        const { value } = JSON.parse(text(event.data)) as Data
        add(`published ${event.key}`, value)
        if (isBlocked(value) && progress.isDone(event)) add(`skipped ${event.key}`, value)
        if (!isBlocked(value) && !progress.isDone(event)) left++
      }
    }
    if (left > 0) throw new UnfinishedWork({ events: left })
    for (const [name, notes] of Object.entries({ changed: this.#changed, handled: this.#handled })) {
      for await (const { key, value } of notes.list({ timeoutMs })) {
        if (key.includes('/')) add(`${name} ${key.split('/')[0]}`, value)
      }
    }
    for await (const { key, data } of this.#topic.deadLetters(GROUP)) add(`dead ${key}`, data.value)
    return found
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await Promise.all([this.#leaving, this.#leave()])
    await this.#session.close()
  }

  async #leave(): Promise<void> {
    const joined = this.#subscription
    this.#subscription = undefined
    const subscription = await joined?.catch(() => undefined)
    const leavesAtOnce = this.#context.runtime.random.next() < LEAVES_AT_ONCE
    await subscription?.close(leavesAtOnce ? { timeoutMs: 0 } : undefined)
  }

  /**
   * Runs `work` in the background after a delay. Its errors are ignored, because the check looks only at its effect on
   * the store.
   */
  #later(work: () => Promise<unknown>): void {
    const { runtime } = this.#context
    sleep(runtime, runtime.random.next() * LATE_MS_MAX, this.#closing.signal)
      .then(work)
      .catch(() => undefined)
  }

  async #handle(event: Event<Data>): Promise<void> {
    const { random } = this.#context.runtime
    const { value } = event.data
    event.data.value = OVERWRITTEN
    this.#latest.set(event.id, event)
    if (isBlocked(value)) throw new Error('blocked')
    if (isPoison(value)) throw new Error('poison')
    const confirm = (): Promise<void> =>
      this.#transactions.run(async (tx) => {
        await this.#note(tx, this.#handled, value)
        tx.confirm(event)
      })
    if (random.next() < FAILS_BEFORE) {
      this.#later(confirm)
      throw new Error('before the effect')
    }
    const races = random.next() < RACES_TIMEOUT
    if (races)
      await sleep(this.#context.runtime, TIMEOUT_MS - (random.next() - 0.2) * RACE_MS, this.#closing.signal)
    await confirm()
    // If a retry of this event has already started, the confirmation above should have been rejected. Record the event
    // a second time, so that the check reports the violation.
    if (this.#latest.get(event.id) !== event)
      await this.#transactions.run((tx) => this.#note(tx, this.#handled, value))
    if (random.next() < FAILS_AFTER) throw new Error('after the effect')
  }

  /** Appends the value, within the transaction, to the list of values recorded for its key. */
  async #note(
    tx: Parameters<Parameters<Transactions['run']>[0]>[0],
    notes: Keyspace<number>,
    value: number,
  ): Promise<void> {
    const key = keyOf(value)
    const { value: before = 0 } = await tx.get(notes, key)
    tx.put(notes, key, before + 1)
    tx.put(notes, `${key}/${`${before}`.padStart(6, '0')}`, value)
  }
}
