import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { checkOptions, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import { described } from '../../foundation/text/described.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import type { SqlDatabase } from '../../ports/sql/sql-database.ts'
import { aborted, sleep } from '../core/block-context.ts'
import { hasCode } from '../core/classify-error.ts'
import type { Closable } from '../core/graceful-close.ts'
import type { AwaitOptions } from '../core/rows/await-row.ts'
import type { PublishedEvent } from '../topic/event.ts'
import type { TopicContext } from '../topic/topic-context.ts'
import { AwaitedPosition } from './awaited-position.ts'
import { checkSource, type ProjectionSource, runProjection, sourceOf } from './run-projection.ts'
import { type Create, SqlTarget } from './sql-target.ts'
import { verifyCheckpoint } from './verify-checkpoint.ts'
import { WaitDiagnosis } from './wait-diagnosis.ts'

export interface SqlProjectionOptions<Data> extends ProjectionSource<Data> {
  /** The target database: `postgres(urlOrPool)` from `dure/databases`. */
  readonly into: SqlDatabase
  /**
   * Creates the tables of a new version. Readers find them in a schema named after the projection, with "-" replaced by
   * "_".
   */
  readonly create: Create
  /**
   * Updates the tables for one event, in the transaction that also stores the checkpoint. It must have no other side
   * effects; see `ProjectionOptions`.
   */
  readonly handle: (event: PublishedEvent<Data>, sql: SqlTransaction) => unknown
}

const names: Names<SqlProjectionOptions<unknown>> = {
  from: true,
  version: true,
  into: true,
  create: true,
  handle: true,
  allowTrimmed: true,
  onTrouble: true,
}
const POLL_BACKOFF: Backoff = { firstMs: 20, maxMs: 500 }

/**
 * A read model that is built from events, and stored as tables in your own PostgreSQL database.
 *
 * ```ts
 * const openOrders = dure.projection('open-orders', {
 *   from: orders,
 *   into: postgres('postgres://app@127.0.0.1/shop'),
 *   version: 1,
 *   create: (sql) => sql.query('create table open_order (id text primary key)', []),
 *   handle: ({ data }, sql) => sql.query('insert into open_order values ($1)', [data.orderId]),
 * })
 * const running = await openOrders.run()                              // select * from open_orders.open_order
 * ```
 *
 * The guarantee is the same as for `Projection`.
 */
export class SqlProjection<Data> {
  readonly name: string
  readonly #context: TopicContext
  readonly #options: SqlProjectionOptions<Data>
  readonly #target: SqlTarget
  #isVerified = false

  constructor(context: TopicContext, name: string, options: SqlProjectionOptions<Data>) {
    checkOptions('dure.projection', options, names as Names<typeof options>)
    checkSource(name, options)
    if (typeof options.into?.transaction !== 'function') {
      refuseArgument(`into is ${described(options.into)}`, 'pass postgres(…) from dure/databases')
    }
    // The projection's schema would be shared by the stores of a server, and would stay behind in a move.
    if ('dure' in options.into && 'number' in options.into)
      refuseArgument(
        'into is a store of openStores',
        'pass postgres(…) from dure/databases, or write to the store in a subscription that confirms each event',
      )
    this.name = name
    this.#context = context
    this.#options = { ...options }
    this.#target = new SqlTarget(context, name, options)
  }

  /**
   * Keeps the tables up to date until the result is closed. If several processes call it, one is elected to do the
   * work. Rejects with `forbidden` if the user lacks the required role.
   */
  async run(): Promise<Closable> {
    return runProjection(this.#context, this.name, { ...this.#options, target: this.#target })
  }

  /**
   * Stops retaining events for a projection that no process runs any more. Its tables remain. A new version that
   * has not gone live is forgotten alone.
   */
  async forget(): Promise<void> {
    const { version } = this.#options
    const live = (await this.#target.recordedLive({})) ?? version
    if (live >= version) await this.#target.releaseEvents(Number.POSITIVE_INFINITY)
    else await this.#context.store.delete(this.#target.checkpointKey(version))
  }

  async #verify(version: number): Promise<void> {
    try {
      await verifyCheckpoint(sourceOf(this.#options)[internal], await this.#target.ownCheckpoint(version))
    } catch (error) {
      // A reader of the tables needs no role in the store. The process that runs the projection reports a mismatch.
      if (!hasCode(error, 'forbidden')) throw error
    }
    this.#isVerified = true
  }

  /**
   * Waits until the live tables, of this version or a newer one, include the event with this cursor. With `'end'`, they
   * include every event that was committed before the call.
   *
   * Errors: `not-acquired` after `waitMs`. Without `waitMs`, `invalid` if the projection cannot catch up, as after a
   * refused rebuild or a rollback.
   */
  async upTo(cursor: string, options: AwaitOptions = {}): Promise<void> {
    checkOptions(
      'projection.upTo',
      options,
      { waitMs: 'number', signal: 'object' },
      { timeoutMs: { meant: 'waitMs' } },
    )
    const { waitMs = Number.POSITIVE_INFINITY, signal } = options
    const awaited = new AwaitedPosition(
      sourceOf(this.#options)[internal],
      cursor,
      this.#context.runtime,
      waitMs,
    )
    const diagnosis = new WaitDiagnosis(this.#context, { ...this.#options, name: this.name }, waitMs)
    const { clock } = this.#context.runtime
    const untilMs = clock.monotonicMs() + waitMs
    for (let poll = 0; ; poll++) {
      if (signal?.aborted) throw aborted(signal)
      const wanted = await awaited.read({ signal })
      // Check the live version's progress too: a newer version of the projection may have gone live, and this one then
      // no longer advances.
      const live = await this.#target.live()
      if (wanted !== undefined && live !== undefined && live >= this.#options.version) {
        if (live === this.#options.version && !this.#isVerified) await this.#verify(live)
        const { position = [] } = await this.#target.checkpoint(live)
        if (await awaited.isReachedBy(position)) return this.#target.flushCopy()
      }
      await diagnosis.check(live, signal)
      if (clock.monotonicMs() >= untilMs)
        throw new DureError('not-acquired', awaited.timeoutMessage(this.name, waitMs, diagnosis.reason), {
          retryable: true,
        })
      await sleep(this.#context.runtime, backoffMs(POLL_BACKOFF, poll), signal)
    }
  }
}
