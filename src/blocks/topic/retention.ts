import { described } from '../../foundation/described.ts'
import type { KeyValueStore } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { BackgroundTask } from '../core/background-task.ts'
import { hasCode } from '../core/classify-error.ts'
import { logOf } from '../core/monitor.ts'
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

interface RetentionState {
  readonly task: BackgroundTask
  nextAtMs: number
  /** Whether this process asks the cluster's leader node to trim the topic, because its own user may not. */
  delegatesToLeader: boolean
}

/**
 * The trimming state of each store, by topic and `keepMs`. It outlives `Topic` objects, so that a program that opens
 * the topic for every event does not trim every time.
 */
const statesByStore = new WeakMap<KeyValueStore, Map<string, RetentionState>>()

/**
 * Removes the events that are older than `keepMs`. Every process that publishes or subscribes does it, without an
 * election: a repeated trim only costs a few reads. A process with only the role `publisher` asks the cluster's leader
 * node to do it.
 */
export class Retention {
  readonly #context: TopicContext
  readonly #topic: string
  readonly #keepMs: number
  readonly #state: RetentionState

  constructor(context: TopicContext, topic: string, keepMs: number) {
    if (!(Number.isFinite(keepMs) && keepMs > 0))
      refuseArgument(`keepMs is ${described(keepMs)}`, 'use a number of milliseconds above 0')
    this.#context = context
    this.#topic = topic
    this.#keepMs = keepMs
    const all = statesByStore.get(context.store) ?? new Map<string, RetentionState>()
    const name = `${topic} ${keepMs}`
    this.#state = all.get(name) ?? {
      task: new BackgroundTask(context, { where: `topic ${topic}`, action: 'remove old events' }),
      nextAtMs: Number.NEGATIVE_INFINITY,
      delegatesToLeader: false,
    }
    statesByStore.set(context.store, all.set(name, this.#state))
  }

  /** How often an idle subscriber calls `trimIfDue`, so that a trim is late by only a fraction of its interval. */
  get checkIntervalMs(): number {
    return this.#intervalMs * INTERVAL_FRACTION
  }

  get #intervalMs(): number {
    return Math.min(Math.max(this.#keepMs * INTERVAL_FRACTION, INTERVAL_MS_MIN), INTERVAL_MS_MAX)
  }

  /** Starts a trim in the background if one is due. It is cheap enough to call for each event. */
  trimIfDue(): void {
    if (this.#context.runtime.clock.monotonicMs() >= this.#state.nextAtMs) void this.#run()
  }

  async #run(): Promise<void> {
    const state = this.#state
    const startMs = this.#context.runtime.clock.monotonicMs()
    let delayMs = this.#intervalMs
    state.nextAtMs = Number.POSITIVE_INFINITY
    try {
      await this.#trim()
      state.task.succeeded()
    } catch (error) {
      const isForbidden = hasCode(error, 'forbidden')
      if (isForbidden) this.#logForbidden(error)
      delayMs = Math.max(delayMs, isForbidden ? FORBIDDEN_DELAY_MS : state.task.failed(error))
    } finally {
      state.nextAtMs = startMs + delayMs
    }
  }

  async #trim(): Promise<void> {
    const [context, topic, options] = [this.#context, this.#topic, { olderThanMs: this.#keepMs }]
    if (!this.#state.delegatesToLeader) {
      try {
        return void (await trimTopic(context, topic, options))
      } catch (error) {
        if (!hasCode(error, 'forbidden')) throw error
        this.#state.delegatesToLeader = true
      }
    }
    const isInStore = context.log.guarantees.engine === context.store.guarantees.engine
    if (isInStore) await requestTrim(context, topic, this.#keepMs)
    else await trimTopic(context, topic, options, (end) => requestOffsets(context, topic, end))
  }

  /**
   * Logs that `keepMs` has no effect because the user lacks the role. It is only a warning, because consumers often
   * share a topic's definition, including `keepMs`, with its publishers.
   */
  #logForbidden(err: unknown): void {
    this.#state.delegatesToLeader = false
    const where = `topic ${this.#topic}`
    logOf(this.#context).warnOnce(
      { event: 'retention-refused', where, err },
      `${where}: keepMs has no effect in this process, because its user lacks the role publisher:${this.#topic}`,
    )
  }
}
