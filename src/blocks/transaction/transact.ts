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
import { limits, refuseArgument } from '../../ports/key-value/limits.ts'
import { sessionNames } from '../../ports/key-value/names.ts'
import { writesOf } from '../../ports/key-value/read-session.ts'
import type { SqlCallOptions } from '../../ports/key-value/sql-transaction.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import { absent } from '../../ports/key-value/version.ts'
import type { Timer } from '../../runtime/runtime.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { CommitBatcher } from '../core/batching/commit-batcher.ts'
import { ReadBatcher } from '../core/batching/read-batcher.ts'
import { aborted, type BlockContext, sleep } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { type Claim, claimsOf, commitHolding, comparisonsOf } from '../core/claim/claim.ts'
import { ReadConfidence } from './adaptive-consistency.ts'
import { Attempt } from './attempt.ts'
import { type Turn, Turns } from './conflict-queue.ts'
import { type OpenTransaction, sqlTransactionOf } from './open-transaction.ts'
import { KeptResult } from './stored-result.ts'
import type { Tx } from './tx.ts'

/** `timeoutMs` (5,000 unless said) is for everything together, the function and its repetitions included. */
export interface TransactOptions extends SessionOptions {
  /** The transaction happens once under this key; for a day every later call gets its result, and the function does not run. */
  readonly idempotencyKey?: string | undefined
  /** It happens only while these are held: a lock, a leadership. */
  readonly holding?: Claim | readonly Claim[]
  /**
   * Makes it a part of a transaction that is open in the PostgreSQL where the store lies: both are committed, or none. Other commits to the store wait until that
   * transaction ends, so let this be the last thing that it does.
   */
  readonly tx?: OpenTransaction | undefined
}

const optionNames: Names<TransactOptions> = {
  idempotencyKey: true,
  holding: 'leave it out to write whoever holds it',
  tx: true,
  ...sessionNames,
}

const NO_OPTIONS = {}
const TIMEOUT_MS = 5_000
const CONFLICT_BACKOFF: JitteredBackoff = { firstMs: 1, maxMs: 100, jitter: 'full' }

/** The transactions whose functions are running, of one chain of calls. */
interface Running {
  readonly store: KeyValueStore
  isOver: boolean
}
const running = new AsyncLocalStorage<Running>()

/** Runs functions as transactions of one store; see `Dure.transact`. */
export class Transactions {
  readonly #context: BlockContext
  readonly #turns = new Turns()
  readonly #confidence: ReadConfidence
  readonly #sharedReads: ReadBatcher
  readonly #sharedCommits: CommitBatcher
  #openCount = 0
  /** Only ever grow. */
  readonly counts = { transactions: 0, transactionRuns: 0 }

  constructor(context: BlockContext) {
    this.#context = context
    this.#confidence = new ReadConfidence(context.runtime.clock)
    this.#sharedReads = new ReadBatcher(context)
    this.#sharedCommits = new CommitBatcher(context)
  }

  run<Result>(body: (tx: Tx) => Result | Promise<Result>, options?: TransactOptions): Promise<Result> {
    return inSpan(this.#context, { name: 'transact' }, (span) =>
      this.#run(body, options, (tries) => span?.setAttribute('dure.transaction.runs', tries)),
    )
  }

  async #run<Result>(
    body: (tx: Tx) => Result | Promise<Result>,
    options: TransactOptions = NO_OPTIONS,
    onEnd: (tries: number) => void,
  ): Promise<Result> {
    if (typeof body !== 'function') {
      throw new DureError(
        'invalid',
        `asked to transact ${described(body)}: give a function that takes \`tx\``,
      )
    }
    const call: SqlCallOptions = options === NO_OPTIONS ? NO_OPTIONS : this.#checkedCall(options)
    const { idempotencyKey, holding, tx } = options
    this.#refuseNested()
    const { store, runtime } = this.#context
    const kept = idempotencyKey === undefined ? undefined : new KeptResult(idempotencyKey)
    const run = new Run(this.#context, {
      body,
      kept,
      holding: [...claimsOf(holding)],
      claims: comparisonsOf(holding, store),
      call,
      confidence: this.#confidence,
      sharedCommits: this.#sharedCommits,
    })
    this.#openCount++
    let turn: Turn | undefined
    try {
      for (;;) {
        const before = kept && (await kept.read(store, run.callOptions()))
        if (before !== undefined) return before.result as Result
        const { consistency } = this.#confidence
        // Reads are strong while there are conflicts, and a conflict would cost all who share its commit a round.
        const shares = this.#openCount > 1 && consistency === 'eventual' && tx === undefined
        const shared = shares ? this.#sharedReads : undefined
        const attempt = new Attempt({ store, options: () => run.callOptions(), consistency, shared })
        const done = await run.attempt(
          attempt,
          () => turn !== undefined || this.#turns.isEmpty || !this.#turns.isTaken(attempt.keys),
        )
        if (done !== undefined) return done.result
        if (turn === undefined) await run.within((turn = this.#turns.take(attempt.keys)).ready)
        else await sleep(runtime, run.pauseMs, call.signal)
      }
    } catch (error) {
      throw run.isUnsettled && error instanceof DureError ? mayHaveHappened(error) : error
    } finally {
      run.end()
      this.#openCount--
      onEnd(run.tries)
      this.counts.transactions++
      this.counts.transactionRuns += run.tries
      if (turn !== undefined) this.#turns.end(turn)
    }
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
    if (outer === undefined || outer.isOver || outer.store !== this.#context.store) return
    throw new DureError(
      'invalid',
      'transact was called inside the function of a transaction: use the `tx` of that one, or call it after',
    )
  }
}

interface Asked<Result> {
  readonly body: (tx: Tx) => Result | Promise<Result>
  readonly kept: KeptResult | undefined
  readonly holding: readonly Claim[]
  readonly claims: readonly Comparison[]
  readonly call: SqlCallOptions
  readonly confidence: ReadConfidence
  readonly sharedCommits: CommitBatcher
}

type Ended<Result> = { readonly result: Result } | { readonly error: unknown }

/** One call of `transact`: what it was asked, and its deadline. */
class Run<Result> {
  readonly #context: BlockContext
  readonly #asked: Asked<Result>
  readonly #timeoutMs: number
  readonly #deadlineMs: number
  readonly #timer: Timer
  readonly #abort: () => void
  /** Why nothing is waited for any more: there is no more time, or the signal has fired. */
  #over: DureError | undefined
  /** Ends what is being waited for. */
  #giveUp: (reason: DureError) => void = () => {}
  /** How often the function ran. */
  tries = 0
  /** Whether a commit got no answer, and may come true yet. */
  isUnsettled = false

  constructor(context: BlockContext, asked: Asked<Result>) {
    this.#context = context
    this.#asked = asked
    this.#timeoutMs = asked.call.timeoutMs ?? TIMEOUT_MS
    this.#deadlineMs = context.runtime.clock.monotonicMs() + this.#timeoutMs
    const { signal } = asked.call
    this.#timer = context.runtime.timer(this.#timeoutMs, () => this.#end(this.#late()))
    this.#abort = () => this.#end(aborted(signal))
    if (signal?.aborted) this.#abort()
    signal?.addEventListener('abort', this.#abort, { once: true })
  }

  /** For the next call of the store: what is left of the time. */
  callOptions(): SqlCallOptions {
    const timeoutMs = this.#deadlineMs - this.#context.runtime.clock.monotonicMs()
    if (timeoutMs <= 0) throw this.#late()
    const { signal, tx } = this.#asked.call
    return tx === undefined ? { signal, timeoutMs } : { signal, timeoutMs, tx }
  }

  /** Before the next try, after others of other processes were faster. */
  get pauseMs(): number {
    return backoffMs(CONFLICT_BACKOFF, this.tries, this.#context.runtime.random.next())
  }

  /** Undefined when others changed what it had read: then it has to be done again. */
  async attempt(
    attempt: Attempt,
    mayCommit: () => boolean,
  ): Promise<{ readonly result: Result } | undefined> {
    this.tries++
    const { kept, claims } = this.#asked
    const state: Running = { store: this.#context.store, isOver: false }
    let ended: Ended<Result>
    try {
      ended = { result: await this.within(running.run(state, this.#asked.body, attempt)) }
    } catch (error) {
      if (error === this.#over) throw error
      ended = { error }
    } finally {
      // The function may go on, and nobody waits for it.
      attempt.end()
      state.isOver = true
    }
    if ('error' in ended) {
      // What a function finds wrong may come from reads that were never true together,
      if (!(await this.#wasOneMoment(attempt))) return undefined
      // or from this very transaction, if it has happened meanwhile: by a call elsewhere, or by a commit without an answer.
      const before = await kept?.read(this.#context.store, this.callOptions())
      if (before !== undefined) return before as { readonly result: Result }
      throw ended.error
    }
    if (!attempt.hasWrites && kept === undefined && claims.length === 0) {
      return (await this.#wasOneMoment(attempt)) ? ended : undefined
    }
    return mayCommit() ? await this.#commit(attempt, ended) : undefined
  }

  /** One at a time. Rejects when the time is over or the signal fires, whatever becomes of `work`. */
  within<Value>(work: Value | Promise<Value>): Promise<Value> {
    return new Promise((resolve, reject) => {
      this.#giveUp = reject
      if (this.#over !== undefined) reject(this.#over)
      Promise.resolve(work).then(resolve, reject)
    })
  }

  /** Has to be called: until then there is a timer. */
  end(): void {
    this.#timer.cancel()
    this.#asked.call.signal?.removeEventListener('abort', this.#abort)
  }

  #end(reason: DureError): void {
    this.#over ??= reason
    this.#giveUp(reason)
  }

  async #commit(
    attempt: Attempt,
    ended: { readonly result: Result },
  ): Promise<{ readonly result: Result } | undefined> {
    const { kept } = this.#asked
    const claims = [...this.#asked.claims, ...attempt.claims]
    let changes: Awaited<ReturnType<Attempt['changes']>>
    try {
      changes = await attempt.changes(claims)
    } catch (error) {
      // A value that is refused may have been made of reads that were never true together.
      if (await this.#wasOneMoment(attempt)) throw error
      return undefined
    }
    const { operations, comparisons } = changes
    if (kept !== undefined) {
      operations.push(await kept.operation(ended.result))
      comparisons.push(kept.comparison)
    }
    checkSize('reads', comparisons.length)
    checkSize('writes', operations.length)
    const send = () => this.#send(attempt, comparisons, operations)
    // Otherwise the transaction around it decides whether it comes true.
    const isFinal = this.#asked.call.tx === undefined
    const sent =
      claims.length === 0 ? send() : commitHolding([...this.#asked.holding, ...attempt.ending], send, isFinal)
    let answer: CommitResult
    try {
      answer = await sent
    } catch (error) {
      if (!(error instanceof DureError) || error.outcome === 'failed') throw error
      this.isUnsettled = true
      if (kept === undefined) throw error
      // The row under its key tells at the next try.
      return undefined
    }
    if (answer.committed) {
      if (isFinal) attempt.committed()
      return ended
    }
    // It has happened before: its result is read at the next try.
    if (kept !== undefined && answer.found.at(-1) !== absent) return undefined
    if (claims.every(({ version }, i) => answer.found[i] === version)) {
      this.#asked.confidence.wasWrong()
      return undefined
    }
    throw new DureError(
      'lease-lost',
      'nothing was written: what the transaction was to hold or to confirm is lost, and another may have it now',
    )
  }

  #send(
    attempt: Attempt,
    comparisons: readonly Comparison[],
    operations: readonly Operation[],
  ): Promise<CommitResult> {
    const { store } = this.#context
    const { kept, sharedCommits } = this.#asked
    const names = attempt.sharedNames
    // Claims need no name: only confirmations write their rows.
    if (kept !== undefined) names?.push(text(kept.comparison.key))
    const isShared = ({ key }: Comparison | Operation) => store.prefersSharedCalls?.(key)
    if (names !== undefined && comparisons.every(isShared) && operations.every(isShared)) {
      return sharedCommits.commit({ names, comparisons, operations, call: () => this.callOptions() })
    }
    const { ranges } = attempt
    return store.commit({ operations, comparisons, ...(ranges.length > 0 && { ranges }) }, this.callOptions())
  }

  async #wasOneMoment(attempt: Attempt): Promise<boolean> {
    const wasOneMoment = await attempt.wasOneMoment()
    if (!wasOneMoment) this.#asked.confidence.wasWrong()
    return wasOneMoment
  }

  #late(): DureError {
    const why =
      this.tries > 1
        ? `its function ran ${this.tries} times, because others changed what it had read`
        : 'its function, or the store, takes longer'
    return new DureError('timeout', `the transaction did not end within ${this.#timeoutMs} ms: ${why}`, {
      retryable: true,
    })
  }
}

function checkSize(what: 'reads' | 'writes', count: number): void {
  const most = limits.commitOperationsMax
  if (count <= most) return
  refuseArgument(
    `the transaction ${what} ${count} keys, with those of its options`,
    `at most ${most} are accepted: ${what === 'reads' ? 'read a part of the keyspace by `tx.list`' : 'write them in several transactions'}`,
  )
}

/** Where nobody can tell whether a commit came true, the caller learns how to ask again without harm. */
function mayHaveHappened(error: DureError): DureError {
  const { code, message, retryable } = error
  const advice = 'call it again with the same `idempotencyKey`, and it happens once'
  return new DureError(
    code,
    `the store did not say whether it took the transaction, so it may have happened (${message}): ${advice}`,
    { outcome: 'unknown', retryable, cause: error },
  )
}
