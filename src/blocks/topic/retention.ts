import { detached } from '../../foundation/detached.ts'
import { described } from '../../foundation/text/described.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { Timer } from '../../runtime/runtime.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { housekeepingTimers } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import { logOf } from '../core/monitor.ts'
import { startSweeps } from '../core/sweeps.ts'
import { storeKeepRow, sweepTopics } from './abandoned-topics.ts'
import { requestOffsets, requestTrim } from './retention-requests.ts'
import type { TopicContext } from './topic-context.ts'
import { trimTopic } from './trim.ts'

/** The interval between two trims, as a fraction of `keepMs`. */
const INTERVAL_FRACTION = 0.1
const INTERVAL_MS_MIN = 1_000
const INTERVAL_MS_MAX = 60 * 60_000
/**
 * The delay before the next trim after one was refused for lack of a role. It is long because each refusal is written
 * to the audit log.
 */
const FORBIDDEN_DELAY_MS = 60_000
/** A publisher renews the stored `keepMs` of a topic at most this often. */
const RENEWAL_MS_MIN = 60_000

/** The state of a topic whose events this process still has to remove. */
interface RetentionState {
  readonly task: BackgroundTask
  nextAtMs: number
  timer?: Timer
  /** The wall time at which this process last published to the topic, or polled as a subscriber. */
  usedAtMs: number
  /** The wall time up to which the stored `keepMs` covers new events. */
  storedUntilMs: number
  /** Whether this process asks the cluster's leader node to trim the topic, because its own user may not. */
  delegatesToLeader: boolean
}

/**
 * The trimming state of each store, by topic and `keepMs`. It outlives `Topic` objects, so that a program that opens
 * the topic for every event does not trim every time.
 */
const statesByStore = new WeakMap<KeyValueStore, Map<string, RetentionState>>()

/** Stops the trims of one topic in this process, or those of all topics. */
export function stopRetention(store: KeyValueStore, topic?: string): void {
  const states = statesByStore.get(store)
  for (const [name, { timer }] of states ?? []) {
    if (topic !== undefined && !name.startsWith(`${topic} `)) continue
    timer?.cancel()
    states!.delete(name)
  }
}

/**
 * Removes the events that are older than `keepMs`. Every process that publishes or subscribes does it, without an
 * election: a repeated trim only costs a few reads. A process with only the role `publisher` asks the cluster's leader
 * node to do it.
 */
export class Retention {
  readonly #context: TopicContext
  readonly #topic: string
  readonly #keepMs: number
  readonly #name: string
  readonly #states: Map<string, RetentionState>

  constructor(context: TopicContext, topic: string, keepMs: number) {
    if (!(Number.isFinite(keepMs) && keepMs > 0))
      refuseArgument(`keepMs is ${described(keepMs)}`, 'use a number of milliseconds above 0')
    this.#context = context
    this.#topic = topic
    this.#keepMs = keepMs
    this.#name = `${topic} ${keepMs}`
    if (!statesByStore.has(context.store)) {
      const sweep = { where: 'topics', action: 'remove old events', run: () => sweepTopics(context) }
      startSweeps(context, sweep).addEventListener('abort', () => stopRetention(context.store))
    }
    this.#states = statesByStore.get(context.store) ?? new Map()
    statesByStore.set(context.store, this.#states)
  }

  /** How often an idle subscriber calls `trimIfDue`, so that a trim is late by only a fraction of its interval. */
  get checkIntervalMs(): number {
    return this.#intervalMs * INTERVAL_FRACTION
  }

  get #intervalMs(): number {
    return Math.min(Math.max(this.#keepMs * INTERVAL_FRACTION, INTERVAL_MS_MIN), INTERVAL_MS_MAX)
  }

  get #isInStore(): boolean {
    return this.#context.log.guarantees.engine === this.#context.store.guarantees.engine
  }

  /** Starts a trim in the background if one is due. It is cheap enough to call for each event. */
  trimIfDue(): void {
    const { clock } = this.#context.runtime
    const state = this.#states.get(this.#name) ?? {
      task: new BackgroundTask(this.#context, { where: `topic ${this.#topic}`, action: 'remove old events' }),
      nextAtMs: Number.NEGATIVE_INFINITY,
      usedAtMs: 0,
      storedUntilMs: 0,
      delegatesToLeader: false,
    }
    this.#states.set(this.#name, state)
    state.usedAtMs = clock.wallMs()
    if (clock.monotonicMs() >= state.nextAtMs) void detached(() => this.#run(state))
  }

  /** Like `trimIfDue`, and also stores `keepMs`, in case this process exits before its event has expired. */
  published(): void {
    this.trimIfDue()
    const state = this.#states.get(this.#name)!
    if (state.usedAtMs < state.storedUntilMs || !this.#isInStore) return
    const untilMs = state.usedAtMs + Math.max(this.#intervalMs, RENEWAL_MS_MIN)
    state.storedUntilMs = untilMs
    storeKeepRow(this.#context.store, this.#topic, { keepMs: this.#keepMs, untilMs }).catch(
      (error: unknown) => {
        // If the user lacks the role, the publish itself fails.
        if (!hasCode(error, 'forbidden')) state.storedUntilMs = state.usedAtMs + state.task.failed(error)
      },
    )
  }

  /** Trims now, and then at intervals until the events from before the last use have expired. */
  async #run(state: RetentionState): Promise<void> {
    const { runtime } = this.#context
    const startMs = runtime.clock.monotonicMs()
    const { usedAtMs } = state
    const idleMs = runtime.clock.wallMs() - usedAtMs
    let delayMs = this.#intervalMs
    state.nextAtMs = Number.POSITIVE_INFINITY
    state.timer?.cancel()
    try {
      // Events from after the last use are left to their own publishers, which may have another `keepMs`.
      await this.#trim(state, Math.max(this.#keepMs, idleMs - 1))
      state.task.succeeded()
    } catch (error) {
      if (hasCode(error, 'closed')) return stopRetention(this.#context.store)
      const isForbidden = hasCode(error, 'forbidden')
      if (isForbidden) this.#logForbidden(state, error)
      delayMs = Math.max(delayMs, isForbidden ? FORBIDDEN_DELAY_MS : state.task.failed(error))
    }
    state.nextAtMs = startMs + delayMs
    if (this.#states.get(this.#name) !== state) return
    if (idleMs > this.#keepMs && state.usedAtMs === usedAtMs) this.#states.delete(this.#name)
    else state.timer = housekeepingTimers(runtime, delayMs).timer(delayMs, () => void this.#run(state))
  }

  async #trim(state: RetentionState, olderThanMs: number): Promise<void> {
    const [context, topic, options] = [this.#context, this.#topic, { olderThanMs }]
    if (!state.delegatesToLeader) {
      try {
        return void (await trimTopic(context, topic, options))
      } catch (error) {
        if (!hasCode(error, 'forbidden')) throw error
        state.delegatesToLeader = true
      }
    }
    if (this.#isInStore) await requestTrim(context, topic, olderThanMs)
    else await trimTopic(context, topic, options, (end) => requestOffsets(context, topic, end))
  }

  /**
   * Logs that `keepMs` has no effect because the user lacks the role. It is only a warning, because consumers often
   * share a topic's definition, including `keepMs`, with its publishers.
   */
  #logForbidden(state: RetentionState, err: unknown): void {
    state.delegatesToLeader = false
    const where = `topic ${this.#topic}`
    logOf(this.#context).warnOnce(
      { event: 'retention-refused', where, err },
      `${where}: keepMs has no effect in this process, because its user lacks the role publisher:${this.#topic}${this.#isInStore ? '' : ", or Kafka's permission Delete"}`,
    )
  }
}
