import { utf8 } from '../../foundation/bytes.ts'
import { PartitionUnavailableError } from '../../ports/event-log/partition-unavailable-error.ts'
import { OUTBOX_SEQUENCES } from '../../ports/key-value/restore-markers.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type Claim, comparisonsOf } from '../core/claim/claim.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { logOf } from '../core/monitor.ts'
import { retry } from '../core/retry.ts'
import { listNames } from '../core/rows/list-names.ts'
import { type EventSender, TopicForbidden } from './event-sender.ts'
import { Relay } from './relay.ts'
import { untilResumed } from './restore-pause.ts'
import { watchNames } from './watch-names.ts'

/** The key prefix of the rows that mark a topic as having its own election. */
export const SEPARATE_TOPICS = '+outbox\0+separate\0'
/** A leader resigns after failing for this long, because another process may be able to reach the external log. */
const RESIGN_AFTER_MS = 10_000
const RETRY_MS_MAX = 1_000

interface TermOptions {
  readonly sender: EventSender
  readonly leadership: Claim
  readonly task: BackgroundTask
  /** The topic of a separate election. The leader of the main election relays all other topics. */
  readonly only: string | undefined
  /** Ends the term after the batches in flight, which the next leader would otherwise send again. */
  readonly stopping: AbortSignal
}

/** One term of a leader. It relays each topic in a loop of its own, so that a failing topic does not delay the others. */
export class RelayTerm {
  readonly #context: BlockContext
  readonly #options: TermOptions
  readonly #ending = new AbortController()
  readonly #separate = new Set<string>()
  /** The topics that may have events which their loop has not seen. */
  readonly #due = new Set<string>()
  readonly #relays = new Map<string, Relay>()
  readonly #loops = new Map<string, Promise<void>>()
  /** When each topic began to fail. The watch has the empty name. */
  readonly #failingSinceMs = new Map<string, number>()
  #failure: { readonly error: unknown } | undefined

  constructor(context: BlockContext, options: TermOptions) {
    this.#context = context
    this.#options = options
  }

  /** Resolves when the term is stopped, or the topic of a separate election is forbidden. Rejects in order to resign. */
  async run(): Promise<void> {
    const { store } = this.#context
    const { leadership, task, only, stopping } = this.#options
    const { signal } = this.#ending
    for (const end of [leadership.signal, stopping]) {
      end.addEventListener('abort', () => this.#ending.abort(), { signal })
      if (end.aborted) this.#ending.abort()
    }
    await this.#retry('', async () => {
      await untilResumed(this.#context, task, signal)
      if (only === undefined)
        for await (const topic of listNames(store, SEPARATE_TOPICS, { signal })) this.#separate.add(topic)
      await watchNames(store, OUTBOX_SEQUENCES, {
        signal,
        only,
        onName: (topic) => this.#wake(topic),
        onListed: () => this.#succeeded(''),
      })
    })
    await Promise.all(this.#loops.values())
    await Promise.all([...this.#relays].map(([topic, relay]) => this.#retry(topic, () => relay.finish())))
    if (this.#failure !== undefined) throw this.#failure.error
  }

  #wake(topic: string): void {
    if (this.#separate.has(topic) || this.#ending.signal.aborted) return
    this.#due.add(topic)
    if (!this.#loops.has(topic)) this.#loops.set(topic, this.#loop(topic))
  }

  async #loop(topic: string): Promise<void> {
    while (this.#due.delete(topic)) await this.#retry(topic, () => this.#forward(topic))
    this.#loops.delete(topic)
  }

  async #forward(topic: string): Promise<void> {
    if (this.#ending.signal.aborted) return
    const { sender, leadership } = this.#options
    const relay =
      this.#relays.get(topic) ??
      new Relay(this.#context, { topic, sender, leadership, wake: () => this.#wake(topic) })
    this.#relays.set(topic, relay)
    try {
      await relay.forward()
      if (relay.isFailing) return
    } catch (error) {
      if (!(error instanceof TopicForbidden)) throw error
      await relay.finish()
      await this.#leaveToOthers(topic, error.cause)
      this.#relays.delete(topic)
    }
    this.#succeeded(topic)
  }

  async #leaveToOthers(topic: string, err: unknown): Promise<void> {
    const { store } = this.#context
    const { leadership, only } = this.#options
    logOf(this.#context).warnOnce(
      { event: 'relay-forbidden', where: 'outbox', topic, err },
      `outbox: the events of topic ${topic} wait for a process that may publish them: ${errorText(err)}`,
      `relay-forbidden ${topic}`,
    )
    if (only !== undefined) return this.#ending.abort()
    await store.commit({
      comparisons: comparisonsOf(leadership, store),
      operations: [{ kind: 'put', key: utf8(`${SEPARATE_TOPICS}${topic}\0`), value: utf8('') }],
    })
    this.#separate.add(topic)
    this.#due.delete(topic)
  }

  #succeeded(name: string): void {
    this.#failingSinceMs.delete(name)
    const { task } = this.#options
    if (!task.isFailing || this.#failingSinceMs.size > 0) return
    if (![...this.#relays.values()].some(({ isFailing }) => isFailing)) task.succeeded()
  }

  /** Retries an operation, and ends the term if it keeps failing. Never rejects. */
  async #retry(name: string, operation: () => Promise<void>): Promise<void> {
    const { runtime } = this.#context
    const { signal } = this.#ending
    const onFailure = (error: unknown): number => {
      if (signal.aborted || hasCode(error, 'closed') || hasCode(error, 'forbidden')) throw error
      const delayMs = Math.min(this.#options.task.failed(error), RETRY_MS_MAX)
      // Another leader would fail too, and a delay would hold up the other partitions. The log has waited already.
      if (error instanceof PartitionUnavailableError) return 0
      const nowMs = runtime.clock.monotonicMs()
      const sinceMs = this.#failingSinceMs.getOrInsert(name, nowMs)
      if (nowMs - sinceMs >= RESIGN_AFTER_MS) throw error
      return delayMs
    }
    try {
      await retry(runtime, operation, { signal, onFailure })
    } catch (error) {
      if (!signal.aborted) this.#failure = { error }
      this.#ending.abort()
    }
  }
}
