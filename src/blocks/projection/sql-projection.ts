import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { isAtLeast, positionFromText } from '../../ports/event-log/position.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { SqlTransaction } from '../../ports/key-value/sql-transaction.ts'
import type { SqlDatabase } from '../../ports/sql/sql-database.ts'
import { aborted, sleep } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import type { AwaitOptions } from '../core/rows/await-row.ts'
import type { PublishedEvent } from '../topic/event.ts'
import type { TopicContext } from '../topic/topic-context.ts'
import { checkSource, type ProjectionSource, runProjection } from './run-projection.ts'
import { type Create, SqlTarget } from './sql-target.ts'

export interface SqlProjectionOptions<Data> extends ProjectionSource<Data> {
  /** `postgres(urlOrPool)` of `dure/databases`. */
  readonly into: SqlDatabase
  /** Makes the tables of a new version. They stand in a schema that is called as the projection, with "_" for "-". */
  readonly create: Create
  /** Changes the tables for one event, in the transaction that also keeps how far it is. It does nothing else: see `ProjectionOptions`. */
  readonly handle: (event: PublishedEvent<Data>, sql: SqlTransaction) => unknown
}

const names: Names<SqlProjectionOptions<unknown>> = {
  from: true,
  version: true,
  into: true,
  create: true,
  handle: true,
  onTrouble: true,
}
const POLL_BACKOFF: Backoff = { firstMs: 20, maxMs: 500 }

/**
 * Tables made from events, in a database of your own.
 *
 * ```ts
 * const openOrders = dure.projection('open-orders', {
 *   from: orders,
 *   into: postgres('postgres://app@127.0.0.1/shop'),
 *   version: 1,
 *   create: (sql) => sql.query('create table open_order (id text primary key)', []),
 *   handle: ({ data }, sql) => sql.query('insert into open_order values ($1)', [data.orderId]),
 * })
 * await using running = await openOrders.run()                              // select * from open_orders.open_order
 * ```
 *
 * Guarantee: as `Projection`.
 */
export class SqlProjection<Data> {
  readonly name: string
  readonly #context: TopicContext
  readonly #options: SqlProjectionOptions<Data>
  readonly #target: SqlTarget

  constructor(context: TopicContext, name: string, options: SqlProjectionOptions<Data>) {
    checkOptionNames(context, options, { call: 'dure.projection', names: names as Names<typeof options> })
    checkSource(name, options)
    if (typeof options.into?.transaction !== 'function') {
      refuseArgument(`into is ${described(options.into)}`, 'give postgres(…) of dure/databases')
    }
    this.name = name
    this.#context = context
    this.#options = { ...options }
    this.#target = new SqlTarget(options.into, name, options.create)
  }

  /** Keeps the tables up to date, on one of the processes that ask for it, until it is disposed. Errors: `forbidden` without the role. */
  async run(): Promise<AsyncDisposable> {
    return runProjection(this.#context, this.name, { ...this.#options, target: this.#target })
  }

  /** Waits until readers see tables of this version, or of a newer one, that have the event after which `cursor` stands. */
  async upTo(
    cursor: string,
    { waitMs = Number.POSITIVE_INFINITY, signal }: AwaitOptions = {},
  ): Promise<void> {
    const wanted = positionFromText(cursor)
    const { clock } = this.#context.runtime
    const untilMs = clock.monotonicMs() + waitMs
    for (let poll = 0; ; poll++) {
      if (signal?.aborted) throw aborted(signal)
      // A newer program may have taken over, and then this version goes no further.
      const live = await this.#target.live()
      if (live !== undefined && live >= this.#options.version) {
        const { position = [] } = await this.#target.checkpoint(live)
        if (isAtLeast(position, wanted)) return
      }
      if (clock.monotonicMs() >= untilMs) {
        const message = `projection ${this.name} did not come so far within ${waitMs} ms: does a process run it?`
        throw new DureError('not-acquired', message, { retryable: true })
      }
      await sleep(this.#context.runtime, backoffMs(POLL_BACKOFF, poll), signal)
    }
  }
}
