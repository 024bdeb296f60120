import { AsyncLocalStorage } from 'node:async_hooks'
import { backoffMs, type JitteredBackoff } from '../../foundation/backoff.ts'
import { text } from '../../foundation/bytes.ts'
import type { Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import type {
  CommitResult,
  Comparison,
  KeyValueStore,
  Operation,
  SessionOptions,
} from '../../ports/key-value/key-value-store.ts'
import { limits, refuseCommitSize } from '../../ports/key-value/limits.ts'
import { sessionNames } from '../../ports/key-value/names.ts'
import { writesOf } from '../../ports/key-value/read-session.ts'
import { type SqlCallOptions, stagingOf } from '../../ports/key-value/sql-transaction.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import { absent, type Version } from '../../ports/key-value/version.ts'
import type { Timer } from '../../runtime/runtime.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { CommitBatcher } from '../core/batching/commit-batcher.ts'
import { ReadBatcher } from '../core/batching/read-batcher.ts'
import { aborted, type BlockContext, backoffTimers, sleep } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { type Claim, claimsOf, commitHolding, comparisonsOf } from '../core/claim/claim.ts'
import { AdaptiveConsistency } from './adaptive-consistency.ts'
import { Attempt } from './attempt.ts'
import { ConflictQueue, type Ticket } from './conflict-queue.ts'
import { ContentionPacer } from './contention-pacer.ts'
import { checkDuplicateInSql } from './duplicate-in-sql.ts'
import { type OpenTransaction, sqlTransactionOf } from './open-transaction.ts'
import { ReusedKeys } from './reused-keys.ts'
import { StoredResult } from './stored-result.ts'
import type { Tx } from './tx.ts'

/** `timeoutMs` (default 5,000) covers the whole call, including every run of the function. */
export interface TransactOptions extends SessionOptions {
  /**
   * Makes the transaction commit at most once. For 24 hours, a later call with the same key returns the stored result
   * without running the function, even if it is a different function. Give each transaction its own key.
   */
  readonly idempotencyKey?: string | undefined
  /** Claims, such as a lock or a leadership. The transaction commits only if all of them are still held. */
  readonly holding?: Claim | readonly Claim[]
  /**
   * Joins an open SQL transaction in the PostgreSQL database that holds the store: both commit, or neither does. Other
   * writers do not wait if the function calls only `tx.add`, `tx.publish`, `tx.start` or `tx.confirm`. If it also uses
   * a keyspace, or if `idempotencyKey` is set, they wait until the SQL transaction ends, so make this call its last
   * step. A duplicate key throws `not-unique` if the SQL transaction has written: roll it back.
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
const TIMEOUT_MS = 5_000
const CONFLICT_BACKOFF: JitteredBackoff = { firstMs: 1, maxMs: 100, jitter: 'full' }
/** The largest fraction of its remaining timeout that a transaction spends waiting for its turn on a contended key. */
const PAUSE_SHARE_MAX = 1 / 4

/** The transaction whose function is running in the current async context. It is used to detect nesting. */
interface Running {
  readonly store: KeyValueStore
  hasEnded: boolean
}
const running = new AsyncLocalStorage<Running>()

/** Runs functions as transactions of one store; see `Dure.transact`. */
export class Transactions {
  readonly #context: BlockContext
  readonly #conflicts = new ConflictQueue()
  readonly #pacer: ContentionPacer
  readonly #readPolicy: AdaptiveConsistency
  readonly #readBatcher: ReadBatcher
  readonly #commitBatcher: CommitBatcher
  readonly #reusedKeys: ReusedKeys
  #openCount = 0
  /** How many transactions have finished, and how many times their functions have run, including retries. */
  readonly counts = { transactions: 0, transactionRuns: 0 }

  /** `currentCall` returns an object that identifies the request that is being handled. */
  constructor(context: BlockContext, currentCall: () => object | undefined = () => undefined) {
    this.#context = context
    this.#pacer = new ContentionPacer(context.runtime.clock)
    this.#readPolicy = new AdaptiveConsistency(context.runtime.clock)
    this.#reusedKeys = new ReusedKeys(context, currentCall)
    this.#readBatcher = new ReadBatcher(context)
    this.#commitBatcher = new CommitBatcher(context)
  }

  run<Result>(body: (tx: Tx) => Result | Promise<Result>, options?: TransactOptions): Promise<Result> {
    return inSpan(this.#context, { name: 'transact' }, (span) =>
      this.#run(body, options, (attempts) => span?.setAttribute('dure.transaction.runs', attempts)),
    )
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
    const run = new TransactionCall(this.#context, {
      body,
      storedResult,
      holding: [...claimsOf(holding)],
      claims: comparisonsOf(holding, store),
      call,
      pacer: this.#pacer,
      readPolicy: this.#readPolicy,
      commitBatcher: this.#commitBatcher,
    })
    // Inside the application's SQL transaction, writes can be staged: deferred until that transaction commits. An
    // idempotency key rules this out, because the caller must learn now whether the key was already used.
    const mayBeStaged = tx !== undefined && storedResult === undefined && stagingOf(store).stage !== undefined
    this.#openCount++
    let ticket: Ticket | undefined
    try {
      for (;;) {
        const earlier = storedResult && (await storedResult.read(store, run.callOptions()))
        if (earlier !== undefined) {
          if (tx !== undefined) await checkDuplicateInSql(this.#context, idempotencyKey!, run.callOptions())
          this.#reusedKeys.resolved(idempotencyKey, true)
          return earlier.result as Result
        }
        const { consistency } = this.#readPolicy
        // Batch with concurrent transactions, unless there was a recent conflict (`consistency` is then `strong`). A
        // conflict in a batch costs every transaction in it an extra round trip.
        const canBatch = this.#openCount > 1 && consistency === 'eventual' && tx === undefined
        const batcher = canBatch ? this.#readBatcher : undefined
        const attempt = new Attempt(
          { store, options: () => run.callOptions(), consistency, batcher },
          mayBeStaged,
        )
        // Skip the conflict queue if this call has already waited in it, or runs inside an SQL transaction. An SQL
        // transaction keeps the store's write lock after a conflict, so waiting for other transactions that need the
        // lock would deadlock.
        const skipsQueue = ticket !== undefined || tx !== undefined
        const done = await run.attempt(attempt, () => skipsQueue || !this.#mustWait(attempt))
        if (done !== undefined) {
          this.#reusedKeys.resolved(idempotencyKey, false)
          return done.result
        }
        if (skipsQueue) await run.backOff()
        else {
          // Pause so that other processes get a turn on contended keys, and only then join the conflict queue. Pausing
          // while in the queue would also block local transactions that merely read those keys.
          await run.pause(attempt)
          await run.within((ticket = this.#conflicts.enqueue(attempt.keys)).ready)
          run.isFirstInProcess = true
        }
      }
    } catch (error) {
      throw run.isOutcomeUnknown && error instanceof DureError ? unknownOutcomeError(error) : error
    } finally {
      run.end()
      this.#openCount--
      onEnd(run.attempts)
      this.counts.transactions++
      this.counts.transactionRuns += run.attempts
      if (ticket !== undefined) this.#conflicts.release(ticket)
    }
  }

  /**
   * Whether a new transaction must wait before it commits. It must if a conflicted transaction in this process has
   * priority on its keys, or if this process is pausing on a contended key to let other processes write.
   */
  #mustWait(attempt: Attempt): boolean {
    if (!this.#conflicts.isEmpty && this.#conflicts.isReserved(attempt.keys)) return true
    return !this.#pacer.isIdle && this.#pacer.remainingMs(attempt.updates.keys()) > 0
  }

  #checkedCall(options: TransactOptions): SqlCallOptions {
    checkOptionNames(this.#context, options, { call: 'dure.transact', names: optionNames })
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

interface TransactionRequest<Result> {
  readonly body: (tx: Tx) => Result | Promise<Result>
  readonly storedResult: StoredResult | undefined
  readonly holding: readonly Claim[]
  readonly claims: readonly Comparison[]
  readonly call: SqlCallOptions
  readonly pacer: ContentionPacer
  readonly readPolicy: AdaptiveConsistency
  readonly commitBatcher: CommitBatcher
}

type Outcome<Result> = { readonly result: Result } | { readonly error: unknown }

/** One call of `transact`, with its arguments and its deadline. It spans all attempts. */
class TransactionCall<Result> {
  readonly #context: BlockContext
  readonly #request: TransactionRequest<Result>
  readonly #timeoutMs: number
  readonly #deadlineMs: number
  readonly #timer: Timer
  readonly #abort: () => void
  /** Set when the deadline has passed or the signal has fired. */
  #cancelReason: DureError | undefined
  /** Rejects the pending call of `within`. */
  #rejectPending: (reason: DureError) => void = () => {}
  #attemptStartMs: number
  /** For each key that this call updates, how many attempts failed because another process had written it. */
  #conflicts: Map<string, number> | undefined
  /** Whether the last attempt failed because another process had written a key that it updates. */
  #hasLostKey = false
  /**
   * Whether the call has reached the head of this process's conflict queue. If so, any further conflict is with another
   * process.
   */
  isFirstInProcess = false
  /** How many times the function has run. */
  attempts = 0
  /** Whether a commit got no response, and so may have been applied or may still be. */
  isOutcomeUnknown = false

  constructor(context: BlockContext, request: TransactionRequest<Result>) {
    this.#context = context
    this.#request = request
    this.#timeoutMs = request.call.timeoutMs ?? TIMEOUT_MS
    this.#attemptStartMs = context.runtime.clock.monotonicMs()
    this.#deadlineMs = this.#attemptStartMs + this.#timeoutMs
    const { signal } = request.call
    this.#timer = context.runtime.timer(this.#timeoutMs, () => this.#cancel(this.#timeoutError()))
    this.#abort = () => this.#cancel(aborted(signal))
    if (signal?.aborted) this.#abort()
    signal?.addEventListener('abort', this.#abort, { once: true })
  }

  /** Returns the options for the next store call, with the remaining time. */
  callOptions(): SqlCallOptions {
    const timeoutMs = this.#deadlineMs - this.#context.runtime.clock.monotonicMs()
    if (timeoutMs <= 0) throw this.#timeoutError()
    const { signal, tx } = this.#request.call
    return tx === undefined ? { signal, timeoutMs } : { signal, timeoutMs, tx }
  }

  /** Waits before the next attempt, after a conflict with another process. */
  backOff(): Promise<void> {
    const { runtime } = this.#context
    // If another process won a key that this call updates, use a delay that does not grow. With exponential backoff the
    // loser would starve, and contention is already limited because winners pause after their commits.
    const draw = runtime.random.next()
    const delayMs = this.#hasLostKey
      ? backoffMs({ ...CONFLICT_BACKOFF, firstMs: Math.max(this.#attemptMs, 1) }, 0, draw)
      : backoffMs(CONFLICT_BACKOFF, this.attempts, draw)
    return sleep(backoffTimers(runtime), delayMs, this.#request.call.signal)
  }

  /**
   * Waits while it is other processes' turn on the contended keys that the attempt updates. The wait is limited to a
   * fraction of the call's remaining time.
   */
  async pause(attempt: Attempt): Promise<void> {
    const { runtime } = this.#context
    const { pacer, call } = this.#request
    const remainingMs = pacer.remainingMs(attempt.updates.keys())
    if (remainingMs === 0) return
    const delayMs = Math.min(remainingMs, this.callOptions().timeoutMs! * PAUSE_SHARE_MAX)
    await sleep(backoffTimers(runtime), delayMs, call.signal)
  }

  /** Runs the function once and commits. Returns undefined if the transaction must be retried. */
  async attempt(
    attempt: Attempt,
    mayCommit: () => boolean,
  ): Promise<{ readonly result: Result } | undefined> {
    if (this.attempts++ > 0) this.#attemptStartMs = this.#context.runtime.clock.monotonicMs()
    this.#hasLostKey = false
    const { storedResult, claims } = this.#request
    const state: Running = { store: this.#context.store, hasEnded: false }
    let outcome: Outcome<Result>
    try {
      outcome = { result: await this.within(running.run(state, this.#request.body, attempt)) }
    } catch (error) {
      if (error === this.#cancelReason) throw error
      outcome = { error }
    } finally {
      // After a timeout the function may still be running. It must no longer use `tx`.
      attempt.end()
      state.hasEnded = true
    }
    if ('error' in outcome) {
      // The function may have thrown because its reads were inconsistent. In that case it is retried.
      if (!(await this.#validateReads(attempt))) return undefined
      // The transaction may already have committed, through another call with the same idempotency key or a commit
      // whose response was lost. Seeing its own writes could have made the function throw, so the next attempt
      // returns the stored result, if there is one.
      const earlier = await storedResult?.read(this.#context.store, this.callOptions())
      if (earlier !== undefined) return undefined
      throw outcome.error
    }
    if (!attempt.hasWrites && storedResult === undefined && claims.length === 0) {
      return (await this.#validateReads(attempt)) ? outcome : undefined
    }
    if (attempt.canBeStaged) return this.#stage(attempt, outcome)
    return mayCommit() ? await this.#commit(attempt, outcome) : undefined
  }

  /** Awaits `work`, but rejects at the deadline or when the signal fires. Only one call may be pending at a time. */
  within<Value>(work: Value | Promise<Value>): Promise<Value> {
    return new Promise((resolve, reject) => {
      this.#rejectPending = reject
      if (this.#cancelReason !== undefined) reject(this.#cancelReason)
      Promise.resolve(work).then(resolve, reject)
    })
  }

  /** Releases the timer and the abort listener. It must be called. */
  end(): void {
    this.#timer.cancel()
    this.#request.call.signal?.removeEventListener('abort', this.#abort)
  }

  #cancel(reason: DureError): void {
    this.#cancelReason ??= reason
    this.#rejectPending(reason)
  }

  async #stage(attempt: Attempt, outcome: { readonly result: Result }): Promise<{ readonly result: Result }> {
    const { claims, holding, call } = this.#request
    const staged = await this.within(attempt.staged([...claims, ...attempt.claims]))
    const send = async () => ({
      committed: await stagingOf(this.#context.store).stage!(staged, { ...this.callOptions(), tx: call.tx! }),
    })
    const { committed } = await commitHolding([...holding, ...attempt.confirmedClaims], send, false)
    if (committed) return outcome
    throw claimLostError()
  }

  async #commit(
    attempt: Attempt,
    outcome: { readonly result: Result },
  ): Promise<{ readonly result: Result } | undefined> {
    const { storedResult } = this.#request
    const claims = [...this.#request.claims, ...attempt.claims]
    let changes: Awaited<ReturnType<Attempt['changes']>>
    try {
      changes = await attempt.changes(claims)
    } catch (error) {
      // Building the commit failed, for example because a value is invalid. Inconsistent reads could have produced that
      // value, so retry in that case, and throw only if the reads were consistent.
      if (await this.#validateReads(attempt)) throw error
      return undefined
    }
    const { operations, comparisons } = changes
    if (storedResult !== undefined) {
      operations.push(await storedResult.operation(outcome.result))
      comparisons.push(storedResult.comparison)
    }
    checkSize('reads', comparisons.length)
    checkSize('writes', operations.length)
    const send = () => this.#send(attempt, comparisons, operations)
    // Inside an SQL transaction, the outcome is not final until that transaction commits.
    const isFinal = this.#request.call.tx === undefined
    const sent =
      claims.length === 0
        ? send()
        : commitHolding([...this.#request.holding, ...attempt.confirmedClaims], send, isFinal)
    let response: CommitResult
    try {
      response = await sent
    } catch (error) {
      if (!(error instanceof DureError) || error.outcome === 'failed') throw error
      this.isOutcomeUnknown = true
      if (storedResult === undefined) throw error
      // The commit's outcome is unknown, so retry. The next attempt first reads the result stored under the idempotency
      // key, which exists only if the commit applied.
      return undefined
    }
    if (response.committed) {
      if (isFinal) this.#onCommit(attempt, response.version)
      return outcome
    }
    // Another call with this idempotency key has committed. The next attempt reads its result.
    if (storedResult !== undefined && response.found.at(-1) !== absent) return undefined
    if (claims.every(({ version }, i) => response.found[i] === version)) {
      this.#request.readPolicy.onConflict()
      if (this.isFirstInProcess) this.#countConflicts(attempt, comparisons, response.found)
      return undefined
    }
    throw claimLostError()
  }

  get #attemptMs(): number {
    return this.#context.runtime.clock.monotonicMs() - this.#attemptStartMs
  }

  #onCommit(attempt: Attempt, version: Version): void {
    attempt.committed()
    const { pacer } = this.#request
    const conflicts = this.#conflicts
    if (pacer.isIdle && conflicts === undefined) return
    pacer.onCommit({ updates: attempt.updates, version, conflicts, attemptMs: this.#attemptMs })
  }

  #countConflicts({ updates }: Attempt, comparisons: readonly Comparison[], found: readonly Version[]): void {
    for (const [i, { key, version }] of comparisons.entries()) {
      const name = text(key)
      if (found[i] === version || !updates.has(name)) continue
      this.#conflicts ??= new Map()
      this.#conflicts.set(name, (this.#conflicts.get(name) ?? 0) + 1)
      this.#hasLostKey = true
    }
  }

  #send(
    attempt: Attempt,
    comparisons: readonly Comparison[],
    operations: readonly Operation[],
  ): Promise<CommitResult> {
    const { store } = this.#context
    const { storedResult, commitBatcher } = this.#request
    const names = attempt.batchKeys
    // `names` lists the keys on which the commits in a batch could conflict, so add the idempotency key's row. The rows
    // of held claims need not be listed: only `tx.confirm` writes them, and transactions that call it are never
    // batched.
    if (storedResult !== undefined) names?.push(text(storedResult.comparison.key))
    const isBatchable = ({ key }: Comparison | Operation) => store.prefersSharedCalls?.(key)
    if (names !== undefined && comparisons.every(isBatchable) && operations.every(isBatchable)) {
      return commitBatcher.commit({ names, comparisons, operations, call: () => this.callOptions() })
    }
    const { ranges } = attempt
    return store.commit({ operations, comparisons, ...(ranges.length > 0 && { ranges }) }, this.callOptions())
  }

  async #validateReads(attempt: Attempt): Promise<boolean> {
    const hasConsistentReads = await attempt.hasConsistentReads()
    if (!hasConsistentReads) this.#request.readPolicy.onConflict()
    return hasConsistentReads
  }

  #timeoutError(): DureError {
    const why =
      this.attempts > 1
        ? `its function ran ${this.attempts} times, because of conflicts with other writes`
        : 'its function or the store was too slow'
    return new DureError('timeout', `the transaction did not end within ${this.#timeoutMs} ms: ${why}`, {
      retryable: true,
    })
  }
}

const claimLostError = (): DureError =>
  new DureError(
    'lease-lost',
    'nothing was written: a claim that the transaction holds or confirms was lost, and another process may have it now',
  )

function checkSize(what: 'reads' | 'writes', count: number): void {
  const limit = limits.commitOperationsMax
  if (count <= limit) return
  refuseCommitSize(
    `the transaction ${what} ${count} keys, including those that its options add`,
    `at most ${limit} are accepted: ${what === 'reads' ? 'read a range with `tx.list`' : 'write them in several transactions'}`,
  )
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
