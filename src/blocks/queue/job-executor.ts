import { errorDetails } from '../../foundation/error-details.ts'
import type { Trouble } from '../../foundation/trouble.ts'
import type { Operation } from '../../ports/key-value/key-value-store.ts'
import type { BackgroundTask } from '../core/background-task.ts'
import type { BlockContext } from '../core/block-context.ts'
import type { CircuitBreaker } from '../core/circuit-breaker.ts'
import { claimOf } from '../core/claim/claim.ts'
import { UNRESPONSIVE_CAUSES } from '../core/claim/event-loop-watch.ts'
import { errorText } from '../core/error-text.ts'
import { type FailureAction, FailurePolicy } from '../core/failure-policy.ts'
import { logOf, reportTrouble } from '../core/monitor.ts'
import type { ClaimedJob } from './claim/claim-writer.ts'
import { deadLetterOf } from './dead-letters.ts'
import { JobCompleter } from './job-completer.ts'
import type { Job, Task, WorkOptions } from './job-handler.ts'
import { dequeue, enqueue, putLocator } from './job-moves.ts'
import {
  completionOperations,
  confirmation,
  type EncodedOutcome,
  failureOf,
  isPending,
  lostResult,
  type Outcomes,
  resultOf,
  resultRow,
} from './job-outcome.ts'

interface Dependencies<Data, Result> {
  readonly task: Task<Data, Result>
  readonly options: WorkOptions<Data>
  readonly where: string
  readonly background: BackgroundTask
  readonly breaker: CircuitBreaker
  /** Called when the breaker has opened, with the error that opened it, or has closed. */
  readonly onBreakerChange: (error?: unknown) => void
  /** Called with the operations that end the attempt of a job with a key, once they are stored. */
  readonly onKeyReleased: (operations: readonly Operation[]) => void
}

/** How the handler ended. */
type Outcome = { readonly value: EncodedOutcome } | { readonly error: unknown }

/** Runs the handler for a claimed job, and stores the outcome: a result, a retry or a dead letter. */
export class JobExecutor<Data, Result> {
  readonly #context: BlockContext
  readonly #dependencies: Dependencies<Data, Result>
  readonly #completer: JobCompleter
  readonly #outcomes: Outcomes
  readonly #policy: FailurePolicy<Job<Data>>

  constructor(context: BlockContext, dependencies: Dependencies<Data, Result>) {
    this.#context = context
    this.#dependencies = dependencies
    const { task, where, background, options } = dependencies
    this.#outcomes = { runtime: context.runtime, queue: task.queue, keepMs: task.keepMs }
    this.#completer = new JobCompleter(context, { where, parent: background, onTrouble: options.onTrouble })
    this.#policy = new FailurePolicy(context, { kind: 'job', where }, options)
  }

  /** Never rejects. `freeSlot` is called once the handler has ended, before its outcome is stored. */
  async execute(claimed: ClaimedJob, freeSlot: () => void): Promise<void> {
    const { task } = this.#dependencies
    const { key, version, lease } = claimed
    const outcomes = this.#outcomes
    let isConfirmed = false
    const claim = claimOf(this.#context.store, [{ key, version }], lease.signal, {
      get operations() {
        return task.keepsResults
          ? confirmation(outcomes, claimed)
          : dequeue(outcomes.runtime, task.queue, claimed)
      },
      confirmed: () => (isConfirmed = true),
    })
    const job = Object.assign(claim, {
      id: claimed.id,
      key: claimed.group,
      attempt: claimed.begun,
      data: undefined as Data,
    })
    let outcome: Outcome
    try {
      this.#refuseIfExhausted(claimed)
      job.data = await task.read(claimed.data)
      outcome = { value: this.#succeeded(claimed, await task.run(job, claimed.trace)) }
    } catch (error) {
      outcome = { error }
    }
    let completion: Completion | undefined
    if ('value' in outcome)
      completion = isConfirmed
        ? undefined
        : { operations: completionOperations(this.#outcomes, claimed, outcome.value) }
    else {
      const requested = await this.#policy.requestedAction(outcome.error, job)
      if (!isConfirmed) completion = this.#failed(claimed, outcome.error, requested)
    }
    freeSlot()
    if (completion !== undefined && (await this.#store(claimed, completion))) return
    if (task.keepsResults) await this.#completeConfirmed(claimed, outcome)
  }

  #refuseIfExhausted({ begun, isLost, errors }: ClaimedJob): void {
    if (begun <= this.#policy.attempts) return
    const used = `the job has used its ${begun - 1} attempt${begun === 2 ? '' : 's'}`
    // Unless a claim was lost, `attempts` was lowered while the job waited for its retry.
    if (!isLost) throw new Error(`${used}; the last one failed with: ${errors?.[1]}`)
    throw new Error(`${used}, and the worker of the last one stopped responding: ${UNRESPONSIVE_CAUSES}`)
  }

  #succeeded({ id }: ClaimedJob, result: Result): EncodedOutcome {
    const { breaker, onBreakerChange, where } = this.#dependencies
    const wasOpen = breaker.isOpen
    breaker.succeeded()
    if (wasOpen) onBreakerChange()
    try {
      return resultOf(result)
    } catch (err) {
      const message = `${where}: job ${id} is done, but its result cannot be stored: ${errorText(err)}`
      logOf(this.#context).warn({ event: 'result-lost', where, job: id, err }, message)
      return lostResult(errorText(err))
    }
  }

  #failed(claimed: ClaimedJob, error: unknown, requested: FailureAction): Completion {
    const { task, where } = this.#dependencies
    const { clock } = this.#context.runtime
    const last = errorText(error)
    const decision = this.#policy.decide(requested, { ...claimed, counted: claimed.begun }, () =>
      this.#recordFailure(claimed, error),
    )
    const { counted, ...outage } = decision.counts
    const job = { ...claimed, ...outage, begun: counted }
    const errors = [claimed.errors?.[0] ?? last, last] as const
    const fields = { event: 'job-failed', where, job: claimed.id, attempt: claimed.begun, err: error }
    const warn = (then: string) => () =>
      logOf(this.#context).warn(
        fields,
        `${where}: attempt ${claimed.begun} of job ${claimed.id} failed, ${then}: ${last}`,
      )
    if (decision.action === 'retry') {
      const retry = {
        ...job,
        errors,
        isLost: false,
        order: 0,
        dueAt: Math.ceil(clock.wallMs() + decision.delayMs),
      }
      const operations: Operation[] = [
        { kind: 'delete', key: job.key },
        ...enqueue(task.queue, retry),
        putLocator(task.queue, retry),
      ]
      return { operations, report: warn('and will be retried') }
    }
    const details = errorDetails(error, this.#context.runtime)
    const operations = completionOperations(this.#outcomes, claimed, failureOf(last, details))
    if (decision.action === 'skip') return { operations, report: warn('and onError skipped the job') }
    operations.push(deadLetterOf(task.queue, { ...job, errors }, clock.wallMs(), details))
    return { operations, report: () => this.#report('dead-letter', claimed, error, 'was dead-lettered') }
  }

  /** Passes the failure to the circuit breaker, and returns whether that is open. */
  #recordFailure(claimed: ClaimedJob, error: unknown): boolean {
    const { breaker, onBreakerChange } = this.#dependencies
    const wasOpen = breaker.isOpen
    breaker.failed(claimed.id)
    if (breaker.isOpen !== wasOpen) onBreakerChange(error)
    return breaker.isOpen
  }

  /**
   * False if a transaction of the handler has confirmed the job, unknown to this worker: inside an SQL transaction, or
   * without a response.
   */
  async #store(claimed: ClaimedJob, { operations, report }: Completion): Promise<boolean> {
    const { task, where } = this.#dependencies
    const { key, version, lease, id } = claimed
    const stored = await this.#completer.write({ claimed: { key, version }, lease, operations })
    if (claimed.slot !== undefined && stored === 'written') this.#dependencies.onKeyReleased(operations)
    if (
      stored !== 'written' &&
      (await this.#completer.read(lease, () => isPending(this.#context, task.queue, claimed)))
    ) {
      return false
    }
    if (stored !== 'refused') report?.()
    else if (lease.signal.aborted) {
      const message = `${where}: the outcome of job ${id} was discarded, because this process lost its claim: ${UNRESPONSIVE_CAUSES}`
      logOf(this.#context).warn({ event: 'claim-lost', where, job: id }, message)
    }
    return true
  }

  /** `tx.confirm` has ended the job and marked its result as pending. This stores the result. */
  async #completeConfirmed(claimed: ClaimedJob, outcome: Outcome): Promise<void> {
    if ('error' in outcome) {
      this.#report(
        'handler-error',
        claimed,
        outcome.error,
        'is confirmed and will not be retried, but its handler threw',
      )
    }
    const value =
      'value' in outcome
        ? outcome.value
        : lostResult(
            `its handler threw after tx.confirm: ${errorText(outcome.error)}`,
            errorDetails(outcome.error, this.#context.runtime),
          )
    await this.#completer.write({
      lease: claimed.lease,
      operations: [resultRow(this.#outcomes, claimed, value)],
    })
  }

  #report(kind: Trouble['kind'], { id }: ClaimedJob, error: unknown, what: string): void {
    const { options, where } = this.#dependencies
    reportTrouble(this.#context, options.onTrouble, {
      kind,
      where,
      error,
      summary: `job ${id} ${what}`,
      fields: { job: id },
    })
  }
}

interface Completion {
  readonly operations: readonly Operation[]
  /** Called once the operations are stored. */
  readonly report?: () => void
}
