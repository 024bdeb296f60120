import { randomUUID } from 'node:crypto'
import type { Transaction } from '../../ports/key-value/key-value-store.ts'
import { Call } from '../core/call.ts'
import type { Connections } from './connections.ts'
import { FailureWarning } from './failure-warning.ts'
import type { Writes } from './writes.ts'

/** `POLL_MS` is the polling interval of the expirer and its standby. All other clients use `BYSTANDER_POLL_MS`. */
const POLL_MS = 500
const BYSTANDER_POLL_MS = 5_000
/** The delay between commits while a backlog of expired rows is removed. It leaves the lock to other commits. */
const BACKLOG_POLL_MS = 50
/** Other clients leave an expired row to the expirer for this long. */
const GRACE_MS = 250
const CALL_MS = 5_000
const EXPIRER_RANK = 0

/**
 * Removes expired rows on time. One client of the schema, the expirer, does this, and a second one stands by. The ranks
 * only save work: removal is an ordinary commit, so it is safe for any number of clients to do it.
 */
export class Expiry {
  readonly #connections: Connections
  readonly #writes: Writes
  readonly #warning: FailureWarning
  readonly #client = randomUUID()
  #rank: number | null = null
  /** Until this time, this client polls as often as the standby does. */
  #standByUntilMs = 0
  /** Undefined during a poll. */
  #timer: NodeJS.Timeout | undefined
  #pollAtMs = 0
  /**
   * The first interval is halved. Otherwise each poll would coincide with the fallback poll of the watches that started
   * with the store, and the pool would open a second connection for it.
   */
  #bystanderPollMs = BYSTANDER_POLL_MS / 2
  #isClosed = false

  constructor(connections: Connections, writes: Writes) {
    this.#connections = connections
    this.#writes = writes
    this.#warning = new FailureWarning(
      connections,
      'this client cannot remove expired leases and keys, so they may stay until the next commit',
    )
    this.#schedulePoll(0)
  }

  /**
   * Makes this client poll as often as the standby until the committed rows with a short TTL have expired. At its usual
   * interval, it would notice too late that the expirer is gone.
   */
  expect({ operations }: Transaction): void {
    const nowMs = performance.now()
    for (const operation of operations) {
      const ttlMs = 'ttlMs' in operation ? operation.ttlMs : undefined
      if (ttlMs === undefined || ttlMs >= BYSTANDER_POLL_MS) continue
      this.#standByUntilMs = Math.max(this.#standByUntilMs, nowMs + ttlMs + GRACE_MS)
      if (this.#timer !== undefined && this.#pollAtMs > nowMs + POLL_MS) this.#schedulePoll(POLL_MS)
    }
  }

  /** Gives up this client's role as expirer or standby, so that another client takes it at its next poll. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#timer)
    if (this.#rank === null) return
    const text = `delete from ${this.#connections.schema}.expirer where client = $1`
    // If this fails, the role is freed when its term expires.
    await this.#connections
      .query(new Call(timeoutMs), { text, values: [this.#client] })
      .catch(() => undefined)
  }

  #schedulePoll(delayMs: number): void {
    if (this.#isClosed) return
    clearTimeout(this.#timer)
    this.#pollAtMs = performance.now() + delayMs
    // Polling does not keep the process alive.
    this.#timer = setTimeout(async () => {
      this.#timer = undefined
      try {
        this.#schedulePoll(await this.#poll())
        this.#warning.succeeded()
      } catch (error) {
        if (!this.#isClosed) this.#warning.failed(error)
        this.#schedulePoll(this.#warning.isFailing ? BYSTANDER_POLL_MS : POLL_MS)
      }
    }, delayMs).unref()
  }

  /** Returns the delay until the next poll. */
  async #poll(): Promise<number> {
    const text = `select own_rank, left_ms from ${this.#connections.schema}.poll_expiry($1)`
    const startMs = performance.now()
    const [row] = await this.#connections.query(new Call(CALL_MS), { text, values: [this.#client] })
    this.#rank = row!.own_rank as number | null
    const isExpirer = this.#rank === EXPIRER_RANK
    const leftMs = (row!.left_ms as number | null) ?? Number.POSITIVE_INFINITY
    const isDue = leftMs <= (isExpirer ? 0 : -GRACE_MS)
    if (isDue && !this.#isClosed) await this.#writes.expireDue(new Call(CALL_MS))
    // A commit removes a limited number of rows. If rows are overdue by more than the polling interval explains, there
    // may be a backlog.
    if (isExpirer && leftMs < -2 * POLL_MS) return BACKLOG_POLL_MS
    if (isExpirer && !isDue) return Math.min(leftMs + 1, POLL_MS)
    if (this.#rank !== null || startMs < this.#standByUntilMs) return POLL_MS
    const delayMs = this.#bystanderPollMs
    this.#bystanderPollMs = BYSTANDER_POLL_MS
    return delayMs
  }
}
