import { AsyncLocalStorage } from 'node:async_hooks'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type {
  CommitResult,
  Comparison,
  KeyValueStore,
  Operation,
} from '../../ports/key-value/key-value-store.ts'
import { limits, refuseCommitSize } from '../../ports/key-value/limits.ts'
import { type SqlCallOptions, type StagedCommits, stagingOf } from '../../ports/key-value/sql-transaction.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { Timer } from '../../runtime/runtime.ts'
import { SPARE_SHARE } from '../core/admission/call-queue.ts'
import type { CommitBatcher } from '../core/batching/commit-batcher.ts'
import { aborted, type BlockContext } from '../core/block-context.ts'
import { type Claim, commitHolding } from '../core/claim/claim.ts'
import type { AdaptiveConsistency } from './adaptive-consistency.ts'
import type { Attempt } from './attempt.ts'
import { Contender } from './contention/contender.ts'
import type { SendCommit } from './contention/ordered-commit.ts'
import type { PriorityTables } from './contention/priority-table.ts'
import type { StoredResult } from './stored-result.ts'
import { TransactionRequests } from './transaction-requests.ts'
import type { Tx } from './tx.ts'

const TIMEOUT_MS = 5_000

/** The transaction whose function is running in the current async context. It is used to detect nesting. */
interface Running {
  readonly store: KeyValueStore
  hasEnded: boolean
}
export const running = new AsyncLocalStorage<Running>()

interface TransactionRequest<Result> {
  readonly body: (tx: Tx) => Result | Promise<Result>
  readonly storedResult: StoredResult | undefined
  readonly holding: readonly Claim[]
  readonly claims: readonly Comparison[]
  readonly call: SqlCallOptions
  /** Undefined if the call takes no part in timestamp ordering. */
  readonly tables: PriorityTables | undefined
  readonly readPolicy: AdaptiveConsistency
  readonly commitBatcher: CommitBatcher
}

type Outcome<Result> = { readonly result: Result } | { readonly error: unknown }

/** One call of `transact`, with its arguments and its deadline. It spans all attempts. */
export class TransactionCall<Result> {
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
  readonly contender: Contender
  readonly requests: TransactionRequests
  /** Whether a commit got no response, and so may have been applied or may still be. */
  isOutcomeUnknown = false

  constructor(context: BlockContext, request: TransactionRequest<Result>) {
    this.#context = context
    this.#request = request
    this.#timeoutMs = request.call.timeoutMs ?? TIMEOUT_MS
    this.contender = new Contender(context, request.tables, this)
    this.requests = new TransactionRequests(context, this.#timeoutMs, () => this.callOptions())
    this.#deadlineMs = context.runtime.clock.monotonicMs() + this.#timeoutMs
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

  /** Throws `timeout` if too little time is left for another attempt in an overloaded process. */
  requireSpareTime(): void {
    if (this.callOptions().timeoutMs! > this.#timeoutMs * SPARE_SHARE) return
    throw new DureError(
      'timeout',
      `the transaction waited too long for its timeout of ${this.#timeoutMs} ms behind other transactions of this process that use its keys: limit their concurrency, or combine their changes in one transaction`,
      { retryable: true },
    )
  }

  /** Runs the function once and commits. Returns undefined if the transaction must be retried. */
  async attempt(
    attempt: Attempt,
    mayCommit: () => boolean,
  ): Promise<{ readonly result: Result } | undefined> {
    this.contender.startAttempt()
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
    const required = [...claims, ...attempt.claims]
    const optional = attempt.optionalClaims
    const staged = await this.within(attempt.staged([...required, ...optional]))
    const stage = (commits: StagedCommits): Promise<boolean> =>
      stagingOf(this.#context.store).stage!(commits, { ...this.callOptions(), tx: call.tx! })
    const send = async () => {
      if (await stage(staged)) return { committed: true }
      // At `repeatable read`, a row that is newer than the transaction's snapshot looks like a lost one.
      if (optional.length === 0 || (await this.#hasLost(optional))) return { committed: false }
      return { committed: await stage({ ...staged, fence: { ...staged.fence!, comparisons: required } }) }
    }
    const { committed } = await commitHolding([...holding, ...attempt.confirmedClaims], send, false)
    if (!committed) throw claimLostError()
    attempt.joinedSql()
    return outcome
  }

  /** Whether a failover has lost one of these versions. It reads outside the SQL transaction. */
  async #hasLost(rows: readonly Comparison[]): Promise<boolean> {
    const { signal, timeoutMs } = this.callOptions()
    const keys = rows.map(({ key }) => key)
    const stored = await getMany(this.#context.store, keys, { signal, timeoutMs })
    return rows.some(({ version }, i) => stored[i]!.version < version)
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
    for (const claim of attempt.optionalClaims.slice(0, limits.commitOperationsMax - comparisons.length)) {
      claims.unshift(claim)
      comparisons.unshift(claim)
    }
    // Inside an SQL transaction, the outcome is not final until that transaction commits.
    const isFinal = this.#request.call.tx === undefined
    const send: SendCommit = (all, flags) => {
      const sendNow = () => this.requests.send(true, () => this.#send(attempt, comparisons, flags, all))
      if (claims.length === 0) return sendNow()
      return commitHolding([...this.#request.holding, ...attempt.confirmedClaims], sendNow, isFinal)
    }
    let response: CommitResult | undefined
    try {
      response = await this.contender.commit(attempt, changes, send)
    } catch (error) {
      if (!(error instanceof DureError) || error.outcome === 'failed') throw error
      this.isOutcomeUnknown = true
      if (storedResult === undefined) throw error
      // The commit's outcome is unknown, so retry. The next attempt first reads the result stored under the idempotency
      // key, which exists only if the commit applied.
      return undefined
    }
    if (response === undefined) {
      this.#request.readPolicy.onConflict()
      return undefined
    }
    if (response.committed) {
      if (isFinal) attempt.committed()
      else attempt.joinedSql()
      return outcome
    }
    // Another call with this idempotency key has committed. The next attempt reads its result.
    if (storedResult !== undefined && response.found.at(-1) !== absent) return undefined
    if (claims.every(({ version }, i) => response.found[i] === version)) {
      this.#request.readPolicy.onConflict()
      return undefined
    }
    throw claimLostError()
  }

  #send(
    attempt: Attempt,
    comparisons: readonly Comparison[],
    flags: readonly Comparison[],
    operations: readonly Operation[],
  ): Promise<CommitResult> {
    const { store } = this.#context
    const { storedResult, commitBatcher } = this.#request
    const names = attempt.batchKeys
    // `names` lists the keys on which the commits in a batch could conflict, so add the idempotency key's row. The rows
    // of held claims need not be listed: only `tx.confirm` writes them, and transactions that call it are never
    // batched.
    if (storedResult !== undefined) names?.push(text(storedResult.comparison.key))
    const isBatchable = ({ key }: Comparison | Operation) => this.requests.mayShare(key)
    if (names !== undefined && comparisons.every(isBatchable) && operations.every(isBatchable)) {
      return commitBatcher.commit({
        names,
        comparisons,
        common: flags,
        operations,
        call: () => this.callOptions(),
        isInBurst: this.requests.wasQueued,
      })
    }
    const { ranges } = attempt
    const all = flags.length === 0 ? comparisons : [...comparisons, ...flags]
    return store.commit(
      { operations, comparisons: all, ...(ranges.length > 0 && { ranges }) },
      this.callOptions(),
    )
  }

  async #validateReads(attempt: Attempt): Promise<boolean> {
    const hasConsistentReads = await attempt.hasConsistentReads()
    if (!hasConsistentReads) this.#request.readPolicy.onConflict()
    return hasConsistentReads
  }

  #timeoutError(): DureError {
    const unsent = this.requests.timeoutError
    if (unsent !== undefined) return unsent
    const { attempts, hasYielded } = this.contender
    let why = 'its function or the store was too slow'
    if (attempts > 1) why = `its function ran ${attempts} times, because of conflicts with other writes`
    if (hasYielded) why = 'it waited for older transactions that use its keys'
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
