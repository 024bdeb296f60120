import { backoffMs, type JitteredBackoff } from '../../../foundation/backoff.ts'
import type { CallOptions, CommitResult } from '../../../ports/key-value/key-value-store.ts'
import { type BlockContext, backoffTimers, sleep } from '../../core/block-context.ts'
import type { Changes } from '../participant.ts'
import type { Ticket } from './conflict-queue.ts'
import { footprintsOf, invalidates } from './footprint.ts'
import { commitInOrder, type OrderedAttempt, type SendCommit } from './ordered-commit.ts'
import { Priority, SLOW_RUN_MS } from './priority.ts'
import type { PriorityTables } from './priority-table.ts'

const CONFLICT_BACKOFF: JitteredBackoff = { firstMs: 1, maxMs: 100, jitter: 'full' }
/** After this many conflicts a transaction gets a timestamp. A slow one gets it after the first. */
const CONFLICTS_BEFORE_PRIORITY = 3
/**
 * After this many further conflicts it gets a new timestamp. They come from writers that are not ordered, such as a
 * plain `put`, and younger transactions must not wait for as long as those continue.
 */
const CONFLICTS_WITH_PRIORITY = 4

interface ContendingCall {
  /** Returns the options for the next store call, with the remaining time. */
  callOptions(): CallOptions
  /** Awaits `work`, but rejects at the call's deadline or when its signal fires. */
  within<Value>(work: Promise<Value>): Promise<Value>
}

/** Decides when one call of `transact` or `decide` may commit, and when it runs again. */
export class Contender {
  readonly #context: BlockContext
  readonly #tables: PriorityTables | undefined
  readonly #call: ContendingCall
  #priority: Priority | undefined
  /** The conflicts since the call began, or since it got its timestamp. */
  #conflicts = 0
  #attemptStartMs = 0
  /** How many times the function has run. */
  attempts = 0
  /** Whether the last attempt did not commit because an older transaction had read one of its keys. */
  hasYielded = false

  /** `tables` is undefined if the call takes no part in timestamp ordering. */
  constructor(context: BlockContext, tables: PriorityTables | undefined, call: ContendingCall) {
    this.#context = context
    this.#tables = tables
    this.#call = call
  }

  startAttempt(): void {
    this.attempts++
    this.#attemptStartMs = this.#context.runtime.clock.monotonicMs()
    this.hasYielded = false
  }

  /** Returns undefined if the attempt has yielded to an older transaction. */
  async commit(
    attempt: OrderedAttempt,
    changes: Changes,
    send: SendCommit,
  ): Promise<CommitResult | undefined> {
    if (this.#tables === undefined) return send(changes.operations, [])
    const result = await commitInOrder(
      { tables: this.#tables, priority: this.#priority, within: (work) => this.#call.within(work) },
      attempt,
      changes,
      send,
    )
    this.hasYielded = result === undefined
    return result
  }

  /**
   * Waits until the call may run again after `attempt`, which did not commit. `localTurn` is given if transactions of
   * this process go first, and resolves when they have ended.
   */
  async awaitTurn(attempt: OrderedAttempt, localTurn?: Ticket['ready']): Promise<void> {
    const { runtime } = this.#context
    const { runMs } = this
    const isSlow = runMs >= SLOW_RUN_MS
    if (localTurn !== undefined) {
      // In a burst every first run is slow. The predecessor's last run had the keys to itself.
      const isPredecessorSlow = (await this.#call.within(localTurn)) >= SLOW_RUN_MS
      // Without a timestamp, a slow run would be lost to the processes that have been waiting meanwhile.
      if (!isSlow || !isPredecessorSlow || !this.#hasCompetitors(attempt)) return
    }
    if (!this.hasYielded) this.#conflicts++
    const needsPriority = this.hasYielded || isSlow || this.#conflicts >= CONFLICTS_BEFORE_PRIORITY
    if (this.hasPriority && this.#conflicts >= CONFLICTS_WITH_PRIORITY) await this.releasePriority()
    if (this.#tables !== undefined && needsPriority && !this.hasPriority) {
      this.#priority = new Priority(this.#context, this.#tables, () => this.#call.callOptions())
      this.#conflicts = 0
    }
    const turn = this.#priority?.awaitTurn(footprintsOf(attempt.usedRows), runMs)
    if ((await this.#call.within(Promise.resolve(turn))) || this.attempts === 1) return
    const delayMs = backoffMs(CONFLICT_BACKOFF, this.attempts, runtime.random.next())
    await sleep(backoffTimers(runtime), delayMs, this.#call.callOptions().signal)
  }

  /** The time since the last attempt began. */
  get runMs(): number {
    return this.#context.runtime.clock.monotonicMs() - this.#attemptStartMs
  }

  get hasPriority(): boolean {
    return this.#priority !== undefined
  }

  async releasePriority(): Promise<void> {
    const released = this.#priority!.release()
    this.#priority = undefined
    // After the deadline or an abort, the release continues in the background and does not change the call's outcome.
    await this.#call.within(released).catch(() => undefined)
  }

  #hasCompetitors({ usedRows }: OrderedAttempt): boolean {
    return [...footprintsOf(usedRows)].some(([keyspace, own]) =>
      this.#tables?.of(keyspace).entries.some((other) => invalidates(other, own)),
    )
  }
}
