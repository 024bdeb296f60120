import { randomUUID } from 'node:crypto'
import type { Transaction } from '../../ports/key-value/key-value-store.ts'
import { outsideTrace } from '../../tracing/own-io.ts'
import { Call } from '../core/call.ts'
import { type Connections, OTHER_CONNECTION_MS } from './connections.ts'
import { FailureWarning } from './failure-warning.ts'
import { OVERDUE_MS } from './overdue-rows.ts'
import { EXPIRY_GRACE_MS } from './schema/clients.ts'
import type { ExpiryPoll } from './server.ts'
import type { Writes } from './write/writes.ts'

/**
 * How often clients poll for expired rows. The client that removes them (the expirer) and its standby poll every
 * `POLL_MS`, and all other clients every `BYSTANDER_POLL_MS`.
 */
const POLL_MS = 500
const BYSTANDER_POLL_MS = 5_000
/**
 * Stores that share their polls bring them forward to a multiple of this time, so that they coincide. The difference from
 * `POLL_MS` allows for the longer statement.
 */
const SHARED_POLL_MS = 450
/**
 * The delay between commits while a backlog of expired rows is removed, so that other commits can get the write lock.
 */
const BACKLOG_POLL_MS = 50
/** How long any read waits for the removal of expired rows. After that, only reads of overdue rows wait. */
const REMOVAL_WAIT_MS = 500
const CALL_MS = 5_000
const EXPIRER_RANK = 0

/** `leftMs` is infinite if no row expires soon. */
type PollResult = ExpiryPoll & { readonly leftMs: number }

/**
 * Removes expired rows on time. One client of the schema, the expirer, is elected to do this, and a second one stands
 * by. The election only avoids duplicate work: removal is an ordinary commit, so any number of clients can do it
 * safely.
 *
 * Only a client with a watch or a lease polls. Any other client sends nothing while idle, and checks before it reads.
 */
export class Expiry {
  readonly #connections: Connections
  readonly #writes: Writes
  readonly #warning: FailureWarning
  readonly #isNeeded: () => boolean
  readonly #client = randomUUID()
  #rank: number | null = null
  /**
   * Until this time, this client polls for expired rows at the short interval (`POLL_MS`), because it wrote rows that
   * expire soon.
   */
  #standByUntilMs = 0
  /** The timer of the next poll for expired rows. Undefined while a poll is running. */
  #timer: NodeJS.Timeout | undefined
  #pollAtMs = 0
  /**
   * The delay until the next poll for expired rows, while other clients are responsible for removing them. The first
   * delay is halved so that these polls do not coincide with the watches' periodic poll, which would make the pool open
   * a second connection.
   */
  #bystanderPollMs = BYSTANDER_POLL_MS / 2
  #isPolling = false
  /** A store whose last poll failed shares none, so that it does not delay other stores again. */
  #hasPollFailed = false
  /** Whether a poll has ended since polling began. Until then, reads check for themselves. */
  #hasPolled = false
  /** The last check that a read has made. */
  #check: { readonly atMs: number; readonly done: Promise<void> } | undefined
  /** The number of such checks that are in flight. */
  #checkCount = 0
  #isClosed = false

  constructor(connections: Connections, writes: Writes, isNeeded: () => boolean) {
    this.#isNeeded = isNeeded
    this.#connections = connections
    this.#writes = writes
    this.#warning = new FailureWarning(
      connections,
      'this client cannot remove expired leases and keys, so they may stay until the next commit',
    )
  }

  /** Polls for as long as `isNeeded` returns true. */
  start(): void {
    if (this.#isPolling) return
    this.#isPolling = true
    this.#schedulePoll(0)
  }

  /** Removes expired rows, unless this client polls for them or has just checked. */
  async beforeRead(call: Call, isInTransaction = false): Promise<void> {
    const atMs = performance.now()
    // Behind a full pooler, a check waits for the application's transaction, so all its reads share one short wait.
    const isShared = isInTransaction && this.#checkCount > 0
    if (this.#check === undefined || (atMs - this.#check.atMs > POLL_MS && !isShared)) {
      if (this.#hasPolled) return
      this.#check = { atMs, done: this.#removeIfDue() }
    }
    // The read takes the rest of the call's time, and reports a server that does not respond.
    const { done } = this.#check
    const limitMs = isInTransaction ? this.#check.atMs + OTHER_CONNECTION_MS - atMs : Infinity
    await call.wait<void>(Math.min(limitMs, call.remainingMs / 2), (resolve) => {
      void done.then(resolve)
      return () => {}
    })
  }

  async #removeIfDue(): Promise<void> {
    this.#checkCount++
    try {
      if ((await this.#ask(null)).leftMs > 0) return
      const call = new Call(REMOVAL_WAIT_MS)
      // One commit removes a limited number of rows, so repeat it while some are long overdue.
      do await this.#writes.expireDue(call)
      while ((await this.#ask(null)).leftMs < -OVERDUE_MS)
    } catch (error) {
      if (!this.#isClosed) this.#warning.failed(error)
    } finally {
      this.#checkCount--
    }
  }

  /**
   * Switches to fast polling (`POLL_MS`) if the committed transaction wrote rows with a short TTL, until those rows
   * expire. One elected client normally removes expired rows. Fast polling lets this client remove them on time if the
   * elected one dies.
   */
  expect({ operations }: Transaction): void {
    for (const operation of operations) if ('ttlMs' in operation) this.expectTtl(operation.ttlMs)
  }

  /** Like `expect`, for one row with this TTL. */
  expectTtl(ttlMs: number | undefined): void {
    if (ttlMs === undefined || ttlMs >= BYSTANDER_POLL_MS) return
    const nowMs = performance.now()
    this.#standByUntilMs = Math.max(this.#standByUntilMs, nowMs + ttlMs + EXPIRY_GRACE_MS)
    if (this.#timer !== undefined && this.#pollAtMs > nowMs + POLL_MS) this.#schedulePoll(POLL_MS)
  }

  /** Gives up this client's role as expirer or standby, so that another client takes it at its next poll. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#timer)
    await this.#resign(timeoutMs)
  }

  async #resign(timeoutMs: number): Promise<void> {
    if (this.#rank === null) return
    this.#rank = null
    const text = `delete from ${this.#connections.schema}.expirer where client = $1`
    // Errors are ignored: if this client cannot give up its role in removing expired rows, the role expires after a few
    // seconds.
    await this.#connections
      .query(new Call(timeoutMs), { text, values: [this.#client] })
      .catch(() => undefined)
  }

  #schedulePoll(delayMs: number): void {
    if (this.#isClosed) return
    clearTimeout(this.#timer)
    const nowMs = performance.now()
    const isShared = delayMs >= POLL_MS && !this.#hasPollFailed && this.#connections.canSharePolls
    this.#pollAtMs = nowMs + delayMs
    if (isShared) this.#pollAtMs -= this.#pollAtMs % SHARED_POLL_MS
    // The timer is unref'd, so that polling for expired rows does not keep the process alive.
    this.#timer = setTimeout(
      async () => {
        this.#timer = undefined
        this.#isPolling = this.#isNeeded()
        this.#hasPolled &&= this.#isPolling
        if (!this.#isPolling) return outsideTrace(() => this.#resign(CALL_MS))
        try {
          const nextDelayMs = await outsideTrace(() => this.#poll(isShared))
          this.#hasPollFailed = false
          this.#schedulePoll(nextDelayMs)
          this.#warning.succeeded()
        } catch (error) {
          this.#hasPollFailed = true
          if (!this.#isClosed) this.#warning.failed(error)
          this.#schedulePoll(this.#warning.isFailing ? BYSTANDER_POLL_MS : POLL_MS)
        }
        this.#hasPolled = true
      },
      Math.ceil(this.#pollAtMs - nowMs),
    ).unref()
  }

  /** Checks once for expired rows, removes them if this client should, and returns the delay until the next poll. */
  async #poll(isShared: boolean): Promise<number> {
    const startMs = performance.now()
    const shared = isShared ? await this.#connections.pollShared(this.#client) : undefined
    if (this.#isClosed) return POLL_MS
    const { rank, leftMs } = shared === undefined ? await this.#ask(this.#client) : this.#record(shared)
    this.#rank = rank
    const isExpirer = rank === EXPIRER_RANK
    const isDue = leftMs <= (isExpirer ? 0 : -EXPIRY_GRACE_MS)
    if (isDue && !this.#isClosed) await this.#writes.expireDue(new Call(CALL_MS))
    if (isExpirer && leftMs < -OVERDUE_MS) return BACKLOG_POLL_MS
    if (isExpirer && !isDue) return Math.min(leftMs + 1, POLL_MS)
    if (this.#rank !== null || startMs < this.#standByUntilMs) return POLL_MS
    const delayMs = this.#bystanderPollMs
    this.#bystanderPollMs = BYSTANDER_POLL_MS
    return delayMs
  }

  /** Returns the rank of `caller`, and the time until the next row expires. A null caller takes no rank. */
  async #ask(caller: string | null): Promise<PollResult> {
    const { schema, hasFormatSql } = this.#connections
    // Reads do not look at the stored format, so this also ends them when it has changed.
    const text = `select own_rank, left_ms from ${schema}.poll_expiry($1) where ${hasFormatSql}`
    const [row] = await this.#connections.query(new Call(CALL_MS), { text, values: [caller] })
    return this.#record({ rank: row!.own_rank as number | null, leftMs: row!.left_ms as number | null })
  }

  #record(poll: ExpiryPoll): PollResult {
    const leftMs = poll.leftMs ?? Number.POSITIVE_INFINITY
    this.#writes.hasOverdueRows = leftMs < -OVERDUE_MS
    return { rank: poll.rank, leftMs }
  }
}
