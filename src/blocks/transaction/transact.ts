import { checkOptions, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import type { SessionOptions } from '../../ports/key-value/key-value-store.ts'
import { sessionNames } from '../../ports/key-value/names.ts'
import { writesOf } from '../../ports/key-value/read-session.ts'
import { type SqlCallOptions, stagingOf } from '../../ports/key-value/sql-transaction.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { CommitBatcher } from '../core/batching/commit-batcher.ts'
import { ReadBatcher } from '../core/batching/read-batcher.ts'
import type { BlockContext } from '../core/block-context.ts'
import { type Claim, claimsOf, comparisonsOf, noteFailedWrite } from '../core/claim/claim.ts'
import { hasCode, isTransient } from '../core/classify-error.ts'
import { inFlight } from '../core/monitor.ts'
import { type OpenTransaction, sqlTransactionOf } from '../core/orm-adapters/open-transaction.ts'
import { AdaptiveConsistency } from './adaptive-consistency.ts'
import { Attempt } from './attempt.ts'
import { ConflictQueue, type Ticket } from './contention/conflict-queue.ts'
import { prefetchTable } from './contention/ordered-commit.ts'
import { type PriorityTables, priorityTablesFor } from './contention/priority-table.ts'
import { KeyedCall } from './keyed-call.ts'
import type { ReadSource } from './read-set.ts'
import { StoredResult } from './stored-result.ts'
import { running, TransactionCall } from './transaction-call.ts'
import type { Tx } from './tx.ts'

/** `timeoutMs` (default 5,000) covers the whole call, including every run of the function. */
export interface TransactOptions extends SessionOptions {
  /**
   * Makes the transaction commit at most once. For 24 hours, a later call with the same key returns the stored result
   * without running the function. Give each transaction its own key: a call throws `invalid` if its request or handler,
   * or another queue, consumer group, step or schedule, has used the key for another transaction.
   */
  readonly idempotencyKey?: string | undefined
  /**
   * One or more claims, such as a lock, a leadership, a job or a step. The commit fails with `lease-lost` unless all of
   * them are still held.
   */
  readonly holding?: Claim | readonly Claim[]
  /**
   * Joins an open SQL transaction in the PostgreSQL database that holds the store: both commit, or neither does. Other
   * writers do not wait if the function calls only `tx.add`, `tx.publish`, `tx.start` or `tx.confirm`. If it also uses
   * a keyspace, or if `idempotencyKey` is set, they wait until the SQL transaction ends, so make this call its last
   * step. A duplicate key throws `not-unique`: roll the SQL transaction back.
   */
  readonly tx?: OpenTransaction | undefined
}

const optionNames: Names<TransactOptions> = {
  idempotencyKey: true,
  holding: 'omit it to write without checking a claim',
  tx: true,
  ...sessionNames,
}

const NO_OPTIONS = {}
/** With more transactions waiting for their keys, the oldest would use its turn only to time out, and then the next. */
const CONFLICTS_IN_OVERLOAD = 256

/** Runs functions as transactions of one store; see `Dure.transact`. */
export class Transactions {
  readonly #context: BlockContext
  readonly #conflicts = new ConflictQueue()
  readonly #tables: PriorityTables | undefined
  readonly #readPolicy: AdaptiveConsistency
  readonly #readBatcher: ReadBatcher
  readonly #commitBatcher: CommitBatcher
  readonly #currentCall: () => object | undefined
  #openCount = 0
  /** How many transactions have finished, and how many times their functions have run, including retries. */
  readonly counts = { transactions: 0, transactionRuns: 0 }

  /** `currentCall` returns an object that identifies the request that is being handled. */
  constructor(context: BlockContext, currentCall: () => object | undefined = () => undefined) {
    this.#context = context
    this.#tables = priorityTablesFor(context)
    this.#readPolicy = new AdaptiveConsistency(context.runtime.clock)
    this.#currentCall = currentCall
    this.#readBatcher = new ReadBatcher(context)
    this.#commitBatcher = new CommitBatcher(context)
  }

  run<Result>(body: (tx: Tx) => Result | Promise<Result>, options?: TransactOptions): Promise<Result> {
    const running = inSpan(this.#context, { name: 'transact' }, (span) =>
      this.#run(body, options, (attempts) => span?.setAttribute('dure.transaction.runs', attempts)),
    )
    return inFlight(this.#context, 'transact', running)
  }

  async #run<Result>(
    body: (tx: Tx) => Result | Promise<Result>,
    options: TransactOptions = NO_OPTIONS,
    onEnd: (attempts: number) => void,
  ): Promise<Result> {
    if (typeof body !== 'function') {
      throw new DureError('invalid', `transact expects a function that takes \`tx\`; got ${described(body)}`)
    }
    const call: SqlCallOptions = options === NO_OPTIONS ? NO_OPTIONS : this.#checkedCall(options)
    const { idempotencyKey, holding, tx } = options
    this.#refuseNested()
    const { store } = this.#context
    const storedResult = idempotencyKey === undefined ? undefined : new StoredResult(idempotencyKey)
    // An SQL transaction keeps the store's write lock after a conflict, so it would deadlock if it waited for others.
    const tables = tx === undefined ? this.#tables : undefined
    const onRead: ReadSource['onRead'] = (first) => tables && prefetchTable(tables, first)
    const run = new TransactionCall(this.#context, {
      body,
      storedResult,
      holding: [...claimsOf(holding)],
      claims: comparisonsOf(holding, store),
      call,
      tables,
      readPolicy: this.#readPolicy,
      commitBatcher: this.#commitBatcher,
    })
    // Inside the application's SQL transaction, writes can be staged: deferred until that transaction commits. An
    // idempotency key rules this out, because the caller must learn now whether the key was already used.
    const mayBeStaged = tx !== undefined && storedResult === undefined && stagingOf(store).stage !== undefined
    const keyed = storedResult && new KeyedCall(storedResult, body, this.#currentCall())
    this.#openCount++
    const { contender } = run
    let ticket: Ticket | undefined
    let latest: Attempt | undefined
    try {
      for (;;) {
        const earlier =
          storedResult && (await run.requests.send(false, () => storedResult.read(store, run.callOptions())))
        if (earlier !== undefined) {
          keyed!.checkDuplicate(earlier.owner)
          if (tx !== undefined) await keyed!.refuseInSql(store, run.callOptions())
          return earlier.result as Result
        }
        const { consistency } = this.#readPolicy
        // Batch with concurrent transactions, unless there was a recent conflict (`consistency` is then `strong`). A
        // conflict in a batch costs every transaction in it an extra round trip.
        const canBatch = this.#openCount > 1 && consistency === 'eventual' && tx === undefined
        const batcher = canBatch ? this.#readBatcher : undefined
        const attempt = new Attempt(
          { store, options: () => run.callOptions(), requests: run.requests, consistency, batcher, onRead },
          mayBeStaged,
        )
        latest = attempt
        const skipsQueue = ticket !== undefined || tx !== undefined
        const done = await run.attempt(attempt, () => skipsQueue || !this.#mustWait(attempt))
        if (done !== undefined) return done.result
        const isFirstInProcess = skipsQueue || !this.#mustWait(attempt)
        if (!skipsQueue) ticket = this.#conflicts.enqueue(attempt.keys)
        await contender.awaitTurn(attempt, isFirstInProcess ? undefined : ticket!.ready)
        if (!isFirstInProcess && this.#conflicts.size > CONFLICTS_IN_OVERLOAD) run.requireSpareTime()
      }
    } catch (error) {
      keyed?.failed()
      // An outage can also fail the reads before the commit. A lost claim fences the handler's outcome by itself.
      if (isTransient(error) && !hasCode(error, 'lease-lost'))
        noteFailedWrite([...claimsOf(holding), ...(latest?.confirmedClaims ?? [])])
      throw run.isOutcomeUnknown && error instanceof DureError ? unknownOutcomeError(error) : error
    } finally {
      if (contender.hasPriority) await contender.releasePriority()
      run.end()
      this.#openCount--
      onEnd(contender.attempts)
      this.counts.transactions++
      this.counts.transactionRuns += contender.attempts
      if (ticket !== undefined) this.#conflicts.release(ticket, contender.runMs)
    }
  }

  /** Whether a transaction of this process that had a conflict needs one of the attempt's keys. */
  #mustWait(attempt: Attempt): boolean {
    return this.#conflicts.size > 0 && this.#conflicts.isReserved(attempt.keys)
  }

  #checkedCall(options: TransactOptions): SqlCallOptions {
    checkOptions('dure.transact', options, optionNames)
    const { idempotencyKey: _, holding: __, session, tx, ...rest } = options
    writesOf(session)?.transacted()
    validateCallOptions(rest)
    return tx === undefined ? rest : { ...rest, tx: sqlTransactionOf(tx, this.#context.store) }
  }

  #refuseNested(): void {
    const outer = running.getStore()
    if (outer === undefined || outer.hasEnded || outer.store !== this.#context.store) return
    throw new DureError(
      'invalid',
      'transact was called inside another transaction: use the outer `tx`, or call it after that transaction has ended',
    )
  }
}

/** Wraps the error of a transaction whose outcome is unknown, with advice on how to retry safely. */
function unknownOutcomeError(error: DureError): DureError {
  const { code, message, retryable } = error
  const advice = 'call it again with the same `idempotencyKey`, which commits at most once'
  return new DureError(
    code,
    `the store did not confirm the commit, so the transaction may have happened (${message}): ${advice}`,
    { outcome: 'unknown', retryable, cause: error },
  )
}
