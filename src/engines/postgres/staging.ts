import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { DureError } from '../../foundation/errors.ts'
import type { SqlTransaction, StagedCommits } from '../../ports/key-value/sql-transaction.ts'
import { Call } from '../core/call.ts'
import type { Connections } from './connections.ts'
import { encodeRequest } from './requests.ts'
import { callInTransaction } from './serialized-transaction.ts'
import type { Writes } from './writes.ts'

/** The delay between polls. It grows while no further transaction stages anything. */
const POLL_BACKOFF: Backoff = { firstMs: 10, maxMs: 25, factor: 1.05 }
/** A transaction that stays open for longer is left to the expiry poll. */
const FOLLOW_MS = 60_000
const CALL_MS = 5_000

/**
 * Stages commits in the application's transactions, and has them applied soon after those transactions end. Dure does
 * not see the application's COMMIT, so it polls the server while a transaction with staged rows is open.
 */
export class Staging {
  readonly #connections: Connections
  readonly #writes: Writes
  /** For the id of each transaction whose rows may still be staged, the time at which it last staged one. */
  readonly #followed = new Map<string, number>()
  #emptyPolls = 0
  #isPolling = false
  #timer: NodeJS.Timeout | undefined
  #isDrainWanted = false
  #isDraining = false
  #isClosed = false

  constructor(connections: Connections, writes: Writes) {
    this.#connections = connections
    this.#writes = writes
  }

  /** Stages the commits in the application's transaction. Returns false if a comparison of the fence already fails. */
  async stage(call: Call, { commits, fence }: StagedCommits, tx: SqlTransaction): Promise<boolean> {
    const requests = commits.filter(({ operations }) => operations.length > 0).map(encodeRequest)
    const { result: isStaged, xid } = await callInTransaction<boolean>(this.#connections, call, tx, {
      expression: 'stage($2::text::jsonb, $3::text::jsonb, $4::int)',
      values: [
        `[${requests.join(',')}]`,
        fence === undefined ? 'null' : encodeRequest(fence),
        Math.ceil(call.timeoutMs),
      ],
    })
    if (isStaged && requests.length > 0) {
      this.#followed.set(xid, performance.now())
      this.#emptyPolls = 0
      this.#schedulePoll()
    }
    return isStaged
  }

  /** Applies the rows that `add_job` has staged. Calls that arrive during a drain share the next one. */
  async drainNow(): Promise<void> {
    this.#isDrainWanted = true
    if (this.#isDraining) return
    this.#isDraining = true
    try {
      while (this.#isDrainWanted && !this.#isClosed) {
        this.#isDrainWanted = false
        await this.#writes.drain(new Call(CALL_MS))
      }
    } catch (error) {
      // The rows stay staged for the expiry poll, and for every read and write, which report the cause.
      if (!(error instanceof DureError)) throw error
    } finally {
      this.#isDraining = false
    }
  }

  /** Applies the rows of the transactions that have already ended, as far as `timeoutMs` allows. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#timer)
    if (this.#followed.size > 0) await this.#drainEnded(new Call(timeoutMs))
  }

  #schedulePoll(): void {
    if (this.#isPolling || this.#isClosed || this.#followed.size === 0) return
    this.#isPolling = true
    const poll = async (): Promise<void> => {
      await this.#drainEnded(new Call(CALL_MS))
      const oldestMs = performance.now() - FOLLOW_MS
      for (const [xid, stagedMs] of this.#followed) if (stagedMs < oldestMs) this.#followed.delete(xid)
      this.#isPolling = false
      this.#schedulePoll()
    }
    // The timer does not keep the process alive: any other process applies the rows, at its next expiry poll.
    this.#timer = setTimeout(() => void poll(), backoffMs(POLL_BACKOFF, this.#emptyPolls++)).unref()
  }

  async #drainEnded(call: Call): Promise<void> {
    // A transaction is visible in a snapshot once it has ended, whether it committed or rolled back.
    const text = `select xid::text as xid, exists (select from ${this.#connections.schema}.staged where id > 0) as is_staged
      from unnest($1::text::xid8[]) as xid where pg_visible_in_snapshot(xid, pg_current_snapshot())`
    try {
      const ended = await this.#connections.query(call, { text, values: [`{${[...this.#followed.keys()]}}`] })
      if (ended[0]?.is_staged === true) await this.#writes.drain(call)
      for (const { xid } of ended) this.#followed.delete(xid as string)
    } catch (error) {
      // Nothing is lost: the rows stay staged for the next poll, and for every read and write, which report the cause.
      if (!(error instanceof DureError)) throw error
    }
  }
}
